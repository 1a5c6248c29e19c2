/**
 * Limits a long series of decisions that cannot be refused as a whole, such as one check of all open watches, or of all keys of a lease.
 *
 * Every decision may take an ordinary number of steps (see `step-limit.ts`). What it takes beyond that comes out of a budget of the
 * resource's org, since that org has written the costly rules. Once its budget is used up, the org's costly requests are denied.
 * So a tenant can delay the others only briefly, and cannot get a request denied that lies within another org.
 * A request that lies within no org, such as a range that spans projects, uses a budget of its principal.
 */

import { decide } from './decide.ts'
import type { Snapshot } from './snapshot.ts'
import { countSteps, MAX_CALL_STEPS, MAX_DECISION_STEPS } from './step-limit.ts'
import { subjectOf } from './token/claims.ts'
import type { AuthorizationRequest, Decision } from './types.ts'

const ORDINARY_STEPS = 1000

export class DecisionBudget {
  /** The steps beyond the ordinary ones that each org or principal has used. */
  readonly #used = new Map<string, number>()

  decide(snapshot: Snapshot, request: AuthorizationRequest): Decision {
    const payer = request.resource.org ?? subjectOf(request.principal)
    const used = this.#used.get(payer) ?? 0
    const limit = used < MAX_CALL_STEPS ? MAX_DECISION_STEPS : ORDINARY_STEPS
    const [decision, steps] = countSteps(() => decide(snapshot, request, limit))
    if (steps > ORDINARY_STEPS) this.#used.set(payer, used + steps - ORDINARY_STEPS)
    return decision
  }
}
