/** `Kv.Watch`: a stream of changes, at the client's pace. */

import type { Change } from '../../core/flaredb/region/feed/types.ts'
import type { StreamingCall, StreamingHandler } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  Change_Action,
  type Change as ChangeShape,
  type WatchRequest as WatchAsked,
  type WatchResponse,
} from '../../rpc/proto/flaredb/v1/flaredb.ts'
import type {
  AsyncFlareRouter,
  WatchHandle,
  WatchListener,
  WatchRequest,
  WatchUpdate,
} from '../flaredb/router/async-router.ts'
import { checkRange } from './checks.ts'
import {
  WATCH_HOLD_MS_MAX,
  WATCH_PROGRESS_MS,
  WATCH_PROGRESS_MS_MAX,
  WATCH_PROGRESS_MS_MIN,
} from './limits.ts'
import { atOf, rowOf } from './shapes.ts'
import { invalid, statusOf } from './statuses.ts'

export const watchHandler =
  (flare: AsyncFlareRouter): StreamingHandler<WatchAsked, WatchResponse> =>
  (call) => {
    const pace = new Pace(call)
    return {
      message(asked) {
        const request = requestOf(asked)
        if (request instanceof Status) call.finish(request)
        else pace.begun(flare.watch(asked.namespace, request, pace))
      },
      halfClosed() {},
      drained: () => pace.drained(),
      gone: () => pace.gone(),
    }
  }

/** Asks for more when the client's window has taken what was sent. */
class Pace implements WatchListener {
  readonly #call: StreamingCall<WatchResponse>
  #watching: WatchHandle | undefined
  /** The client took it before it was known whom to ask for more. */
  #early = false

  constructor(call: StreamingCall<WatchResponse>) {
    this.#call = call
  }

  begun(watching: WatchHandle): void {
    this.#watching = watching
    if (this.#early) watching.requestNext()
  }

  onUpdate({ changes, resolved }: WatchUpdate): void {
    if (this.#call.send({ changes: changes.map(shapeOf), resolved })) this.drained()
  }

  onError(problem: Parameters<WatchListener['onError']>[0]): void {
    this.#call.finish(statusOf(problem))
  }

  drained(): void {
    if (this.#watching === undefined) this.#early = true
    else this.#watching.requestNext()
  }

  gone(): void {
    this.#watching?.close()
  }
}

function requestOf(asked: WatchAsked): WatchRequest | Status {
  const { startKey: from, endKey: to, keysOnly, previous, holdMs } = asked
  const everyMs = asked.progressMs === 0 ? WATCH_PROGRESS_MS : asked.progressMs
  if (everyMs < WATCH_PROGRESS_MS_MIN || everyMs > WATCH_PROGRESS_MS_MAX) {
    const [least, most] = [WATCH_PROGRESS_MS_MIN, WATCH_PROGRESS_MS_MAX]
    return invalid(`progress_ms is ${everyMs}; give ${least} to ${most}, or 0`)
  }
  if (holdMs > WATCH_HOLD_MS_MAX) {
    return invalid(`hold_ms is ${holdMs}; ${WATCH_HOLD_MS_MAX} at most`)
  }
  const since = atOf(asked.since)
  const request = { from, to, since, keysOnly, previous, everyMs, holdMs }
  return checkRange(from, to) ?? request
}

const shapeOf = ({ action, previous, expiryMs, ...change }: Change): ChangeShape => ({
  ...change,
  action: action === 'put' ? Change_Action.PUT : Change_Action.DELETE,
  expiresMs: BigInt(expiryMs),
  previous: previous && rowOf(previous),
})
