/** Combines the calls that a thread's clients make to one region before the shard's next turn. */

import { hostedRegion } from '../../actors/durable/protocol.ts'
import type { RoutedCall } from '../../core/durable/iam.ts'
import { MAX_CALLS_PER_REQUEST, REQUEST_BYTES } from '../../core/durable/limits.ts'
import type { CallOutcome } from '../../core/durable/run.ts'
import type { RoutedRegion } from '../../core/flaredb/region/types.ts'
import type { Clients } from '../flaredb/router/clients.ts'
import type { OnResponse } from '../flaredb/router/region-sender.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'

/** A request has the deadline of its first call, so only similar deadlines are combined. */
const MAX_DEADLINE_GAP_MS = 100

/** Undefined if the host has given the call back. */
type OnOutcome = OnResponse<CallOutcome | undefined>

interface Request {
  readonly region: RoutedRegion
  readonly backoff: TracedBackoff
  readonly remainingMs: number
  readonly calls: RoutedCall[]
  readonly callbacks: OnOutcome[]
  bytes: number
}

export class CallBatcher {
  readonly #clients: Clients
  readonly #open = new Map<RoutedRegion | string, Request>()
  #isScheduled = false

  constructor(clients: Clients) {
    this.#clients = clients
  }

  /** Makes one attempt. A call that is `apart` is combined only with calls to the same actor. */
  send(
    region: RoutedRegion,
    call: RoutedCall,
    { backoff, apart }: { readonly backoff: TracedBackoff; readonly apart: boolean },
    done: OnOutcome,
  ): void {
    const { remainingMs } = backoff
    const group = apart ? `${call.actor.kind}/${call.actor.key}` : region
    let request = this.#open.get(group)
    if (request?.region !== region || !accepts(request, remainingMs)) {
      const previous = request
      request = { region, backoff, remainingMs, calls: [], callbacks: [], bytes: 0 }
      this.#open.set(group, request)
      add(request, call, done)
      if (previous !== undefined) this.#send(previous)
    } else add(request, call, done)
    this.#isScheduled ||= this.#clients.external.after(0, this.#flush)
    if (!this.#isScheduled) this.#flush()
  }

  readonly #flush = (): void => {
    const requests = [...this.#open.values()]
    this.#isScheduled = false
    this.#open.clear()
    for (const request of requests) this.#send(request)
  }

  #send({ region, backoff, calls, callbacks }: Request): void {
    const request = { kind: 'call-actors', epoch: region.descriptor.epoch, calls } as const
    this.#clients.sender.sendTo(
      hostedRegion,
      region,
      request,
      { backoff, idempotent: true },
      (response) => {
        for (const [index, done] of callbacks.entries()) {
          done(
            response.type === 'reply' ? { type: 'reply', value: response.value[index] } : response,
          )
        }
      },
    )
  }
}

const accepts = (request: Request, remainingMs: number): boolean =>
  request.calls.length < MAX_CALLS_PER_REQUEST &&
  request.bytes < REQUEST_BYTES &&
  Math.abs(request.remainingMs - remainingMs) <= MAX_DEADLINE_GAP_MS

function add(request: Request, call: RoutedCall, done: OnOutcome): void {
  request.calls.push(call)
  request.callbacks.push(done)
  request.bytes += call.input.length
}
