/** Pings of one connection: those of the peer are answered and counted, and a peer that answers none is let go. */

import type { Bytes } from '../../base/bytes.ts'
import type { DoorOptions } from '../transport.ts'
import { ConnectionError, ErrorCode, Flag, FrameType, frame } from './frames.ts'
import { PingGuard } from './ping-guard.ts'

export interface PulseParts {
  readonly options: DoorOptions
  put(frame: Buffer): void
  /** The peer did not answer in time. */
  lost(): void
}

export class Pulse {
  readonly #parts: PulseParts
  readonly #guard: PingGuard
  readonly #every: NodeJS.Timeout
  #late: NodeJS.Timeout | undefined

  constructor(parts: PulseParts) {
    this.#parts = parts
    this.#guard = new PingGuard(parts.options.minPingMs)
    this.#every = setInterval(() => this.#ask(), parts.options.pingMs).unref()
  }

  /** Throws `ConnectionError` when this was one too many. */
  take(flags: number, payload: Bytes, hasStreams: boolean): void {
    if (flags & Flag.ack) {
      clearTimeout(this.#late)
      this.#late = undefined
      return
    }
    if (this.#guard.pinged(performance.now(), hasStreams)) {
      throw new ConnectionError(ErrorCode.calmDown, 'too_many_pings')
    }
    this.#parts.put(frame(FrameType.ping, Flag.ack, 0, payload))
  }

  /** Headers or data went out: pings around them are welcome. */
  sent(): void {
    this.#guard.sent = true
  }

  stop(): void {
    clearInterval(this.#every)
    clearTimeout(this.#late)
  }

  #ask(): void {
    if (this.#late !== undefined) return
    this.#parts.put(frame(FrameType.ping, 0, 0, Buffer.alloc(8)))
    this.#late = setTimeout(() => this.#parts.lost(), this.#parts.options.pingTimeoutMs).unref()
  }
}
