/**
 * A shard's write queue, which implements group commit: writes accumulate while a batch is in
 * flight. Each write has a sequence number that callers can wait for, and is visible through the
 * overlay until it is durable. A failed batch is fatal.
 *
 * A group holds the synced or the lazy writes of one input, and is atomic. Synced and lazy groups
 * have separate lanes, each with one batch in flight. A lazy write never overtakes a synced one.
 * Only writes to the Raft log overtake lazy writes, so that they do not wait for applied state. A
 * synced batch with rows takes the lazy writes along. Its rows become durable first, and then its
 * part of the log.
 */

import { Fifo } from '../base/fifo.ts'
import type { LogOp } from '../storage/raft-log.ts'
import { explainStoreError } from '../storage/record.ts'
import type { Store, StoreOp } from '../storage/store.ts'
import { Overlay, type Write } from './overlay.ts'

interface WriteGroup {
  /** The sequence numbers of its first and last write. */
  readonly first: number
  last: number
  /** The time of its first write. */
  readonly sinceMs: number
  readonly writes: Write[]
  readonly logOps: LogOp[]
  bytes: number
  ops: number
}

const isLogOnly = ({ writes }: WriteGroup): boolean => writes.length === 0

/** The synced or the lazy writes that are not durable yet. */
class Lane {
  readonly queue = new Fifo<WriteGroup>()
  queuedBytes = 0
  /** The group of the current input, while it is queued. */
  open: WriteGroup | undefined
  inFlight:
    | { readonly first: number; readonly sinceMs: number; readonly ops: readonly StoreOp[] }
    | undefined

  /** The sequence number of the oldest write, or infinity. */
  get first(): number {
    return (this.inFlight ?? this.queue.peek())?.first ?? Number.POSITIVE_INFINITY
  }

  /** Counts a write in the open group, and returns that. */
  add(sequence: number, bytes: number, nowMs: number): WriteGroup {
    if (this.open === undefined) {
      const first = sequence
      this.open = { first, last: first, sinceMs: nowMs, writes: [], logOps: [], bytes: 0, ops: 0 }
      this.queue.push(this.open)
    }
    this.open.last = sequence
    this.open.bytes += bytes
    this.queuedBytes += bytes
    return this.open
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
/**
 * Handing a batch to the store blocks the thread for a time that depends on its operations, however
 * small.
 */
export const MAX_BATCH_OPS = 4096
/**
 * Nothing waits for a lazy write, so their queue would grow as long as they are slower than
 * appends. At this multiple of `lazyBytes` newer appends wait, which slows down the requests that
 * cause them.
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

  /** All writes of rows that are not durable yet, including those that a later one replaces. */
  get unwritten(): StoreOp[] {
    return [this.#synced, this.#lazy].flatMap(({ inFlight, queue }) => [
      ...(inFlight?.ops ?? []),
      ...[...queue].flatMap(({ writes }) => writes.flatMap(({ ops }) => ops)),
    ])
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
    const group = lane.add(sequence, bytesOf(ops), this.#options.nowMs())
    group.writes.push(this.overlay.add(sequence, ops))
    group.ops += ops.length
    if (!lazy) this.#lastSynced = sequence
    else for (const op of ops) this.#freedBytes += op.frees ?? 0
    // Deletions are small, so on a quiet shard they would wait forever and free nothing.
    if (this.#freedBytes >= this.#options.lazyBytes) this.flush()
    return sequence
  }

  /** Queues a synced write to the Raft log, and returns its sequence number. */
  writeLog(ops: readonly LogOp[]): number {
    this.#lastSynced = ++this.#sequence
    this.#synced.add(this.#sequence, logBytesOf(ops), this.#options.nowMs()).logOps.push(...ops)
    return this.#sequence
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
    const next = this.#synced.queue.peek()
    const isDue =
      oldest.first <= this.#flushTo ||
      lazy.queuedBytes >= lazyBytes ||
      (isOld && next !== undefined && isLogOnly(next))
    if (!isDue) return
    const groups = this.#takeLazy(batchBytes, MAX_BATCH_OPS)
    if (groups.length > 0) this.#commit(lazy, groups, this.#durableSynced)
  }

  #submitSynced(): void {
    const { batchBytes, lazyBytes } = this.#options
    const lazy = this.#lazy
    const oldestLazy = lazy.queue.peek()?.last ?? Number.POSITIVE_INFINITY
    // A group waits for older lazy writes if there are too many to overtake or to take along.
    const isReady = (group: WriteGroup): boolean =>
      group.first < oldestLazy ||
      lazy.queuedBytes < (isLogOnly(group) ? MAX_LAZY_BATCHES : 1) * lazyBytes
    const groups = this.#synced.take(batchBytes, MAX_BATCH_OPS, isReady)
    const last = groups.at(-1)?.last
    if (last === undefined) return
    const along = groups.every(isLogOnly) ? [] : this.#takeLazy(lazyBytes)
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
    const ops = writes.flatMap((write) => write.ops)
    const logOps = groups.flatMap((group) => group.logOps)
    const bytes = groups.reduce((sum, group) => sum + group.bytes, 0)
    const first = groups.reduce((min, group) => Math.min(min, group.first), this.#sequence)
    const startUs = options.stopwatchUs()
    lane.inFlight = { first, sinceMs: options.nowMs(), ops }
    const onCommitted = (error: Error | undefined): void => {
      if (error !== undefined) {
        options.onError(`batch ${batch} of shard ${options.shard}: ${explainStoreError(error)}`)
        return
      }
      const durationUs = options.stopwatchUs() - startUs
      lane.inFlight = undefined
      for (const write of writes) this.overlay.drop(write)
      this.#durableSynced = Math.max(this.#durableSynced, lastSynced)
      options.onDurable({ batch, ops: ops.length + logOps.length, bytes, durationUs })
    }
    const writeLog = (error?: Error): void => {
      if (error === undefined && logOps.length > 0) options.store.writeLog(logOps, onCommitted)
      else onCommitted(error)
    }
    if (writes.length > 0) options.store.commit(ops, writeLog)
    else writeLog()
  }
}

function bytesOf(ops: readonly StoreOp[]): number {
  let bytes = 0
  for (const op of ops) {
    bytes += OP_BYTES + op.key.length + (op.type === 'put' ? op.value.length : 0)
  }
  return bytes
}

function logBytesOf(ops: readonly LogOp[]): number {
  let bytes = 0
  for (const op of ops) {
    bytes += OP_BYTES
    if (op.type === 'append') for (const { data } of op.entries) bytes += OP_BYTES + data.length
  }
  return bytes
}
