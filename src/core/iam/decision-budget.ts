/**
 * Limits a long series of decisions that cannot be refused as a whole, such as one check of all open watches, or of all keys of a lease.
 *
 * Every decision may take an ordinary number of steps (see `step-limit.ts`). What it takes beyond that comes out of a budget of the
 * resource's org, since that org has written the costly rules. Once its budget is used up, the org's costly requests are denied.
 * So a tenant can delay the others only briefly, and cannot get a request denied that lies within another org.
 * A request that lies within no org, such as a range that spans projects, uses a budget of its principal.
 */

import { decide } from './decide.ts'
import { scopeOfId } from './policy/records.ts'
import type { Snapshot } from './snapshot.ts'
import { countSteps, MAX_CALL_STEPS, MAX_DECISION_STEPS } from './step-limit.ts'
import { subjectOf } from './token/claims.ts'
import type { AuthorizationRequest, Decision, PrincipalRef } from './types.ts'

const ORDINARY_STEPS = 1000

/** The steps that it takes to list the groups and bindings of a principal that has a few hundred of them. */
const ORDINARY_LISTING_STEPS = 5000

export class DecisionBudget {
  /** The steps beyond the ordinary ones that each org or principal has used. */
  readonly #used = new Map<string, number>()
  /** The same for finding the groups and bindings of principals, by their origin. */
  readonly #listed = new Map<string, number>()

  decide(snapshot: Snapshot, request: AuthorizationRequest): Decision {
    const payer = request.resource.org ?? subjectOf(request.principal)
    const used = this.#used.get(payer) ?? 0
    const limit = used < MAX_CALL_STEPS ? MAX_DECISION_STEPS : ORDINARY_STEPS
    const [decision, steps, listing] = countSteps(() => decide(snapshot, request, limit))
    if (steps > ORDINARY_STEPS) this.#used.set(payer, used + steps - ORDINARY_STEPS)
    if (listing > ORDINARY_LISTING_STEPS) {
      const origin = originOf(request.principal)
      this.#listed.set(origin, (this.#listed.get(origin) ?? 0) + listing - ORDINARY_LISTING_STEPS)
    }
    return decision
  }

  /**
   * Whether it has taken too long to find the groups and bindings of other principals from the same org or issuer. Any tenant can add
   * to those, so this must not lead to a denial. The caller should put the principal's decisions off instead.
   */
  hasListedTooMuch(principal: PrincipalRef): boolean {
    return this.#listed.size > 0 && (this.#listed.get(originOf(principal)) ?? 0) >= MAX_CALL_STEPS
  }
}

/** Returns the org or the issuer that can create more principals like this one. An account of the system stands for itself. */
const originOf = (principal: PrincipalRef): string =>
  principal.kind === 'federated'
    ? `${principal.id.split('#')[0]}#`
    : (scopeOfId(principal.id).org ?? subjectOf(principal))
