/** Combines the calls that a thread's clients make to one region before the shard's next turn. */

import { hostedRegion } from '../../actors/durable/protocol.ts'
import type { RoutedCall } from '../../core/durable/iam.ts'
import { isLarge, MAX_CALLS_PER_REQUEST, REQUEST_BYTES } from '../../core/durable/limits.ts'
import type { CallOutcome } from '../../core/durable/outcomes.ts'
import type { RoutedRegion } from '../../core/flaredb/region/types.ts'
import { type Batch, Batcher, type BatchLimit } from '../batcher.ts'
import type { Clients } from '../flaredb/router/clients.ts'
import type { OnResponse } from '../flaredb/router/region-sender.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'

/** A request has the deadline of its first call, so only similar deadlines are combined. */
const DEADLINE_BUCKET_MS = 100

const fits: BatchLimit = (calls, bytes) => calls <= MAX_CALLS_PER_REQUEST && bytes <= REQUEST_BYTES

/** An end user has paid for sending its input once. Sending a large one again would add to an overload. */
export const isCostlyToResend = ({ user, input }: RoutedCall): boolean =>
  user !== undefined && isLarge(input)

/** Undefined if the host has given the call back. */
type OnOutcome = OnResponse<CallOutcome | undefined>

interface Attempt {
  readonly region: RoutedRegion
  readonly call: RoutedCall
  readonly backoff: TracedBackoff
  /** It is combined only with calls to the same actor. */
  readonly apart: boolean
}

export class CallBatcher {
  readonly #batcher: Batcher<Attempt, OnOutcome>

  constructor(clients: Clients) {
    this.#batcher = new Batcher(clients.external, fits, (batch) => sendBatch(clients, batch))
  }

  send(attempt: Attempt, done: OnOutcome): void {
    const { region, call, backoff, apart } = attempt
    const { id, epoch } = region.descriptor
    const deadline = Math.round(backoff.remainingMs / DEADLINE_BUCKET_MS)
    const actor = apart ? `${call.actor.kind}/${call.actor.key}` : ''
    this.#batcher.add(
      attempt,
      call.input.length,
      done,
      `${id} ${epoch.version} ${deadline} ${isCostlyToResend(call)} ${actor}`,
    )
  }
}

function sendBatch({ sender }: Clients, { items, callbacks }: Batch<Attempt, OnOutcome>): void {
  const { region, backoff, call: first } = items[0] as Attempt
  const calls = items.map(({ call }) => call)
  const request = { kind: 'call-actors', epoch: region.descriptor.epoch, calls } as const
  // A call that is costly to resend gets all its time at once. The wait for a dead node still ends with its link.
  const waitMs = isCostlyToResend(first) ? backoff.remainingMs - backoff.attemptTimeoutMs : 0
  const options = { backoff, idempotent: true, waitMs }
  sender.sendTo(hostedRegion, region, request, options, (response) => {
    for (const [index, done] of callbacks.entries())
      done(response.type === 'reply' ? { type: 'reply', value: response.value[index] } : response)
  })
}
