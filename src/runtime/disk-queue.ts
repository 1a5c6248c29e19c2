/**
 * A shard's write queue, which implements group commit: writes accumulate while a batch is in
 * flight. Each write has a sequence number that callers can wait for, and is visible through the
 * overlay until it is durable. A failed batch is fatal.
 *
 * A group holds the synced or the lazy writes of one input, and is atomic. Synced and lazy groups
 * have separate lanes, each with one batch in flight. A lazy write never overtakes a synced one. Only
 * appends to the Raft log overtake lazy writes, so that they do not wait for applied state; the lazy
 * operations on the same keys are then left out. Any other synced batch takes the lazy writes along.
 */

import { Fifo } from '../base/fifo.ts'
import { isLogPut } from '../storage/keyspace.ts'
import type { Store, StoreOp } from '../storage/store.ts'
import { Overlay, type Write } from './overlay.ts'

interface WriteGroup {
  /** The sequence numbers of its first and last write. */
  readonly first: number
  last: number
  /** The time of its first write. */
  readonly sinceMs: number
  readonly writes: Write[]
  bytes: number
  ops: number
  /** It only puts log entries and hard states. */
  isAppend: boolean
}

/** The synced or the lazy writes that are not durable yet. */
class Lane {
  readonly queue = new Fifo<WriteGroup>()
  queuedBytes = 0
  /** The group of the current input, while it is queued. */
  open: WriteGroup | undefined
  inFlight: { readonly first: number; readonly sinceMs: number } | undefined

  /** The sequence number of the oldest write, or infinity. */
  get first(): number {
    return (this.inFlight ?? this.queue.peek())?.first ?? Number.POSITIVE_INFINITY
  }

  add(write: Write, nowMs: number): void {
    if (this.open === undefined) {
      const { sequence } = write
      this.open = {
        first: sequence,
        last: sequence,
        sinceMs: nowMs,
        writes: [],
        bytes: 0,
        ops: 0,
        isAppend: true,
      }
      this.queue.push(this.open)
    }
    const bytes = bytesOf(write.ops)
    this.open.writes.push(write)
    this.open.last = write.sequence
    this.open.bytes += bytes
    this.open.ops += write.ops.length
    this.open.isAppend &&= write.ops.every(isLogPut)
    this.queuedBytes += bytes
  }

  /** Removes the leading groups that are ready and fit in the limits. The first may be larger. */
  take(
    maxBytes: number,
    maxOps: number,
    isReady: (group: WriteGroup) => boolean,
  ): readonly WriteGroup[] {
    const groups: WriteGroup[] = []
    let bytes = 0
    let ops = 0
    for (let group = this.queue.peek(); group && isReady(group); group = this.queue.peek()) {
      if (groups.length > 0 && (bytes + group.bytes > maxBytes || ops + group.ops > maxOps)) break
      if (group === this.open) this.open = undefined
      bytes += group.bytes
      ops += group.ops
      groups.push(group)
      this.queue.shift()
    }
    this.queuedBytes -= bytes
    return groups
  }
}

export interface BatchStats {
  readonly batch: number
  readonly ops: number
  readonly bytes: number
  /** The time from submission until the batch was durable. */
  readonly durationUs: number
}

interface DiskQueueOptions {
  readonly store: Store
  readonly shard: number
  readonly batchBytes: number
  /** Lazy writes are due at this size, or at this age if an append is about to overtake them. */
  readonly lazyBytes: number
  readonly lazyMs: number
  nowMs(): number
  stopwatchUs(): number
  onDurable(stats: BatchStats): void
  onError(reason: string): void
}

/** The estimated overhead of one operation in the store's log. */
const OP_BYTES = 16
/** Handing a batch to the store blocks the thread for a time that depends on its operations, however small. */
export const MAX_BATCH_OPS = 4096
/**
 * Nothing waits for a lazy write, so their queue would grow as long as they are slower than appends.
 * At this multiple of `lazyBytes` newer appends wait, which slows down the requests that cause them.
 */
const MAX_LAZY_BATCHES = 8

export class DiskQueue {
  readonly overlay = new Overlay()
  readonly #options: DiskQueueOptions
  readonly #synced = new Lane()
  readonly #lazy = new Lane()
  #sequence = 0
  #lastSynced = 0
  #durableSynced = 0
  #batch = 0
  /** Lazy writes up to this sequence number are due. */
  #flushTo = 0
  /** By the lazy writes after `#flushTo`. */
  #freedBytes = 0

  constructor(options: DiskQueueOptions) {
    this.#options = options
  }

  /** The number of batches submitted to the store. */
  get batch(): number {
    return this.#batch
  }

  /** The sequence number of the last synced write. */
  get lastSynced(): number {
    return this.#lastSynced
  }

  /** All synced writes up to this sequence number are durable. */
  get durableSynced(): number {
    return this.#durableSynced
  }

  get queuedBytes(): number {
    return this.#synced.queuedBytes + this.#lazy.queuedBytes
  }

  /** No write is queued or in flight. */
  get idle(): boolean {
    return this.isDurable(this.#sequence)
  }

  /** No batch is in flight and no synced write is queued. Lazy writes may be. */
  get onlyLazyPending(): boolean {
    return this.#durableSynced === this.#lastSynced && this.#lazy.inFlight === undefined
  }

  /** Age of the oldest batch in flight, in milliseconds; 0 if there is none. */
  waitMs(nowMs: number): number {
    const ageMs = ({ inFlight }: Lane): number => nowMs - (inFlight?.sinceMs ?? nowMs)
    return Math.max(0, ageMs(this.#synced), ageMs(this.#lazy))
  }

  /**
   * Starts the writes of the next input. Its synced writes are atomic, and so are its lazy writes.
   */
  beginGroup(): void {
    this.#synced.open = undefined
    this.#lazy.open = undefined
  }

  /** Queues operations and returns their sequence number. */
  write(ops: readonly StoreOp[], lazy: boolean): number {
    const sequence = ++this.#sequence
    const lane = lazy ? this.#lazy : this.#synced
    lane.add(this.overlay.add(sequence, ops), this.#options.nowMs())
    if (!lazy) this.#lastSynced = sequence
    else for (const op of ops) this.#freedBytes += op.frees ?? 0
    // Deletions are small, so on a quiet shard they would wait forever and free nothing.
    if (this.#freedBytes >= this.#options.lazyBytes) this.flush()
    return sequence
  }

  /** Whether every write up to this sequence number is on disk. */
  isDurable(sequence: number): boolean {
    return sequence < this.#synced.first && sequence < this.#lazy.first
  }

  /** Makes the queued lazy writes due. */
  flush(): void {
    this.#flushTo = this.#sequence
    this.#freedBytes = 0
  }

  /** Submits the next batch of each lane, if one is due and none is in flight. */
  submitNextBatch(): void {
    // Lazy writes also wait, because the batch in flight decides which of them are superseded.
    if (this.#synced.inFlight !== undefined) return
    this.#submitLazy()
    this.#submitSynced()
  }

  #submitLazy(): void {
    const { batchBytes, lazyBytes, lazyMs } = this.#options
    const lazy = this.#lazy
    const oldest = lazy.queue.peek()
    if (oldest === undefined || lazy.inFlight !== undefined) return
    const isOld = this.#options.nowMs() - oldest.sinceMs >= lazyMs
    const isDue =
      oldest.first <= this.#flushTo ||
      lazy.queuedBytes >= lazyBytes ||
      (isOld && this.#synced.queue.peek()?.isAppend)
    if (!isDue) return
    const groups = this.#takeLazy(batchBytes, MAX_BATCH_OPS)
    if (groups.length > 0) this.#commit(lazy, groups, this.#durableSynced)
  }

  #submitSynced(): void {
    const { batchBytes, lazyBytes } = this.#options
    const lazy = this.#lazy
    const oldestLazy = lazy.queue.peek()?.last ?? Number.POSITIVE_INFINITY
    // A group waits for older lazy writes if there are too many to overtake or to take along.
    const isReady = ({ first, isAppend }: WriteGroup): boolean =>
      first < oldestLazy || lazy.queuedBytes < (isAppend ? MAX_LAZY_BATCHES : 1) * lazyBytes
    const groups = this.#synced.take(batchBytes, MAX_BATCH_OPS, isReady)
    const last = groups.at(-1)?.last
    if (last === undefined) return
    const along = groups.every(({ isAppend }) => isAppend) ? [] : this.#takeLazy(lazyBytes)
    this.#commit(this.#synced, [...along, ...groups], last)
  }

  #takeLazy(maxBytes: number, maxOps = Number.POSITIVE_INFINITY): readonly WriteGroup[] {
    return this.#lazy.take(maxBytes, maxOps, ({ last }) => last < this.#synced.first)
  }

  /** Once the batch is durable, so are all synced writes up to `lastSynced`. */
  #commit(lane: Lane, groups: readonly WriteGroup[], lastSynced: number): void {
    const options = this.#options
    const batch = ++this.#batch
    const writes = groups.flatMap((group) => group.writes).sort((a, b) => a.sequence - b.sequence)
    const ops = writes.flatMap((write) => this.overlay.currentOps(write))
    const startUs = options.stopwatchUs()
    lane.inFlight = { first: (writes[0] as Write).sequence, sinceMs: options.nowMs() }
    const onCommitted = (error: Error | undefined): void => {
      if (error !== undefined) {
        options.onError(`batch ${batch} of shard ${options.shard}: ${error.message}`)
        return
      }
      const durationUs = options.stopwatchUs() - startUs
      lane.inFlight = undefined
      for (const write of writes) this.overlay.drop(write)
      this.#durableSynced = Math.max(this.#durableSynced, lastSynced)
      options.onDurable({ batch, ops: ops.length, bytes: bytesOf(ops), durationUs })
    }
    options.store.commit(ops, onCommitted, lane === this.#lazy)
  }
}

function bytesOf(ops: readonly StoreOp[]): number {
  let bytes = 0
  for (const op of ops) {
    bytes += OP_BYTES + op.key.length + (op.type === 'put' ? op.value.length : 0)
  }
  return bytes
}
