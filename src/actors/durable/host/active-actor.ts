/** A durable actor in the memory of its host: its queue of jobs, and what is loaded of its rows. */

import { must } from '../../../base/assert.ts'
import { type KeyText, keyBytes } from '../../../base/bytes.ts'
import { Fifo } from '../../../base/fifo.ts'
import { dataBytes, type RowWrites } from '../../../core/durable/batch.ts'
import { collectionRange, parseRow } from '../../../core/durable/keys.ts'
import { type ActorRecord, recordBytes } from '../../../core/durable/record.ts'
import { type Misses, RowCache } from '../../../core/durable/row-cache.ts'
import type { ActorTransaction, TransactedActor, Work } from '../../../core/durable/transaction.ts'
import type { Transactor } from '../../../core/durable/transactor.ts'
import type { RegionWriteError } from '../../../core/flaredb/region/types.ts'
import type { LiveState } from '../code/live-state.ts'

/** The memory of an actor with an empty state. */
const ACTOR_BYTES = 1024
/** The memory of a parsed state and its text, per byte of that text. */
const STATE_FACTOR = 8
/** So that one wrong estimate does not empty the cache. */
const MAX_MEMORY_BYTES = 16 * 1024 * 1024

/** A call, a delivery, a wake-up or a chore. */
export interface WorkItem {
  /** The row of the actor's record. Undefined for a job of the region. */
  readonly actor?: KeyText
  /** Its share of the queue's limit. */
  readonly bytes: number
  readonly isQuery?: boolean
  /** It is one of many that the host starts by itself, and calls may pass them. */
  readonly isBackground?: boolean
  /** A handler will soon run, and nobody waits for it. So a small actor's collections are loaded first. */
  readonly loadsAhead?: boolean
  /** Does the work, in one or more transactions. If one misses rows, `run` is called again once they are loaded. */
  run(actor: Transactor<ActiveActor>): void
  /** Is asked after a run that has missed no rows. If it is true, the job runs again after `resume`. */
  isHeld?(resume: () => void): boolean
  /** Called once, unless it is withdrawn. After any error but `undetermined`, a call has had no effect. */
  done(error: RegionWriteError | undefined): void
}

/** A transaction of an actor that has users' code. */
export type HostTransaction = ActorTransaction<ActiveActor>

export interface QueuedItem extends Work<ActiveActor> {
  readonly item: WorkItem
  /** `finished`: it has run, or was withdrawn or failed. */
  status: 'waiting' | 'finished'
  misses: Misses | undefined
  /** What was loaded for those. */
  loadedBytes: number
  /** There was no space for its rows, so it waits until it is the oldest job that needs rows. */
  hasLostRows: boolean
  /** Its batch found no space. It gets one to itself, which is committed if it frees some. */
  runsAlone: boolean
}

/** What a deletion may add, so that it can have an idempotency key and a small event. */
const FREE_WORK_BYTES = 256
/** Any call writes these, and they expire. */
const BOUNDED_ROWS = ['session', 'history']

export class ActiveActor implements TransactedActor {
  readonly row: KeyText
  /** The jobs that need no further rows. */
  readonly mailbox = new Fifo<QueuedItem>()
  /** The jobs that are not done, and their size. An actor with jobs is not evicted. */
  items = 0
  itemBytes = 0
  /** It is in its executor's heap. */
  isScheduled = false
  /** When its next job may start, in the scheduler's virtual time. */
  virtualUs = 0
  /** How long its last job took, and the most that a recent one was charged. */
  costUs = 0
  peakUs = 0
  /** Its record was read from the store, and none of its rows yet. */
  isCold = false
  state: LiveState | undefined
  #record: ActorRecord | undefined
  #rows: RowCache | undefined

  constructor(row: KeyText) {
    this.row = row
  }

  get isLoaded(): boolean {
    return this.#record !== undefined
  }

  get record(): ActorRecord {
    return must(this.#record, 'an actor is loaded before its jobs run')
  }

  set record(record: ActorRecord) {
    this.#record = record
  }

  load(stored: ActorRecord): void {
    this.#record = stored
    this.isCold = this.#rows === undefined
  }

  get rows(): RowCache {
    this.#rows ??= new RowCache()
    return this.#rows
  }

  /** Undefined until a job has used a row. */
  get usedRows(): RowCache | undefined {
    return this.#rows
  }

  /** An estimate of its memory. */
  get bytes(): number {
    const record = this.#record
    const stateBytes = this.state
      ? STATE_FACTOR * this.state.bytes
      : 2 * (record?.state.length ?? 0)
    const loaded = (record ? recordBytes(record) : 0) + stateBytes + (this.#rows?.bytes ?? 0)
    return ACTOR_BYTES + this.row.length + loaded + this.memoryBytes
  }

  /** Users' code sets it, so it may be anything. */
  get memoryBytes(): number {
    const bytes = this.state?.memory.bytes
    return typeof bytes === 'number' && bytes > 0 ? Math.ceil(Math.min(bytes, MAX_MEMORY_BYTES)) : 0
  }

  /**
   * Whether a batch with these writes frees space. `before` is the batch's first record. The size of what is deleted
   * as a whole is unknown, but that cannot be repeated without adding data.
   */
  hasShrunk(before: ActorRecord, writes: RowWrites): boolean {
    const { record } = this
    if (before.stateVersion > 0 && record.stateVersion === 0) return true
    const { from } = collectionRange(this.row, 0)
    const { to } = collectionRange(this.row, record.lastCollectionId)
    const isData = (row: KeyText): boolean => row >= from && row < to
    const isBounded = (row: KeyText): boolean => BOUNDED_ROWS.includes(parseRow(keyBytes(row)).type)
    const growth = this.#rows?.growth(isData) ?? 0
    if (growth <= 0 && filledCollections(record) < filledCollections(before)) return true
    let workBytes = pendingBytes(record) - pendingBytes(before)
    for (const [row, value] of writes) {
      if (row !== this.row && !isData(row) && !isBounded(row)) workBytes += value?.length ?? 0
    }
    return dataBytes(record) + growth + Math.max(0, workBytes - FREE_WORK_BYTES) < dataBytes(before)
  }

  dropRows(): void {
    this.#rows = undefined
  }

  /** Forgets its record and its state. The rows stay, or failing calls would starve a query. */
  unload(): void {
    this.#record = undefined
    this.isCold = false
    this.state = undefined
  }
}

const filledCollections = ({ collections }: ActorRecord): number =>
  collections.filter(({ count }) => count > 0).length

/** Of its timers and unsent messages. */
const pendingBytes = (record: ActorRecord): number =>
  recordBytes({
    ...record,
    sessions: [],
    failures: [],
    taskIndexes: [],
    sweepFrom: undefined,
    indexed: undefined,
  })
