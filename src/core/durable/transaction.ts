/**
 * An `ActorTransaction` is one atomic change of one durable actor, such as applying a call, a message or a timer. It owns
 * everything that the change touches: the actor's record, its other rows, its parsed state, and the side effects that must
 * wait until the change is durable.
 *
 *     executor ── begin ──▶ ActorTransaction ── commit ──▶ batch ──▶ region
 *
 * Code within a transaction reads and writes as if all rows were in memory, and never commits. If it reads a row that is not
 * loaded, the read throws `ROWS_MISSING`. The `Transactor` then discards the transaction, and the executor loads the row and
 * runs the work again. A row that is not loaded can therefore not be mistaken for one that does not exist.
 *
 * "Commit" has two stages. A transaction commits into a `Batch`, and later transactions see its changes at once. The batch
 * then commits to the region, which can still fail. Side effects wait for that second stage.
 */

import { assert } from '../../base/assert.ts'
import type { Bytes, KeyText } from '../../base/bytes.ts'
import type { Batch, LoadedActor, ParsedState, SideEffect } from './batch.ts'
import type { ActorHost } from './host.ts'
import { assertRecordInvariants } from './invariants.ts'
import type { ActorRecord } from './record.ts'
import type { Misses, RowCache, RowScan } from './row-cache.ts'
import type { Broadcast } from './subscriptions.ts'
import type { TaskRows } from './tasks.ts'

/** Is thrown by the read of a row that is not loaded. There is one instance, because capturing a stack for each miss would be slow. */
export const ROWS_MISSING = new Error('the transaction needs rows that are not loaded')

/** An actor in a host's memory, as far as a transaction uses it. */
export interface TransactedActor extends LoadedActor {
  state: (ParsedState & { commit(): void; rollback(): void }) | undefined
  /** The cache of the actor's rows. It is created on first use, because many actors have only a record. */
  readonly rows: RowCache
  /** The same cache, or undefined if it has not been created. */
  readonly usedRows: RowCache | undefined
}

/** The time and the random numbers that a handler saw before it missed rows. Its rerun gets the same, so that it needs the same rows. */
export interface Rerun {
  readonly nowMs: number
  readonly random: number[]
  /** How often the handler has run so far. */
  runs: number
}

/** The part of a work item that outlasts its discarded transactions. */
export interface Work<Actor extends TransactedActor = TransactedActor> {
  readonly actor: Actor
  rerun: Rerun | undefined
}

/** A point within a transaction to which it can roll back, as in SQL. */
export interface Savepoint {
  readonly record: ActorRecord
  readonly rowChanges: number
  readonly blindWrites: number
  readonly sideEffects: number
}

interface BlindWrite {
  readonly row: KeyText
  readonly value: Bytes | undefined
  readonly ttlMs: number | undefined
}

/** A change of the state that the actor's subscribers must learn of. */
export interface StateChange {
  readonly before: ActorRecord
  readonly broadcasts: readonly Broadcast[]
}

/** What code within a transaction sees. It can neither commit nor discard. */
export type ActorTransaction<Actor extends TransactedActor = TransactedActor> = Omit<
  OpenTransaction<Actor>,
  'commit' | 'discard'
>

/** A transaction as its `Transactor` sees it. */
export class OpenTransaction<Actor extends TransactedActor> {
  /** The actor's record with the changes so far. Records are immutable, so a change replaces this one. */
  record: ActorRecord
  /** The actor's other rows, with the changes so far. */
  readonly rows: TransactionRows
  /** Cluster time in Unix milliseconds. */
  readonly nowMs: number
  /** Set this if the change adds work or data. Other changes only finish earlier work, and are committed even on a full disk. */
  needsSpace = false
  readonly host: ActorHost
  readonly work: Work<Actor>
  readonly #before: ActorRecord
  readonly #blindWrites: BlindWrite[] = []
  readonly #sideEffects: SideEffect[] = []
  #stateChange: StateChange | undefined

  constructor(host: ActorHost, work: Work<Actor>, record: ActorRecord) {
    this.host = host
    this.work = work
    this.record = record
    this.rows = new TransactionRows(work.actor)
    this.nowMs = host.nowMs
    this.#before = record
  }

  /** Replaces some fields of the record. */
  update(fields: Partial<ActorRecord>): void {
    this.record = { ...this.record, ...fields }
  }

  /** Writes a row that no transaction reads, such as an event, so that it takes no space in the cache. Undefined deletes the row. */
  writeBlind(row: KeyText, value: Bytes | undefined, ttlMs?: number): void {
    this.#blindWrites.push({ row, value, ttlMs })
  }

  /**
   * Calls `onCommit` once the change is durable. If the transaction is discarded or its batch fails, it calls `onAbort`
   * instead, which gives back whatever was reserved for `onCommit`.
   */
  afterCommit(onCommit: () => void, onAbort?: () => void): void {
    this.#sideEffects.push({ onCommit, onAbort })
  }

  /** Keeps what the latest handler has done to the parsed state. Without this call, the commit undoes it. */
  keepState(change: StateChange): void {
    assert(this.#stateChange === undefined, 'a transaction keeps the changes of one handler')
    this.#stateChange = change
  }

  savepoint(): Savepoint {
    return {
      record: this.record,
      rowChanges: this.work.actor.usedRows?.changeCount ?? 0,
      blindWrites: this.#blindWrites.length,
      sideEffects: this.#sideEffects.length,
    }
  }

  /** Undoes everything since the savepoint. The parsed state has one undo log, so the savepoint must precede the transaction's handler. */
  rollBackTo({ record, rowChanges, blindWrites, sideEffects }: Savepoint): void {
    const { actor } = this.work
    this.record = record
    actor.state?.rollback()
    actor.usedRows?.rollback(rowChanges)
    this.#stateChange = undefined
    this.#blindWrites.length = blindWrites
    for (const { onAbort } of this.#sideEffects.splice(sideEffects)) onAbort?.()
  }

  /**
   * Lets `read` go on after a miss, so that one load fetches all the rows that it needs. Its result is returned only if it
   * has missed none. Users' code runs like this too, because it could catch the exception of a miss.
   */
  readTogether<T>(read: (rows: ActorRows) => T): T {
    const result = read(new SpeculativeRows(this.work.actor))
    throwIfMissed(this.work.actor)
    return result
  }

  /** Reads for each of several independent items. A miss ends only that item's reading, and one load then serves all of them. */
  readEach<T>(items: Iterable<T>, read: (item: T) => void): void {
    const missed: Misses[] = []
    for (const item of items) {
      const misses = this.#missesOf(() => read(item))
      if (misses !== undefined) missed.push(misses)
    }
    for (const misses of missed) this.work.actor.rows.addMisses(misses)
    throwIfMissed(this.work.actor)
  }

  /** Returns the result of `read`, or undefined if it needs rows that are not loaded. Those rows are not requested. */
  readIfLoaded<T>(read: () => T): T | undefined {
    let result: T | undefined
    this.#missesOf(() => {
      result = read()
    })
    return result
  }

  /** Runs code only to have its rows loaded. A handler is told that it has missed rows, so that it keeps nothing in its memory. */
  rehearse(run: (rows: ActorRows) => void): void {
    const { actor } = this.work
    const savepoint = this.savepoint()
    actor.rows.forceMiss()
    const misses = catchMisses(actor, () => this.readTogether(run))
    this.rollBackTo(savepoint)
    if (misses !== undefined) actor.rows.addMisses(misses)
    throwIfMissed(actor)
  }

  /** Checks the record's invariants, and passes the rows and the side effects on to the batch. The caller stores the record. */
  commit(batch: Batch): void {
    const { actor } = this.work
    const change = this.#stateChange
    throwIfMissed(actor)
    if (this.record !== this.#before) assertRecordInvariants(this.#before, this.record)

    if (change === undefined) actor.state?.rollback()
    else {
      batch.holdBroadcasts(change.broadcasts)
      this.host.subscriptions?.onChange(this, change)
      actor.state?.commit()
      if (this.record.stateVersion === 0) actor.state = undefined
    }
    actor.usedRows?.commit(batch.write)
    for (const { row, value, ttlMs } of this.#blindWrites) batch.write(row, value, ttlMs)
    batch.sideEffects.push(...this.#sideEffects)
    batch.needsSpace ||= this.needsSpace
  }

  discard(): void {
    this.rollBackTo({ record: this.#before, rowChanges: 0, blindWrites: 0, sideEffects: 0 })
  }

  /** Runs one independent read. It neither uses nor replaces the `Rerun` of the work item's own handler. */
  #missesOf(read: () => void): Misses | undefined {
    const { work } = this
    const { rerun } = work
    const savepoint = this.savepoint()
    work.rerun = undefined
    const misses = catchMisses(work.actor, read)
    if (misses !== undefined) this.rollBackTo(savepoint)
    work.rerun = rerun
    return misses
  }
}

/** Runs code, and returns the rows that it has missed, if any. */
export function catchMisses(actor: TransactedActor, run: () => void): Misses | undefined {
  try {
    run()
  } catch (error) {
    if (error !== ROWS_MISSING) throw error
  }
  return actor.usedRows?.takeMisses()
}

function throwIfMissed({ usedRows }: TransactedActor): void {
  if (usedRows?.hasMissed) throw ROWS_MISSING
}

/** The rows of one actor, other than its record. */
export interface ActorRows extends TaskRows {
  /** Visits up to `scan.limit` rows in order. */
  scan(scan: RowScan, visit: (key: KeyText, value: Bytes) => void): void
}

/** Here a row that is not loaded reads as absent. Only `readTogether` hands these out, and it discards any result that rests on a miss. */
class SpeculativeRows implements ActorRows {
  readonly actor: KeyText
  protected readonly loaded: TransactedActor

  constructor(loaded: TransactedActor) {
    this.actor = loaded.row
    this.loaded = loaded
  }

  get(key: KeyText): Bytes | undefined {
    return this.loaded.rows.get(key)
  }

  set(key: KeyText, value: Bytes | undefined): void {
    this.loaded.rows.set(key, value)
  }

  scan(scan: RowScan, visit: (key: KeyText, value: Bytes) => void): void {
    this.loaded.rows.scan(scan, visit)
  }
}

/** Here the read of a row that is not loaded throws `ROWS_MISSING`. */
class TransactionRows extends SpeculativeRows {
  override get(key: KeyText): Bytes | undefined {
    const value = super.get(key)
    throwIfMissed(this.loaded)
    return value
  }

  override scan(scan: RowScan, visit: (key: KeyText, value: Bytes) => void): void {
    super.scan(scan, visit)
    throwIfMissed(this.loaded)
  }

  /**
   * Returns the first rows of a range, as many as are loaded. Only an empty result means that the range has ended. A
   * cleanup uses this, because `scan.limit` large rows might not fit in memory together.
   */
  firstPage(scan: RowScan): { readonly key: KeyText; readonly value: Bytes }[] {
    const page: { key: KeyText; value: Bytes }[] = []
    super.scan(scan, (key, value) => page.push({ key, value }))
    if (page.length === 0) throwIfMissed(this.loaded)
    this.loaded.rows.takeMisses()
    return page
  }
}
