/**
 * An external caller that can crash between any two requests, like a client that dies while it
 * coordinates a transaction. It also delays some requests, so that they arrive after it has retried,
 * given up or crashed.
 */

import type { NodeName } from '../../../src/base/ids.ts'
import type {
  ActorRef,
  ExternalCaller,
  MessageOf,
  Protocol,
  RequestKind,
  ResultOf,
} from '../../../src/runtime/index.ts'

/** Called for each request, before any delay. Returns undefined to ignore it. */
export type RequestObserver = (
  message: unknown,
) => { onSent(): void; onReply(reply: unknown): void } | undefined

export class FaultyCaller implements ExternalCaller {
  readonly #inner: ExternalCaller
  readonly #onCrash: () => void
  readonly #nextDelayMs: () => number
  readonly #observe: RequestObserver
  #requestsLeft = Number.POSITIVE_INFINITY
  #crashed = false

  constructor(
    inner: ExternalCaller,
    onCrash: () => void,
    nextDelayMs: () => number,
    observe: RequestObserver,
  ) {
    this.#inner = inner
    this.#onCrash = onCrash
    this.#nextDelayMs = nextDelayMs
    this.#observe = observe
  }

  /** Sends this many more requests, then crashes instead of sending the next. */
  crashAfter(requests: number): void {
    this.#requestsLeft = requests
  }

  kill(): void {
    this.#crashed = true
  }

  ask<P extends Protocol, K extends RequestKind<P>>(
    to: ActorRef<P>,
    message: MessageOf<NoInfer<P>, K>,
    timeoutMs: number,
    onResult: (result: ResultOf<P, K>) => void,
  ): void {
    if (this.#crashed) return
    if (--this.#requestsLeft < 0) {
      this.kill()
      this.#onCrash()
      return
    }
    const observer = this.#observe(message)
    let pending = true
    const finish = (result: ResultOf<P, K>): void => {
      if (result.ok) observer?.onReply(result.value)
      if (pending && !this.#crashed) onResult(result)
      pending = false
    }
    const send = (): void => {
      observer?.onSent()
      this.#inner.ask<P, K>(to, message, timeoutMs, finish)
    }
    const delayMs = this.#nextDelayMs()
    if (delayMs === 0 || !this.#inner.after(delayMs, send)) send()
    else this.#inner.after(timeoutMs, () => finish({ ok: false, reason: 'timeout' }))
  }

  send(): never {
    throw new Error('the FlareDB router sends only requests')
  }

  openPort(): never {
    throw new Error('the FlareDB router opens no ports')
  }

  nowMs(): number {
    return this.#inner.nowMs()
  }

  isConnected(node: NodeName): boolean {
    return this.#inner.isConnected(node)
  }

  after(afterMs: number, callback: () => void): boolean {
    return this.#inner.after(afterMs, () => {
      if (!this.#crashed) callback()
    })
  }
}
