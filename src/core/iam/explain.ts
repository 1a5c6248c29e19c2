/** Every rule that was looked at for a decision, what each said and why, which one decided, and what would change it. */

import { missingKeys } from './condition.ts'
import { ceilingOf, decide } from './decide.ts'
import { type Concerned, deniesOn, guardrailsOn } from './range.ts'
import { grantsAbove } from './rights.ts'
import {
  type CompiledGuardrail,
  type CompiledPermission,
  type Grant,
  holds,
  type Permissions,
  reaches,
} from './rule.ts'
import type { Snapshot } from './snapshot.ts'
import type { Asked, Condition, Decision, PrincipalRef, ResourceRef, Scope } from './types.ts'
import { writtenId } from './written-id.ts'

/** Why a rule did not fit, the nearest miss of its permissions; `fits` if it did. */
export type Verdict = 'fits' | 'action' | 'resource' | 'condition' | 'expired'

export interface Considered {
  readonly rule: string
  readonly kind: 'guardrail-deny' | 'guardrail-ceiling' | 'deny' | 'allow' | 'token-ceiling'
  readonly scope: Scope
  /** Whom a binding names: the principal, or a group that it is in. */
  readonly principal: PrincipalRef | undefined
  readonly role: string | undefined
  readonly verdict: Verdict
  /** Keys that its conditions read and the question does not have. */
  readonly missing: readonly string[]
}

export interface Explanation {
  readonly decision: Decision
  /** In the order in which they count. */
  readonly considered: readonly Considered[]
  /** A sentence for each way to another answer. */
  readonly changes: readonly string[]
}

const PARTS_TOLD = 10

export function explain(snapshot: Snapshot, asked: Asked): Explanation {
  const decision = decide(snapshot, asked)
  if (decision.reason === 'malformed') return { decision, considered: [], changes: [] }
  const { allows } = snapshot.rightsOf(asked.principal)
  const considered = [
    ...onceEach(guardrailsOn(snapshot, asked).map(guardrailOn)),
    ...onceEach(deniesOn(snapshot, asked).map(({ rule, asked: about }) => grantOn(rule, about))),
    ...ceilingAt(asked),
    ...grantsAbove(allows, asked.resource).map((grant) => grantOn(grant, asked)),
  ]
  const changes = [...changesOf(decision, considered, asked), ...allowedParts(snapshot, asked)]
  return { decision, considered, changes }
}

/** Of a range that lies in several projects and is refused: what they have of it may be allowed by itself. */
function allowedParts(snapshot: Snapshot, { parts, ...asked }: Asked): string[] {
  const alone = (resource: ResourceRef): boolean => decide(snapshot, { ...asked, resource }).allowed
  if (parts === undefined || decide(snapshot, { ...asked, parts }).allowed) return []
  const allowed = parts().filter(alone)
  const told = allowed.slice(0, PARTS_TOLD).map((part) => {
    const { kind, id, end, org, project } = part
    const to = end === undefined ? '' : ` up to ${writtenId(kind, end) || 'the end'}`
    return `${kind}/${writtenId(kind, id)}${to} alone, which project ${org}/${project} has, is allowed`
  })
  const more = allowed.length - told.length
  return more > 0 ? [...told, `and so are parts of ${more} more projects`] : told
}

/** A rule may hold for several parts of a range: what it forbids of them counts. */
function onceEach(considered: readonly Considered[]): readonly Considered[] {
  const byRule = new Map<string, Considered>()
  for (const each of considered) {
    const forbids = (each.verdict === 'fits') !== (each.kind === 'guardrail-ceiling')
    if (forbids || !byRule.has(each.rule)) byRule.set(each.rule, each)
  }
  return [...byRule.values()]
}

function guardrailOn({ rule, asked }: Concerned<CompiledGuardrail>): Considered {
  const { guardrail, permissions } = rule
  return {
    rule: guardrail.id,
    kind: guardrail.kind === 'deny' ? 'guardrail-deny' : 'guardrail-ceiling',
    scope: guardrail.scope,
    principal: undefined,
    role: undefined,
    ...judge(permissions, undefined, asked, guardrail.kind === 'deny'),
  }
}

function grantOn(grant: Grant, asked: Asked): Considered {
  const { binding, role } = grant
  const denies = binding.effect === 'deny'
  const judged = judge(role.permissions, binding.condition, asked, denies)
  return {
    rule: binding.id,
    kind: binding.effect,
    scope: binding.scope,
    principal: binding.principal,
    role: role.name,
    ...judged,
    verdict: verdictOfGrant(grant, judged.verdict, asked),
  }
}

function verdictOfGrant(grant: Grant, ofRole: Verdict, asked: Asked): Verdict {
  if (grant.isOver(asked.context.nowMs)) return 'expired'
  return ofRole === 'fits' && !grant.fits(asked) ? 'condition' : ofRole
}

function ceilingAt(asked: Asked): Considered[] {
  if (asked.ceiling === undefined) return []
  return [
    {
      rule: 'token',
      kind: 'token-ceiling',
      scope: {},
      principal: asked.principal,
      role: undefined,
      ...judge(ceilingOf(asked.ceiling), undefined, asked, false),
    },
  ]
}

const NEAREST: readonly Verdict[] = ['fits', 'condition', 'resource', 'action']

function judge(
  permissions: Permissions,
  outer: Condition | undefined,
  asked: Asked,
  unknown: boolean,
): Pick<Considered, 'verdict' | 'missing'> {
  const verdicts = permissions.all.map((permission) => verdictOf(permission, asked, unknown))
  const verdict = NEAREST.find((each) => verdicts.includes(each)) ?? 'action'
  const conditions = permissions.of(asked.action).flatMap(({ source }) => source.condition ?? [])
  const missing = [...conditions, ...(outer ? [outer] : [])].flatMap((condition) =>
    missingKeys(condition, asked),
  )
  return { verdict, missing: [...new Set(missing)] }
}

function verdictOf(permission: CompiledPermission, asked: Asked, unknown: boolean): Verdict {
  if (!permission.actions.some((pattern) => pattern.fits(asked.action))) return 'action'
  if (!reaches(permission, asked, unknown)) return 'resource'
  return holds(permission.condition, asked, unknown) ? 'fits' : 'condition'
}

function changesOf(
  decision: Decision,
  considered: readonly Considered[],
  { action, principal, parts }: Asked,
): string[] {
  const where = parts === undefined ? '' : ' at the system, since no project has all of this range'
  const of = (kind: Considered['kind']): readonly Considered[] =>
    considered.filter((each) => each.kind === kind)
  const fitting = (kind: Considered['kind']): readonly Considered[] =>
    of(kind).filter(({ verdict }) => verdict === 'fits')
  if (decision.allowed) {
    return fitting('allow').length === 1
      ? [`without binding ${decision.rule} it would be refused`]
      : [`${fitting('allow').length} bindings allow it: each would do`]
  }
  const changes = [
    ...fitting('guardrail-deny').map(({ rule }) => `guardrail ${rule} must no longer forbid it`),
    ...of('guardrail-ceiling')
      .filter(({ verdict }) => verdict !== 'fits')
      .map(({ rule }) => `guardrail ${rule} must let it through`),
    ...fitting('deny').map(({ rule }) => `binding ${rule} must no longer deny it`),
    ...of('token-ceiling')
      .filter(({ verdict }) => verdict !== 'fits')
      .map(() => `the token must reach as far as ${action}`),
  ]
  if (fitting('allow').length > 0) return changes
  const near = of('allow').filter(({ verdict }) => verdict === 'condition' || verdict === 'expired')
  return [
    ...changes,
    ...near.map(({ rule, verdict, missing }) =>
      verdict === 'expired'
        ? `binding ${rule} must last longer`
        : `the condition of binding ${rule} must hold${missing.length > 0 ? `; not known: ${missing.join(', ')}` : ''}`,
    ),
    `a binding must allow ${action} to ${principal.kind} ${principal.id} or a group of it${where}`,
  ]
}
