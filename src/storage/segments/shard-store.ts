/**
 * A shard's `Store`: the node's LevelDB, with the shard's own segment files in front of it.
 *
 * A batch that only puts log entries and hard states is appended to a segment. Any other batch goes to
 * LevelDB whole. Every batch is thus one atomic write with one sync, and most log entries are deleted
 * without ever entering LevelDB. A live row in a segment overrides the same key in LevelDB.
 *
 * The shard's LevelDB batches run one at a time, in order, concurrently with appends. Between them the
 * oldest segment is retired: its live rows move to LevelDB, and then its file is removed.
 */

import { type Bytes, getUint64, putUint64 } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import type { Mark } from '../../base/marks.ts'
import type { Log } from '../../base/ports.ts'
import { batchRingKey, isLogKey, isLogPut } from '../keyspace.ts'
import { fetchMerged, scanMerged } from '../merge.ts'
import { Reclaimer } from '../reclaimer.ts'
import { DamagedStore, openRecord, sealRecord } from '../record.ts'
import {
  type Callback,
  type KeyRange,
  keyToString,
  type Page,
  type PageLimit,
  type PutOp,
  type SizedStore,
  type Store,
  type StoreOp,
  type StoreStats,
} from '../store.ts'
import { type LiveRow, type Segment, type SegmentFiles, SegmentLog } from './segment-log.ts'

export interface SegmentLimits {
  /** A segment is full at either size. The row limit bounds the memory of the index. */
  readonly segment: PageLimit
  /** Older segments are retired however many live rows they have. At twice as many, appends pause. */
  readonly segments: number
  /** The live rows that one batch moves to LevelDB. */
  readonly move: PageLimit
  /** The space of deleted rows is reclaimed once they have this many bytes. */
  readonly reclaimBytes: number
}

const MIB = 1024 * 1024
/** A segment is retired early if at most this share of its rows is live, such as those of idle groups. */
const CHEAP_SHARE = 1 / 16

/** The segments have room for the log that Chainfire retains, so that few rows have to move. */
export const SEGMENT_LIMITS: SegmentLimits = {
  segment: { rows: 8192, bytes: 8 * MIB },
  segments: 6,
  move: { rows: 512, bytes: MIB },
  reclaimBytes: 8 * MIB,
}

interface ShardStoreOptions {
  /** The node's LevelDB. */
  readonly store: SizedStore
  readonly files: SegmentFiles
  readonly shard: number
  readonly limits: SegmentLimits
  readonly log: Log
  /** Records a coverage mark. */
  mark?(name: Mark): void
}

/** A step that writes to LevelDB. */
type Step = (done: Callback<void>) => void

export class ShardStore implements Store {
  readonly #options: ShardStoreOptions
  readonly #store: Store
  readonly #log: SegmentLog
  readonly #reclaimer: Reclaimer
  /** The first step is running. There is one for each batch in flight, and one of retirement. */
  readonly #steps = new Fifo<{ readonly step: Step; readonly done: Callback<void> }>()
  /** The number of the last durable LevelDB batch. */
  #batch: number
  #retiring = false
  #reclaims = false
  /** Fails all later commits, which is how an error in the background stops the node. */
  #failure: Error | undefined

  /** Recovers the shard's segments, and blocks meanwhile. Throws `DamagedStore` or `CorruptRecord`. */
  constructor(options: ShardStoreOptions) {
    const { store, files, shard, log } = options
    const ring = readRing(store, shard)
    if (!ring.ok) throw new DamagedStore(`shard ${shard} lost writes: ${ring.gap}`)
    this.#options = options
    this.#store = store
    this.#batch = ring.last
    this.#log = new SegmentLog(files, shard)
    this.#reclaimer = new Reclaimer(store, shard, options.limits.reclaimBytes)
    for (const id of this.#log.recover(store, ring.last, log)) {
      this.#enqueue((done) => files.remove(id, done))
    }
  }

  commit(ops: readonly StoreOp[], done: Callback<void>, lazy = false): void {
    if (!lazy && this.#failure === undefined && ops.every(isLogPut) && this.#makeRoom()) {
      this.#append(ops, done)
      return
    }
    // Looked up now, because rows that are appended while this batch waits are newer than it.
    const replaced = ops.flatMap(({ key }) => this.#find(key) ?? [])
    this.#enqueue((next) => this.#write(ops, replaced, next), done)
  }

  get(key: Bytes): Bytes | undefined {
    const row = this.#find(key)
    return row === undefined ? this.#store.get(key) : this.#log.read(row).value
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    reportErrors(done, () => {
      const ops = keys.map((key) => this.#find(key)).map((row) => row && this.#log.read(row))
      fetchMerged(ops, this.#store, keys, done)
    })
  }

  /** Reads the rows in segments at once. They are recent, so they are normally in the page cache. */
  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    const newer = { rows: this.#log.index, opOf: (row: LiveRow) => this.#log.read(row) }
    reportErrors(done, () => scanMerged(newer, this.#store, range, limit, done))
  }

  compact(range: KeyRange, done: Callback<void>): void {
    this.#store.compact(range, done)
  }

  stats(): StoreStats {
    return this.#store.stats()
  }

  /** From now on, frees the space of deleted rows in the background. Call it before the first commit. */
  startReclaiming(): void {
    this.#reclaims = true
    this.#reclaimIfDue()
  }

  /** Moves all rows to LevelDB and removes all segments. Commit nothing meanwhile. */
  retireAll(done: Callback<void>): void {
    this.#retiring = true
    this.#enqueue(
      (next) => (this.#log.segments.length > 0 ? this.#retireOldest(next) : next(undefined)),
      (error) => {
        this.#retiring = false
        if (error !== undefined || this.#log.segments.length === 0) done(error)
        else this.retireAll(done)
      },
    )
  }

  /** Stops retiring segments, and calls back once no write is in flight. Commit nothing afterwards. */
  close(done: () => void): void {
    this.#reclaims = false
    // Otherwise the loss of the records since the last batch would look like a torn write.
    if (this.#log.segments.length > 0) this.#recordRange()
    this.#enqueue((next) => {
      this.#failure = new Error('the store is closed')
      next(undefined)
    }, done)
  }

  #find(key: Bytes): LiveRow | undefined {
    return isLogKey(key) ? this.#log.index.get(keyToString(key)) : undefined
  }

  /** Starts a segment if the last one is full. Returns false if there are too many. */
  #makeRoom(): boolean {
    const { limits } = this.#options
    const { segments } = this.#log
    const last = segments.at(-1)
    if (last && last.bytes < limits.segment.bytes && last.rows < limits.segment.rows) return true
    if (segments.length >= 2 * limits.segments) return false
    this.#log.startSegment()
    return true
  }

  #append(ops: readonly PutOp[], done: Callback<void>): void {
    const isFirst = this.#log.segments.at(-1)?.bytes === 0
    this.#log.append(ops, this.#batch, (error) => {
      if (isFirst && error === undefined) this.#recordRange()
      done(error)
    })
  }

  /** An empty batch tells LevelDB of the records so far, so that their loss would be detected. */
  #recordRange(): void {
    this.#enqueue((next) => this.#write([], [], next))
  }

  /** Commits a LevelDB batch that replaces these segment rows, if they are still live. */
  #write(ops: readonly StoreOp[], replaced: readonly LiveRow[], done: Callback<void>): void {
    const rows = replaced.filter((row) => row.segment.live.has(row))
    const ring = ringRecord(this.#options.shard, this.#batch + 1)
    for (const op of ops) if (op.frees && !this.#find(op.key)) this.#reclaimer.count(op)
    const own = [...this.#log.obsoleteOps(rows), this.#log.rangeOp(), ...this.#reclaimer.saveOps()]
    const batch = [...ops, ...own, ring]
    this.#store.commit(batch, (error) => {
      if (error === undefined) {
        this.#batch++
        this.#log.forget(rows)
        this.#reclaimIfDue()
      }
      done(error)
    })
  }

  #reclaimIfDue(): void {
    if (!this.#reclaims || !this.#reclaimer.isDue) return
    this.#options.mark?.('store.reclaiming')
    this.#reclaimer.reclaim((error) => {
      this.#failure ??= error
      // The batch records the result, and may start the next pass.
      this.#recordRange()
    })
  }

  #retireIfDue(): void {
    const { segments } = this.#log
    if (this.#retiring || this.#failure !== undefined || segments.length < 2) return
    const { live, rows } = segments[0] as Segment
    if (segments.length <= this.#options.limits.segments && live.size > rows * CHEAP_SHARE) return
    this.#retiring = true
    this.#enqueue(
      (next) => this.#retireOldest(next),
      () => {
        this.#retiring = false
      },
    )
  }

  /** Moves some live rows of the oldest segment to LevelDB, or removes it if it has none. */
  #retireOldest(done: Callback<void>): void {
    const { files, limits, mark } = this.#options
    const { id, live } = this.#log.segments[0] as Segment
    if (live.size === 0) {
      mark?.('segments.removed')
      this.#write(this.#log.dropOldest(), [], (error) =>
        error === undefined ? files.remove(id, done) : done(error),
      )
      return
    }
    mark?.('segments.rows-moved')
    const rows: LiveRow[] = []
    let bytes = 0
    for (const row of live) {
      bytes += row.length
      if (rows.push(row) === limits.move.rows || bytes >= limits.move.bytes) break
    }
    reportErrors(done, () => {
      const ops = rows.map((row) => this.#log.read(row))
      this.#write(ops, rows, done)
    })
  }

  #enqueue(step: Step, done: Callback<void> = () => {}): void {
    this.#steps.push({ step, done })
    if (this.#steps.size === 1) this.#runStep()
  }

  #runStep(): void {
    const running = this.#steps.peek()
    if (running === undefined) return
    const finish = (error: Error | undefined): void => {
      this.#failure ??= error
      running.done(error)
      this.#retireIfDue()
      this.#steps.shift()
      this.#runStep()
    }
    if (this.#failure === undefined) running.step(finish)
    else finish(this.#failure)
  }
}

/** Passes the exception of a blocking read to the callback. */
function reportErrors(done: (error: Error) => void, start: () => void): void {
  try {
    start()
  } catch (error) {
    done(error as Error)
  }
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

export function readRing(store: Store, shard: number): RingState {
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
