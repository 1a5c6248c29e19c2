/** A call that is refused stores nothing, so it takes no turn. This lets the next call of its client go ahead at once. */

import type { KeyText } from '../../../base/bytes.ts'
import type { RoutedCall } from '../../../core/durable/iam.ts'
import { actorRow } from '../../../core/durable/keys.ts'
import type { CallPosition } from '../../../core/durable/order.ts'
import type { CallOutcome } from '../../../core/durable/outcomes.ts'

/** The client makes no further attempt after these. */
const REFUSALS = ['invalid', 'denied', 'key-reused']
/** The next call usually follows at once, and is otherwise sent again. */
const MAX_REFUSED = 256

export const positionKey = (row: KeyText, { session }: CallPosition, sequence: number): string =>
  `${session} ${sequence} ${row}`

export class RefusedCalls {
  readonly #host: { readonly failedBatches: number }
  /** By turn, oldest first: what the call was to follow. A refusal may rest on a change that is then not committed. */
  readonly #refused = new Map<string, { readonly after: number; readonly failedBatches: number }>()

  constructor(host: { readonly failedBatches: number }) {
    this.#host = host
  }

  /** `run` gets the call in the place of the refused one before it. */
  apply(given: RoutedCall, run: (call: RoutedCall) => CallOutcome): CallOutcome {
    const call = this.#refused.size > 0 ? this.#moveUp(given) : given
    const outcome = run(call)
    if (outcome.type === 'rejected' && REFUSALS.includes(outcome.code)) this.#add(call)
    return outcome
  }

  #moveUp(call: RoutedCall): RoutedCall {
    const { actor, position } = call
    const refused =
      position && this.#refused.get(positionKey(actorRow(actor), position, position.after))
    if (position === undefined || refused?.failedBatches !== this.#host.failedBatches) return call
    return { ...call, position: { ...position, after: refused.after } }
  }

  #add({ actor, position }: RoutedCall): void {
    if (position === undefined) return
    const refused = { after: position.after, failedBatches: this.#host.failedBatches }
    this.#refused.set(positionKey(actorRow(actor), position, position.sequence), refused)
    const [oldest = ''] = this.#refused.keys()
    if (this.#refused.size > MAX_REFUSED) this.#refused.delete(oldest)
  }
}
