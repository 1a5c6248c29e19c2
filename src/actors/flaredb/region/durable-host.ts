/**
 * Starts and stops the durable host of a region in the actors' namespace, and passes requests on to it.
 * User code thus runs in another actor than Raft does.
 */

import { ACTORS_NAMESPACE_ID } from '../../../core/flaredb/region/actors-namespace.ts'
import type { Evaluator } from '../../../core/flaredb/region/evaluator.ts'
import { type Handlers, handleRequests } from '../../../runtime/index.ts'
import { type DurableRequests, durableRequests, hostActor } from '../../durable/protocol.ts'
import { errorOf, NOT_READY } from '../../durable/region-client.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'

export class DurableHost {
  readonly handlers: Handlers<DurableRequests>
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #hasActors: boolean
  /** For which the host was started. A new peer stops a host that a crash has left behind. */
  #evaluator: Evaluator | undefined
  #version = 0

  constructor(replica: Replica, leadership: Leadership) {
    const { context, options, id } = replica
    const host = hostActor.ref(options.node, String(id))
    const timeoutMs = options.limits.requestTimeoutMs
    this.#replica = replica
    this.#leadership = leadership
    this.#hasActors = replica.descriptor.namespace === ACTORS_NAMESPACE_ID
    this.handlers = handleRequests(durableRequests, (request, caller) => {
      const error = this.#hasActors
        ? (leadership.checkServing() ?? replica.checkEpoch(request.epoch, 'data'))
        : NOT_READY
      if (error !== undefined) caller.rejectNow(error)
      else {
        context.ask<DurableRequests, typeof request.kind>(
          host,
          request,
          { timeoutMs },
          (result) => {
            if (result.ok) caller.replyNow(result.value)
            else caller.rejectNow(errorOf(result))
          },
        )
      }
    })
    this.#stopHost()
  }

  /** Call it after every input, and after the peer has stopped serving for good. */
  advance(): void {
    if (!this.#hasActors) return
    const { context, descriptor, id, options } = this.#replica
    const { evaluator } = this.#leadership
    const { version } = descriptor.epoch
    if (evaluator === this.#evaluator && version === this.#version) return
    if (this.#evaluator !== undefined) {
      context.send(hostActor.ref(options.node, String(id)), { kind: 'close' })
      this.#stopHost()
    }
    this.#evaluator = evaluator
    this.#version = version
    if (evaluator !== undefined) context.start(hostActor, String(id))
  }

  #stopHost(): void {
    if (this.#hasActors) this.#replica.context.stop(hostActor, String(this.#replica.id))
  }
}
