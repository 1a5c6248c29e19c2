/**
 * The `Subscribe` method. A stream reads its next page only when the client has taken the last, so a slow one holds
 * at most a page, and then falls behind.
 */

import type { Meter } from '../../base/ports.ts'
import type { ActorOutcome, EventPage } from '../../core/durable/types.ts'
import {
  encoderOf,
  type Frame,
  type StreamingCall,
  type StreamingHandler,
} from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  ActorsDefinition,
  type SubscribeActorRequest,
  type SubscribeActorResponse,
} from '../../rpc/proto/plasma/v1/actors.ts'
import { identityOf } from '../access/gate.ts'
import type { DurableRouter } from './router.ts'
import { statusOf } from './status.ts'
import type { Subscription } from './subscriptions.ts'

/** Lets clients notice a dead node, and keeps proxies from closing an idle stream. */
const HEARTBEAT_MS = 15_000

const encode = encoderOf(ActorsDefinition.methods.subscribe)
/** Subscribers at the same position get the same page. */
const frames = new WeakMap<EventPage, Frame>()

export function eventStreams(
  router: DurableRouter | Status,
  meter: Meter,
): StreamingHandler<SubscribeActorRequest, SubscribeActorResponse> {
  return (call) => {
    const stream = new EventStream(call)
    return {
      message(request) {
        meter.count('plasma_actor_subscriptions_total')
        if (router instanceof Status) call.finish(router)
        else stream.open(router, request)
      },
      drained: () => stream.read(),
      aborted: () => stream.close(),
    }
  }
}

class EventStream {
  readonly #call: StreamingCall<SubscribeActorResponse>
  #status: 'opening' | 'reading' | 'blocked' | 'closed' = 'opening'
  #subscription: Subscription | undefined
  #heartbeat: NodeJS.Timeout | undefined
  #last = 0
  /** The client has not taken the last heartbeat. */
  #isFull = false

  constructor(call: StreamingCall<SubscribeActorResponse>) {
    this.#call = call
  }

  open(router: DurableRouter, request: SubscribeActorRequest): void {
    router.subscribe({ ...request, ...identityOf(this.#call) }, (opened) => {
      if (!opened.ok) return this.#onPage(opened)
      this.#subscription = opened.value
      if (this.#status === 'closed') return this.close()
      this.#status = 'blocked'
      this.read()
    })
  }

  read(): void {
    this.#isFull = false
    if (this.#status !== 'blocked') return
    this.#status = 'reading'
    this.#subscription?.read((page) => this.#onPage(page))
  }

  close(): void {
    this.#status = 'closed'
    this.#subscription?.close()
    clearInterval(this.#heartbeat)
  }

  #onPage(page: ActorOutcome<EventPage>): void {
    if (!page.ok) {
      this.close()
      this.#call.finish(statusOf(page.problem.code, page.problem.text))
      return
    }
    const frame = frames.get(page.value) ?? encode(page.value)
    frames.set(page.value, frame)
    this.#last = page.value.last
    this.#heartbeat ??= setInterval(() => {
      if (this.#status !== 'reading' || this.#isFull) return
      this.#isFull = !this.#call.send({ events: [], last: this.#last })
    }, HEARTBEAT_MS).unref()
    this.#status = 'blocked'
    if (this.#call.sendFrame(frame)) this.read()
  }
}
