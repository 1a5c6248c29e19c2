/**
 * Sends requests to actors on any node, and fails a request early with `timeout` if the link to its
 * node is lost. As with any timeout, the request may or may not have taken effect.
 */

import type { NodeName } from '../base/ids.ts'
import { NumberMap } from '../base/number-map.ts'
import type {
  ActorRef,
  AskResult,
  ExternalCaller,
  MessageOf,
  Protocol,
  RequestKind,
  ResultOf,
} from '../runtime/index.ts'

const CHECK_INTERVAL_MS = 100

interface PendingRequest {
  readonly node: NodeName
  finish(result: AskResult<never>): void
}

export class LinkAwareCaller {
  readonly #external: ExternalCaller
  readonly #pending = new NumberMap<PendingRequest>()
  #lastId = 0
  #checkScheduled = false

  constructor(external: ExternalCaller) {
    this.#external = external
  }

  ask<P extends Protocol, K extends RequestKind<P>>(
    to: ActorRef<P>,
    message: MessageOf<NoInfer<P>, K>,
    timeoutMs: number,
    onResult: (result: ResultOf<P, K>) => void,
  ): void {
    const id = ++this.#lastId
    const finish = (result: ResultOf<P, K>): void => {
      if (this.#pending.delete(id)) onResult(result)
    }
    this.#pending.set(id, { node: to.node, finish })
    this.#external.ask<P, K>(to, message, timeoutMs, finish)
    this.#scheduleCheck()
  }

  askAsync<P extends Protocol, K extends RequestKind<P>>(
    to: ActorRef<P>,
    message: MessageOf<NoInfer<P>, K>,
    timeoutMs: number,
  ): Promise<ResultOf<P, K>> {
    return new Promise((resolve) => this.ask<P, K>(to, message, timeoutMs, resolve))
  }

  #scheduleCheck(): void {
    if (this.#checkScheduled || this.#pending.size === 0) return
    this.#checkScheduled = this.#external.after(CHECK_INTERVAL_MS, () => {
      this.#checkScheduled = false
      this.#failDisconnected()
      this.#scheduleCheck()
    })
  }

  #failDisconnected(): void {
    for (const node of new Set(this.#pending.values().map(({ node }) => node))) {
      if (this.#external.isConnected(node)) continue
      for (const request of this.#pending.values()) {
        if (request.node === node) request.finish({ ok: false, reason: 'timeout' })
      }
    }
  }
}
