/**
 * A shard's `Store`: its rows in the node's LevelDB, and its Raft logs and large values in segment
 * files.
 *
 * Each record of the logs names the last durable LevelDB batch, and each batch names the records
 * that must exist. Either file thus reveals writes that the other has lost.
 */

import { type Bytes, getUint64, putUint64 } from '../base/bytes.ts'
import type { GroupId } from '../base/ids.ts'
import type { Mark } from '../base/marks.ts'
import type { Log } from '../base/ports.ts'
import { batchRingKey, segmentRangeKey } from './keyspace.ts'
import { clearLogOp, type LogOp, type LogPage } from './raft-log.ts'
import { Reclaimer } from './reclaimer.ts'
import { DamagedStore, openRecord, RECORD_HEADER_BYTES, sealRecord } from './record.ts'
import type { SegmentFiles, Series } from './segments/files.ts'
import { type RecordRange, type SegmentLimits, SegmentLog } from './segments/segment-log.ts'
import { Steps } from './steps.ts'
import type {
  Callback,
  KeyRange,
  Page,
  PageLimit,
  RowStore,
  SizedStore,
  Store,
  StoreOp,
  StoreStats,
} from './store.ts'
import type { OpenArea } from './values/area.ts'
import { LargeValues, type ValueLimits } from './values/large-values.ts'

export interface StoreLimits extends SegmentLimits, ValueLimits {
  /** A longer value of a key-value group goes to a file. */
  readonly largeBytes: number
  /** How often `checkGarbage` must be called. */
  readonly checkMs: number
}

const MIB = 1024 * 1024

/** The segments have room for the log that Chainfire retains, so that few entries have to move. */
export const STORE_LIMITS: StoreLimits = {
  segmentBytes: 8 * MIB,
  segments: 6,
  moveBytes: MIB,
  reclaimBytes: 8 * MIB,
  largeBytes: 2 * 1024 + RECORD_HEADER_BYTES,
  checkMs: 5000,
  quietMs: 60_000,
}

interface ShardStoreOptions {
  /** The node's LevelDB. */
  readonly store: SizedStore
  filesOf(series: Series): SegmentFiles
  readonly shard: number
  /** The areas whose large values are in files. The shard cannot read those of any other. */
  readonly areas: readonly OpenArea[]
  readonly limits: StoreLimits
  /** Returns the free space below which the node rejects writes. */
  requiredFreeBytes?(): number
  readonly log: Log
  /** Records a coverage mark. */
  mark?(name: Mark): void
}

export class ShardStore implements Store {
  readonly #options: ShardStoreOptions
  readonly #rows: SizedStore
  /** The store of each area. Each wraps the one before it, and the last is `#rows`. */
  readonly #values: LargeValues[] = []
  readonly #log: SegmentLog
  readonly #reclaimer: Reclaimer
  readonly #batches = new Steps()
  /** The number of the last durable LevelDB batch. */
  #batch: number
  #reclaims = false

  /**
   * Recovers the shard's segments, and blocks meanwhile. Throws `DamagedStore` or `CorruptRecord`.
   */
  constructor(options: ShardStoreOptions) {
    const { store, filesOf, shard, areas, log } = options
    const ring = readRing(store, shard)
    if (!ring.ok) throw new DamagedStore(`shard ${shard} lost writes: ${ring.gap}`)
    this.#options = options
    for (const area of areas) {
      const files = filesOf(area.series)
      const inner = this.#values.at(-1) ?? store
      this.#values.push(new LargeValues({ ...options, store: inner, files, area }))
    }
    this.#rows = this.#values.at(-1) ?? store
    this.#batch = ring.last
    // The reclaimer compares the freed bytes with a range's size. Freed bytes include values in
    // files, so that size must too. But it compacts only LevelDB, because the files have a
    // collector.
    const levelOnly = {
      get: store.get.bind(store),
      sizeOf: this.#rows.sizeOf.bind(this.#rows),
      compact: store.compact.bind(store),
    }
    this.#reclaimer = new Reclaimer(levelOnly, shard, options.limits.reclaimBytes)
    this.#log = new SegmentLog({
      ...options,
      files: filesOf(shard),
      lastBatch: () => this.#batch,
      saveRange: (done) => this.commit([], done),
    })
    this.#log.recover(readRecordRange(store, shard), log)
  }

  /** The groups that have log entries. */
  get groups(): readonly GroupId[] {
    return this.#log.groups
  }

  writeLog(ops: readonly LogOp[], done: Callback<void>): void {
    this.#log.writeLog(ops, done)
  }

  readLog(group: GroupId, from: number, maxBytes: number): LogPage {
    return this.#log.readLog(group, from, maxBytes)
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    this.#batches.add((next) => this.#write(ops, next), done)
  }

  get(key: Bytes): Bytes | undefined {
    return this.#rows.get(key)
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    this.#rows.getMany(keys, done)
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    this.#rows.scan(range, limit, done)
  }

  compact(range: KeyRange, done: Callback<void>): void {
    this.#rows.compact(range, done)
  }

  stats(): StoreStats {
    return this.#rows.stats()
  }

  /**
   * Collects the garbage in value files if that is due. Call it every `checkMs`, because other
   * shards make garbage, and other programs fill the disk, while this shard is idle.
   */
  checkGarbage(): void {
    if (!this.#reclaims) return
    for (const values of this.#values)
      values.check(this.#options.limits.checkMs, this.#batches.fail)
  }

  /** Fails with `DamagedStore` if a file of large values is missing, or is cut short. */
  checkValueFiles(done: Callback<void>): void {
    const steps = new Steps()
    for (const values of this.#values) steps.add((next) => values.checkFiles(next))
    steps.add((next) => next(undefined), done)
  }

  /**
   * From now on, frees the space of deleted rows in the background. Call it before the first
   * commit.
   */
  startReclaiming(): void {
    this.#reclaims = true
    for (const values of this.#values) values.sealEarlierFiles(this.#batches.fail)
    this.#reclaimIfDue()
  }

  /** Calls back once no write is in flight. Write nothing afterwards. */
  close(done: () => void): void {
    this.#reclaims = false
    this.#log.close(() => {
      // Otherwise the loss of the records since the last batch would look like a torn write.
      if (this.groups.length > 0) this.commit([], () => {})
      this.#batches.close(() => this.#closeValues(this.#values.length - 1, done))
    })
  }

  #closeValues(last: number, done: () => void): void {
    const values = this.#values[last]
    if (values === undefined) done()
    else values.close(() => this.#closeValues(last - 1, done))
  }

  #write(ops: readonly StoreOp[], done: Callback<void>): void {
    const { shard } = this.#options
    for (const op of ops) if (op.frees) this.#reclaimer.count(op)
    const own = [recordRangeOp(shard, this.#log.range), ringRecord(shard, this.#batch + 1)]
    this.#rows.commit([...ops, ...this.#reclaimer.saveOps(), ...own], (error) => {
      if (error === undefined) {
        this.#batch++
        this.#reclaimIfDue()
      }
      done(error)
    })
  }

  #reclaimIfDue(): void {
    if (!this.#reclaims) return
    for (const values of this.#values) if (values.needsCheck) values.check(0, this.#batches.fail)
    if (!this.#reclaimer.isDue) return
    this.#options.mark?.('store.reclaiming')
    this.#reclaimer.reclaim((error) => {
      this.#batches.fail(error)
      // The batch records the result, and may start the next pass.
      this.commit([], () => {})
    })
  }
}

/**
 * The writes that move each log to the shard that `shardOf` names. Each must be durable before the
 * next is taken. `storeOf` recovers the store of a shard once.
 */
export function* logMoves(
  lastShard: number,
  storeOf: (shard: number) => ShardStore,
  shardOf: (group: GroupId) => number,
): Generator<readonly [ShardStore, readonly LogOp[]]> {
  for (let shard = 0; shard <= lastShard; shard++) {
    const source = storeOf(shard)
    for (const group of source.groups.filter((each) => shardOf(each) !== shard)) {
      const log = source.readLog(group, 0, Number.POSITIVE_INFINITY)
      // One record, so that a crash leaves the log complete wherever it is.
      yield [storeOf(shardOf(group)), [clearLogOp(group), { type: 'append', group, ...log }]]
      yield [source, [clearLogOp(group)]]
    }
  }
}

export function recordRangeOp(shard: number, { first, end }: RecordRange): StoreOp {
  const key = segmentRangeKey(shard)
  const payload = new Uint8Array(16)
  putUint64(payload, 0, first)
  putUint64(payload, 8, end)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

export function readRecordRange(store: Pick<RowStore, 'get'>, shard: number): RecordRange {
  const key = segmentRangeKey(shard)
  const record = store.get(key)
  if (record === undefined) return { first: 0, end: 0 }
  const payload = openRecord(key, record)
  return { first: getUint64(payload, 0), end: getUint64(payload, 8) }
}

/**
 * Every batch that a shard writes to LevelDB puts its own number into a small ring of slots, so a
 * batch that the disk has lost shows up as a gap at the next start.
 */
export const RING_SLOTS = 8

/** The operation that records a batch's number. It must be part of that batch. */
export function ringRecord(shard: number, batch: number): StoreOp {
  const key = batchRingKey(shard, batch % RING_SLOTS)
  const payload = new Uint8Array(8)
  putUint64(payload, 0, batch)
  return { type: 'put', key, value: sealRecord(key, payload) }
}

/** The number of the last batch on disk (0 if there is none), or a description of the gap. */
type RingState =
  | { readonly ok: true; readonly last: number }
  | { readonly ok: false; readonly gap: string }

export function readRing(store: RowStore, shard: number): RingState {
  const batches: number[] = []
  for (let slot = 0; slot < RING_SLOTS; slot++) {
    const key = batchRingKey(shard, slot)
    const record = store.get(key)
    try {
      batches.push(record === undefined ? 0 : getUint64(openRecord(key, record), 0))
    } catch (error) {
      return { ok: false, gap: `batch ring slot ${slot}: ${(error as Error).message}` }
    }
  }
  const last = Math.max(...batches)
  for (let batch = last; batch > Math.max(0, last - RING_SLOTS); batch--) {
    if (batches[batch % RING_SLOTS] !== batch) {
      return { ok: false, gap: `batch ${batch} is not on disk, but batch ${last} is` }
    }
  }
  return { ok: true, last }
}
