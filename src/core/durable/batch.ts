/**
 * The changes of one commit, on top of the cache. It also maintains the wake-up index: an actor with
 * timers, messages or an eviction has an entry there that is due no later than they are. An entry may be
 * early or unnecessary, so most commits leave it alone.
 */

import { must } from '../../base/assert.ts'
import { type Bytes, EMPTY, type KeyText } from '../../base/bytes.ts'
import type { RowCache, RowValue } from './cache.ts'
import { wakeRow } from './keys.ts'
import { hasOverflow } from './outbox.ts'
import { type ActorRecord, actorRecord, numberRecord, recordBytes } from './record.ts'

/** With one more record and overflow row of the maximum size, a commit stays below FlareDB's limit for a write. */
const BATCH_BYTES = 384 * 1024
const ROW_BYTES = 48
const MAX_RETRY_FACTOR = 10

/** Values by key. Undefined deletes the row. */
export type RowWrites = Map<KeyText, Bytes | undefined>

export class Batch {
  /** The new records and cursors. */
  readonly changed = new Map<KeyText, RowValue>()
  /** The lowest key that `finish` has added to the index. */
  firstWakeRow: KeyText | undefined
  readonly #cache: RowCache
  readonly #start: KeyText
  readonly #writes: RowWrites = new Map()
  readonly #recordBytes = new Map<KeyText, number>()
  /** The actors whose index entry is used up, and whether they have timers that could not run. */
  readonly #woken = new Map<KeyText, boolean>()
  #bytes = 0

  /** `start` is the start key of the region. */
  constructor(cache: RowCache, start: KeyText) {
    this.#cache = cache
    this.#start = start
  }

  /** Whether the batch can take a change of this actor, however large. */
  hasSpaceFor(actor: KeyText | undefined): boolean {
    const own = actor === undefined ? 0 : (this.#recordBytes.get(actor) ?? 0)
    return this.#bytes - own < BATCH_BYTES
  }

  /** Whether the row is loaded. */
  has(row: KeyText): boolean {
    return this.changed.has(row) || this.#cache.get(row) !== undefined
  }

  record(actor: KeyText): ActorRecord {
    return this.#get(actor) as ActorRecord
  }

  cursor(row: KeyText): number {
    return this.#get(row) as number
  }

  setRecord(actor: KeyText, record: ActorRecord): void {
    if (record === this.#get(actor)) return
    // The record's own row, and an old and a new index entry.
    const bytes = recordBytes(record) + 3 * (ROW_BYTES + actor.length) + 2 * this.#start.length
    this.#bytes += bytes - (this.#recordBytes.get(actor) ?? 0)
    this.#recordBytes.set(actor, bytes)
    this.changed.set(actor, record)
  }

  setCursor(row: KeyText, sequence: number): void {
    if (sequence === this.#get(row)) return
    this.#bytes += ROW_BYTES + row.length
    this.changed.set(row, sequence)
  }

  /** Writes a row that is not cached. The index entries that `finish` derives take precedence. */
  write(row: KeyText, value: Bytes | undefined): void {
    this.#bytes += ROW_BYTES + row.length + (value?.length ?? 0)
    this.#writes.set(row, value)
  }

  /** Uses up an actor's index entry. `isStalled`: none of its due timers could run. */
  wake(actor: KeyText, dueMs: number, isStalled: boolean): void {
    this.write(wakeRow(this.#start, dueMs, actor), undefined)
    const record = this.record(actor)
    // A rebuild of the index can restore an entry that the actor has just replaced.
    if (record.wakeMs !== dueMs) return
    this.#woken.set(actor, isStalled)
    this.setRecord(actor, { ...record, wakeMs: undefined })
  }

  /** Returns the rows to write. */
  finish(nowMs: number, retryMs: number): RowWrites {
    for (const [row, value] of this.changed) {
      if (typeof value === 'number') {
        this.#writes.set(row, numberRecord.encode(value))
        continue
      }
      const wakeMs = nextWakeMs(value, nowMs, retryMs, this.#woken.get(row) === true)
      const isIndexed = wakeMs >= (value.wakeMs ?? Number.POSITIVE_INFINITY)
      this.#writes.set(row, actorRecord.encode(isIndexed ? value : this.#index(row, value, wakeMs)))
    }
    return this.#writes
  }

  #index(actor: KeyText, old: ActorRecord, wakeMs: number): ActorRecord {
    if (old.wakeMs !== undefined) {
      this.#writes.set(wakeRow(this.#start, old.wakeMs, actor), undefined)
    }
    const row = wakeRow(this.#start, wakeMs, actor)
    this.#writes.set(row, EMPTY)
    if (this.firstWakeRow === undefined || row < this.firstWakeRow) this.firstWakeRow = row
    const record = { ...old, wakeMs }
    this.changed.set(actor, record)
    return record
  }

  #get(row: KeyText): RowValue {
    return this.changed.get(row) ?? must(this.#cache.get(row), "a job's rows are loaded")
  }
}

/** Infinite if the actor has nothing to do. Retries slow down as the work that waits gets older. */
function nextWakeMs(
  record: ActorRecord,
  nowMs: number,
  retryMs: number,
  isStalled: boolean,
): number {
  const retryAt = (sinceMs: number): number =>
    nowMs +
    Math.min(MAX_RETRY_FACTOR * retryMs, Math.max(retryMs, Math.floor((nowMs - sinceMs) / 4)))
  const sentMs = record.outbox.at(-1)?.sentMs ?? (hasOverflow(record) ? nowMs : undefined)
  let wakeMs = sentMs === undefined ? Number.POSITIVE_INFINITY : retryAt(sentMs)
  for (const { dueMs } of record.timers) {
    wakeMs = Math.min(wakeMs, isStalled && dueMs <= nowMs ? retryAt(dueMs) : dueMs)
  }
  return Math.min(wakeMs, record.evictMs ?? wakeMs)
}
