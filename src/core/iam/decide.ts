/**
 * May this principal do this to that? In this order, and the first that speaks decides:
 *
 * 1. a guardrail, from the system down, that forbids it;
 * 2. a binding that denies it, to the principal or one of its groups, from the resource up;
 * 3. the token's ceiling, if it does not reach so far;
 * 4. a binding that allows it, from the resource up;
 * 5. nothing did: refused.
 *
 * So a deny wins wherever it stands, and what is not granted is refused. Of a range of keys, all must be allowed and nothing
 * forbidden. A decision is an object that was ready before.
 *
 * One exception: for IAM's own actions, steps 1 and 2 skip what a lower level imposed (`levels.ts`).
 */

import { isIamAction } from './levels.ts'
import { markPath, newMarks } from './mark.ts'
import { isAction, isResource } from './pattern.ts'
import { deniesOn, guardrailsOn } from './range.ts'
import { type CompiledGuardrail, type Grant, Permissions } from './rule.ts'
import type { Place } from './scope-tree.ts'
import type { Snapshot } from './snapshot.ts'
import type { Asked, Decision, Permission } from './types.ts'

/** Used by one decision at a time: nothing in one waits. */
const guarded: Place[] = []
const marks = newMarks()

export function decide(snapshot: Snapshot, asked: Asked): Decision {
  if (!isAction(asked.action) || !isResource(asked.resource)) return snapshot.malformed
  const isRange = asked.resource.end !== undefined
  // The fast path knows neither ranges nor exemptions.
  let rail = isRange ? forbiddingPart(snapshot, asked) : forbidding(snapshot, asked)
  if (rail !== undefined && !isRange && isIamAction(asked.action)) {
    rail = forbiddingPart(snapshot, asked)
  }
  if (rail !== undefined) return rail.decision(snapshot.revision)
  const { rows, revision } = snapshot
  const held = snapshot.rowsOf(asked.principal)
  markPath(asked.resource, marks)
  let deny = isRange ? denyingPart(snapshot, asked) : rows.fitting(held, 'deny', marks, asked)
  if (deny !== undefined && !isRange && isIamAction(asked.action))
    deny = denyingPart(snapshot, asked)
  if (deny !== undefined) return deny.decision(revision)
  if (asked.ceiling !== undefined && !ceilingOf(asked.ceiling).fit(asked, false)) {
    return snapshot.tokenCeiling
  }
  const allow = rows.fitting(held, 'allow', marks, asked)
  return allow?.decision(revision) ?? snapshot.noPermission
}

const forbiddingPart = (snapshot: Snapshot, asked: Asked): CompiledGuardrail | undefined =>
  guardrailsOn(snapshot, asked).find(({ rule, asked: about }) => rule.forbids(about))?.rule

const denyingPart = (snapshot: Snapshot, asked: Asked): Grant | undefined =>
  deniesOn(snapshot, asked).find(({ rule, asked: about }) => rule.fits(about))?.rule

function forbidding(snapshot: Snapshot, asked: Asked): CompiledGuardrail | undefined {
  if (snapshot.guarded.isEmpty) return undefined
  snapshot.guarded.path(asked.resource, guarded)
  for (let i = 0; i < guarded.length; i++) {
    const { guardrails } = guarded[i] as Place
    for (let j = 0; j < guardrails.length; j++) {
      const rail = guardrails[j] as CompiledGuardrail
      if (rail.forbids(asked)) return rail
    }
  }
  return undefined
}

/** Of a token that is used again and again. */
const ceilings = new WeakMap<readonly Permission[], Permissions>()

export function ceilingOf(ceiling: readonly Permission[]): Permissions {
  let compiled = ceilings.get(ceiling)
  if (compiled === undefined) {
    compiled = new Permissions(ceiling)
    ceilings.set(ceiling, compiled)
  }
  return compiled
}
