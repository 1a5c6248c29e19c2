/**
 * A shard's way to disk: writes queue up, one synced batch is in flight at a time, and each says when
 * it has landed. What waits for a write waits for its sequence number.
 *
 * Promises: writes land in the order of `batch.ts`; the overlay shows every write until its batch has
 * landed; every batch carries its number (`batch-ring.ts`). Any error is the caller's end of the world.
 */

import { Fifo } from '../base/fifo.ts'
import type { Store, StoreOp } from '../storage/store.ts'
import { takeBatch, type Write, type WriteGroup, writesOf } from './batch.ts'
import { ringRecord } from '../storage/batch-ring.ts'
import { Overlay } from './overlay.ts'

export interface BatchStats {
  readonly batch: number
  readonly ops: number
  readonly bytes: number
  /** From the hand-over to the store until it was on disk. */
  readonly tookUs: number
}

export interface DiskQueueParts {
  readonly store: Store
  readonly shard: number
  readonly batchBytes: number
  /** Lazy writes force a batch of their own at this size. */
  readonly lazyBytes: number
  /** The last batch number on disk. */
  readonly lastBatch: number
  nowMs(): number
  stopwatchUs(): number
  onDurable(stats: BatchStats): void
  failed(reason: string): void
}

/** What each row costs beside its bytes, in the store's log. */
const OP_BYTES = 16

export class DiskQueue {
  readonly overlay = new Overlay()
  readonly #parts: DiskQueueParts
  readonly #urgent = new Fifo<WriteGroup>()
  readonly #lazy = new Fifo<WriteGroup>()
  #lastUrgentGroup: WriteGroup | undefined
  #lastLazyGroup: WriteGroup | undefined
  #inFlight: readonly WriteGroup[] | undefined
  #inFlightSinceMs = 0
  #sequence = 0
  #lastUrgent = 0
  #durableUrgent = 0
  #lazyBytes = 0
  #urgentBytes = 0
  #batch: number
  #flushing = false

  constructor(parts: DiskQueueParts) {
    this.#parts = parts
    this.#batch = parts.lastBatch
  }

  /** The last batch handed to the store. */
  get batch(): number {
    return this.#batch
  }

  /** What must have landed before anything held now may leave. */
  get lastUrgent(): number {
    return this.#lastUrgent
  }

  /** Everything held for a waterline up to this one may leave. */
  get durableUrgent(): number {
    return this.#durableUrgent
  }

  get queuedBytes(): number {
    return this.#urgentBytes + this.#lazyBytes
  }

  /** Nothing queued, nothing in flight. */
  get idle(): boolean {
    return this.resting && this.#lazy.size === 0
  }

  /** Nothing is on its way to disk; lazy writes may wait for a batch that comes for another's sake. */
  get resting(): boolean {
    return this.#inFlight === undefined && this.#urgent.size === 0
  }

  /** Age of the batch in flight, in milliseconds; 0 if there is none. */
  waitMs(nowMs: number): number {
    return this.#inFlight === undefined ? 0 : Math.max(0, nowMs - this.#inFlightSinceMs)
  }

  /** Starts the writes of the next input. Its writes of one urgency become durable atomically. */
  beginGroup(): void {
    this.#lastUrgentGroup = undefined
    this.#lastLazyGroup = undefined
  }

  /** Queues operations and returns their sequence number. */
  write(ops: readonly StoreOp[], lazy: boolean): number {
    const sequence = ++this.#sequence
    const group = this.#groupFor(lazy, sequence)
    group.last = sequence
    this.#append(group, { sequence, ops, names: undefined })
    if (!lazy) this.#lastUrgent = sequence
    return sequence
  }

  /** Whether every write up to this sequence number is on disk. */
  isDurable(sequence: number): boolean {
    for (const group of this.#inFlight ?? []) if (group.first <= sequence) return false
    const firstUrgent = this.#urgent.peek()?.first ?? Number.POSITIVE_INFINITY
    const firstLazy = this.#lazy.peek()?.first ?? Number.POSITIVE_INFINITY
    return sequence < firstUrgent && sequence < firstLazy
  }

  /** Lazy writes queued by now need wait for nobody. */
  flush(): void {
    if (this.#lazy.size > 0) this.#flushing = true
  }

  /** Hands the next batch to the store, if there is one to go and none is in flight. */
  pump(): void {
    if (this.#inFlight !== undefined) return
    const due = this.#flushing || this.#lazyBytes >= this.#parts.lazyBytes
    const pressed = due && this.#lazy.size > 0
    if (this.#urgent.size === 0 && !pressed) return
    const queues = { urgent: this.#urgent, lazy: this.#lazy, pressed }
    const groups = takeBatch(queues, this.#parts.batchBytes)
    if (this.#lazy.size === 0) this.#flushing = false
    this.#inFlight = groups
    this.#inFlightSinceMs = this.#parts.nowMs()
    this.#commit(groups)
  }

  #commit(groups: readonly WriteGroup[]): void {
    const number = ++this.#batch
    const ops = writesOf(groups).flatMap((write) => write.ops)
    ops.push(ringRecord(this.#parts.shard, number))
    const count = ops.length
    let bytes = 0
    for (const group of groups) {
      bytes += group.bytes
      if (group.lazy) this.#lazyBytes -= group.bytes
      else this.#urgentBytes -= group.bytes
    }
    const startUs = this.#parts.stopwatchUs()
    this.#parts.store.commit(ops, (error) => {
      if (error !== undefined) {
        this.#parts.failed(`batch ${number} of shard ${this.#parts.shard}: ${error.message}`)
        return
      }
      const tookUs = this.#parts.stopwatchUs() - startUs
      this.#land(groups)
      this.#parts.onDurable({ batch: number, ops: count, bytes, tookUs })
    })
  }

  #land(groups: readonly WriteGroup[]): void {
    this.#inFlight = undefined
    for (const group of groups) {
      for (const write of group.writes) this.overlay.drop(write)
      if (!group.lazy) this.#durableUrgent = group.last
    }
  }

  #groupFor(lazy: boolean, sequence: number): WriteGroup {
    const last = lazy ? this.#lastLazyGroup : this.#lastUrgentGroup
    if (last?.queued) return last
    const group: WriteGroup = {
      lazy,
      first: sequence,
      last: sequence,
      writes: [],
      bytes: 0,
      queued: true,
    }
    if (lazy) {
      this.#lastLazyGroup = group
      this.#lazy.push(group)
    } else {
      this.#lastUrgentGroup = group
      this.#urgent.push(group)
    }
    return group
  }

  #append(group: WriteGroup, write: Write): void {
    this.overlay.add(write)
    group.writes.push(write)
    const bytes = bytesOf(write.ops)
    group.bytes += bytes
    if (group.lazy) this.#lazyBytes += bytes
    else this.#urgentBytes += bytes
  }
}

function bytesOf(ops: readonly StoreOp[]): number {
  let bytes = 0
  for (const op of ops) {
    bytes += OP_BYTES + op.key.length + (op.type === 'put' ? op.value.length : 0)
  }
  return bytes
}
