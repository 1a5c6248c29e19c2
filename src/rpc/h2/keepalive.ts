/**
 * HTTP/2 keepalive: acknowledges and rate-limits the peer's pings, and detects a peer that has
 * stopped responding.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { TransportOptions } from '../transport.ts'
import { ConnectionError, ErrorCode, Flag, FrameType, frame } from './frames.ts'

const MAX_PING_STRIKES = 2
/** The minimum ping interval on a connection without streams. */
const IDLE_PING_MS = 7_200_000

/**
 * Enforces the keepalive policy of etcd's gRPC server: more than two early pings, with no headers
 * or data sent in between, are a violation.
 */
export class PingGuard {
  readonly #minIntervalMs: number
  #lastMs = Number.NEGATIVE_INFINITY
  #strikes = 0
  /** Set when headers or data are sent, which resets the strikes. */
  sent = false

  constructor(minIntervalMs: number) {
    this.#minIntervalMs = minIntervalMs
  }

  /** Records a ping. Returns true if it violates the policy. */
  onPing(nowMs: number, hasStreams: boolean): boolean {
    const spacing = hasStreams ? this.#minIntervalMs : IDLE_PING_MS
    const early = nowMs - this.#lastMs < spacing
    this.#lastMs = nowMs
    if (this.sent) {
      this.sent = false
      this.#strikes = 0
      return false
    }
    if (early) this.#strikes++
    return this.#strikes > MAX_PING_STRIKES
  }
}

export interface KeepaliveDeps {
  readonly options: TransportOptions
  put(frame: Buffer): void
  /** The peer did not acknowledge a ping in time. */
  onTimeout(): void
}

export class Keepalive {
  readonly #deps: KeepaliveDeps
  readonly #guard: PingGuard
  readonly #pingTimer: NodeJS.Timeout
  #ackTimer: NodeJS.Timeout | undefined

  constructor(deps: KeepaliveDeps) {
    this.#deps = deps
    this.#guard = new PingGuard(deps.options.minPingIntervalMs)
    this.#pingTimer = setInterval(() => this.#sendPing(), deps.options.pingIntervalMs).unref()
  }

  /** Handles a PING frame. Throws `ConnectionError` if the peer pings too often. */
  onPing(flags: number, payload: Bytes, hasStreams: boolean): void {
    if (flags & Flag.ack) {
      clearTimeout(this.#ackTimer)
      this.#ackTimer = undefined
      return
    }
    if (this.#guard.onPing(performance.now(), hasStreams)) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, 'too_many_pings')
    }
    this.#deps.put(frame(FrameType.ping, Flag.ack, 0, payload))
  }

  /** Call when headers or data are sent. */
  onSent(): void {
    this.#guard.sent = true
  }

  stop(): void {
    clearInterval(this.#pingTimer)
    clearTimeout(this.#ackTimer)
  }

  #sendPing(): void {
    if (this.#ackTimer !== undefined) return
    this.#deps.put(frame(FrameType.ping, 0, 0, Buffer.alloc(8)))
    this.#ackTimer = setTimeout(
      () => this.#deps.onTimeout(),
      this.#deps.options.pingTimeoutMs,
    ).unref()
  }
}
