/**
 * What forbids a range of keys: not only the rules that hold where all of it lies, but each that holds for any part. So
 * whoever may read a range may read every key in it.
 */

import { allowingLevel, isExempt, isIamAction, type Restriction } from './levels.ts'
import { isWithin } from './mark.ts'
import { isBefore } from './pattern.ts'
import { grantsAbove } from './rights.ts'
import type { CompiledGuardrail, Grant } from './rule.ts'
import type { Place } from './scope-tree.ts'
import type { Snapshot } from './snapshot.ts'
import type { Asked, ResourceRef, Scope } from './types.ts'
import { idOf } from './written-id.ts'

/** A rule, and the question about what it holds for. */
export interface Concerned<Rule> {
  readonly rule: Rule
  readonly asked: Asked
}

/** From the system down; of one resource, those that hold there. */
export const guardrailsOn = (snapshot: Snapshot, asked: Asked): Concerned<CompiledGuardrail>[] =>
  withoutExempt(guardrailsAt(snapshot, asked), (rule) => rule.guardrail, snapshot, asked)

export function deniesOn(snapshot: Snapshot, asked: Asked): Concerned<Grant>[] {
  const { denies } = snapshot.rightsOf(asked.principal)
  return withoutExempt(deniesAt(denies, asked), (rule) => rule.binding, snapshot, asked)
}

function withoutExempt<Rule>(
  rules: Concerned<Rule>[],
  recordOf: (rule: Rule) => Restriction,
  snapshot: Snapshot,
  asked: Asked,
): Concerned<Rule>[] {
  if (rules.length === 0 || !isIamAction(asked.action)) return rules
  const level = allowingLevel(snapshot, asked)
  return rules.filter(({ rule }) => !isExempt(recordOf(rule), asked.action, level))
}

function guardrailsAt({ guarded }: Snapshot, asked: Asked): Concerned<CompiledGuardrail>[] {
  const path: Place[] = []
  const onPath = (about: Asked, from: number): Concerned<CompiledGuardrail>[] => {
    guarded.path(about.resource, path)
    return path
      .slice(from)
      .flatMap(({ guardrails }) => guardrails)
      .map((rule) => ({ rule, asked: narrowed(about, rule.guardrail.scope) }))
  }
  const found = onPath(asked, 0)
  if (guarded.system.isLowest) return found
  for (const resource of asked.parts?.() ?? []) {
    guarded.path(resource, path)
    // The system's own were asked about all of it. Of thousands of parts few have any other.
    if (path.length > 1) found.push(...onPath({ ...asked, resource }, 1))
  }
  return found
}

function deniesAt(denies: readonly Grant[], asked: Asked): Concerned<Grant>[] {
  if (denies.length === 0) return []
  if (asked.resource.end === undefined) {
    return grantsAbove(denies, asked.resource).map((rule) => ({ rule, asked }))
  }
  const parts = partsOf(asked)
  return denies.flatMap((rule) => {
    const { scope } = rule.binding
    const about = isWithin(asked.resource, scope) ? [asked] : [asked, ...parts]
    return about
      .filter(({ resource }) => reachesInto(scope, resource))
      .map((each) => ({ rule, asked: narrowed(each, scope) }))
  })
}

const partsOf = (asked: Asked): Asked[] =>
  (asked.parts?.() ?? []).map((resource) => ({ ...asked, resource }))

/** Whether the scope holds the range, or is one resource in it. */
function reachesInto(scope: Scope, range: ResourceRef): boolean {
  const { resource: own } = scope
  if (own === undefined || range.end === undefined) return isWithin(range, scope)
  const id = idOf(own.kind, own.id)
  const isIn = range.id <= id && isBefore(id, range.end)
  return isIn && isWithin(oneOf(range, id), scope)
}

/** What stands at one resource of a range holds for that alone. */
const narrowed = (asked: Asked, { resource: own }: Scope): Asked =>
  own === undefined ? asked : { ...asked, resource: oneOf(asked.resource, idOf(own.kind, own.id)) }

function oneOf({ end: _end, ...range }: ResourceRef, id: string): ResourceRef {
  return { ...range, id }
}
