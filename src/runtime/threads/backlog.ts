/**
 * Bounds what waits in the ports of a user thread, which receives nothing while a handler runs. For
 * each, it counts the bytes that were posted since the thread last received a message.
 */

import { lastShard, type ShardLayout } from '../placement.ts'

const MAX_BYTES = 32 * 1024 * 1024
/** An estimate of what a port allocates for a message. */
const MESSAGE_BYTES = 256

export class Backlog {
  /** By shard. All threads of the node share them. */
  readonly counters: Int32Array
  readonly #workers: number

  constructor(
    layout: ShardLayout,
    counters: Int32Array = new Int32Array(new SharedArrayBuffer(4 * (lastShard(layout) + 1))),
  ) {
    this.counters = counters
    this.#workers = layout.workers
  }

  /** Returns false if the message must be dropped. */
  admit(shard: number, bytes: number): boolean {
    if (shard <= this.#workers) return true
    if (Atomics.load(this.counters, shard) >= MAX_BYTES) return false
    Atomics.add(this.counters, shard, bytes + MESSAGE_BYTES)
    return true
  }

  clear(shard: number): void {
    if (shard > this.#workers) Atomics.store(this.counters, shard, 0)
  }
}
