/** What contexts take from their shard at once: time that stands still within a turn, chance, small reads. */

import type { Bytes } from '../base/bytes.ts'
import type { Log } from '../base/ports/log.ts'
import type { Meter } from '../base/ports/meter.ts'
import type { ContextServices } from './cell-context.ts'
import type { DiskQueue } from './disk-queue.ts'
import type { Host } from './host.ts'
import type { MessageCodec } from './message.ts'
import { readThrough } from './reads.ts'

export class Services implements ContextServices {
  nowMs = 0
  wallMs = 0
  wallUnverified = false
  systemMs = 0
  readonly log: Log
  readonly meter: Meter
  readonly #host: Host
  readonly #codec: MessageCodec
  readonly #disk: DiskQueue
  readonly #fatal: (reason: string) => never
  /** The date that an actor has set, as its offset from monotonic time. */
  #wall: { readonly offsetMs: number; readonly verified: boolean } | undefined

  constructor(host: Host, codec: MessageCodec, disk: DiskQueue, fatal: (reason: string) => never) {
    this.log = host.log
    this.meter = host.meter
    this.#host = host
    this.#codec = codec
    this.#disk = disk
    this.#fatal = fatal
  }

  /** A turn begins: its time is read once. */
  readTime(): void {
    this.nowMs = this.#host.clock.monotonicMs()
    this.systemMs = this.#host.clock.wallMs()
    this.wallMs = this.#wall === undefined ? this.systemMs : this.nowMs + this.#wall.offsetMs
    this.wallUnverified = this.#wall?.verified === false
  }

  setWallMs(wallMs: number, verified: boolean): void {
    this.#wall = { offsetMs: wallMs - this.nowMs, verified }
  }

  get diskWaitMs(): number {
    return this.#disk.waitMs(this.nowMs)
  }

  stopwatchUs(): number {
    return this.#host.stopwatchUs()
  }

  random(bound: number): number {
    return this.#host.random.below(bound)
  }

  mustKnow(kind: string): void {
    this.#codec.delivery(kind)
  }

  read(key: Bytes): Bytes | undefined {
    return readThrough(this.#disk.overlay, this.#host.store, key)
  }

  mark(name: string): void {
    this.#host.mark(name)
  }

  fatal(reason: string): never {
    return this.#fatal(reason)
  }
}
