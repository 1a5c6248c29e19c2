/**
 * Wakes the actors whose timers or tasks are due, or whose messages need another attempt. It reads the region's
 * wake-up index, which is sorted by time, and keeps only its position in memory.
 *
 * The index is stored at the region's start key. After a split or merge it is therefore rebuilt from the
 * actors' records; the header names the epoch version for which it is complete. The same scan rebuilds the presence index and the backlog, and completes the counts.
 * That takes seconds in a large region, so the entries that are there already are used meanwhile.
 */

import { EMPTY, type KeyText, keyBytes, keyText } from '../../../base/bytes.ts'
import { applyWakeUp } from '../../../core/durable/apply.ts'
import type { RowWrites } from '../../../core/durable/batch.ts'
import { addCounts, countsOf, decodeCounts } from '../../../core/durable/counts.ts'
import {
  afterType,
  dueOf,
  headerRow,
  parseRow,
  presenceRow,
  wakeRange,
  wakeRow,
} from '../../../core/durable/keys.ts'
import { actorRecord, numberRecord } from '../../../core/durable/record.ts'
import { backlogEntries, encodeBacklog } from '../../../core/durable/tasks.ts'
import { isAttended } from '../../../core/durable/waits.ts'
import type { ResultRow } from '../../../core/flaredb/region/types.ts'
import type { Context, Timer } from '../../../runtime/index.ts'
import type { ActiveActor, WorkItem } from './active-actor.ts'
import type { HostEnvironment } from './environment.ts'
import type { RegionClient, ScanPage } from './region-client.ts'
import { type AddWork, lower, scanPages } from './scan.ts'

/** Cluster time can jump, so a long wait is checked at this interval. */
const MAX_SLEEP_MS = 5000
const RETRY_MS = 200
const MIN_PAGE_ROWS = 4
/** The keys that one step of a rebuild writes. */
const REBUILD_BYTES = 128 * 1024

export interface WakeIndexOptions {
  readonly context: Context
  readonly region: RegionClient
  readonly environment: HostEnvironment
  /** The header's value, or 0 if there is no header. */
  readonly indexedVersion: number
  submit(item: WorkItem): void
  /** All three are complete. */
  onIndexed(): void
}

export class WakeIndex {
  indexedVersion: number
  readonly #options: WakeIndexOptions
  readonly #timer: Timer
  #isSleeping = false
  /** No entry below this key is left to handle. Undefined if none is left at all. */
  #position: KeyText | undefined
  /** Where the page that is being handled begins. */
  #polled: KeyText | undefined
  #pageRows = MIN_PAGE_ROWS

  constructor(options: WakeIndexOptions) {
    this.#options = options
    this.indexedVersion = options.indexedVersion
    this.#position = wakeRange(options.region.from).from
    this.#timer = options.context.createTimer(() => this.#sleep())
  }

  /** No entry below it is left, or undefined if none is. */
  get first(): KeyText | undefined {
    return lower(this.#polled, this.#position)
  }

  /** Commits first, so that no write of an earlier host can add an entry after the scan has passed. */
  start(): void {
    this.#write(this.#header(this.indexedVersion), () => {
      if (this.#isComplete) this.#options.onIndexed()
      else this.#rebuild()
      this.#sleep()
    })
  }

  /** Someone needs this actor, so it gets its entry without waiting for the rebuild. */
  onLoaded({ row, record }: Pick<ActiveActor, 'row' | 'record'>): void {
    if (this.#isComplete || record.wakeMs === undefined) return
    this.#options.submit({
      actor: row,
      bytes: 0,
      run(actor) {
        // The batch replaces an entry that is used up.
        if (actor.record.wakeMs !== undefined) actor.endWakeUp(actor.record.wakeMs, false)
      },
      done() {},
    })
  }

  /** Call it with the lowest entry that a commit has added. */
  onAdded(row: KeyText | undefined): void {
    if (row === undefined || (this.#position !== undefined && this.#position <= row)) return
    this.#position = row
    if (this.#isSleeping) this.#sleep()
  }

  get #isComplete(): boolean {
    return this.indexedVersion === this.#options.region.descriptor.epoch.version
  }

  #sleep(): void {
    const { context, region } = this.#options
    const from = this.#position
    this.#isSleeping = true
    if (from === undefined) return
    const waitMs = dueOf(region.from, from) - context.wallMs
    if (waitMs > 0) this.#timer.start(Math.min(waitMs, MAX_SLEEP_MS))
    else this.#poll(from)
  }

  #poll(from: KeyText): void {
    const { region } = this.#options
    this.#timer.cancel()
    this.#isSleeping = false
    this.#position = undefined
    this.#polled = from
    const end = (isComplete: boolean): void => {
      this.#polled = undefined
      if (!isComplete) this.onAdded(from)
      this.#timer.start(isComplete ? 0 : RETRY_MS)
    }
    const { to } = wakeRange(region.from)
    region.scan({ from, to, limit: this.#pageRows, reverse: false }, (result) => {
      if (result.ok) this.#wakeDue(result.value, end)
      else end(false)
    })
  }

  #wakeDue({ rows, next }: ScanPage, end: (isComplete: boolean) => void): void {
    const { environment, region, submit } = this.#options
    let [due, pending] = [0, 0]
    let isComplete = true
    const done: WorkItem['done'] = (error) => {
      isComplete &&= error === undefined
      if (--pending === 0) end(isComplete)
    }
    this.onAdded(next)
    for (const { key } of rows) {
      const entry = parseRow(key)
      if (entry.type !== 'wake' || entry.dueMs > environment.nowMs) {
        this.onAdded(keyText(key))
        break
      }
      const { actor, dueMs } = entry
      due++
      // A split has left it, and the rebuild deletes it.
      if (!region.contains(actor)) continue
      pending++
      submit({
        actor,
        bytes: 0,
        isBackground: true,
        loadsAhead: true,
        run: (loaded) => applyWakeUp(loaded, dueMs),
        done,
      })
    }
    this.#pageRows = Math.min(environment.limits.pageRows, MIN_PAGE_ROWS + 2 * due)
    if (pending === 0) end(true)
  }

  #rebuild(): void {
    const { context, region, environment } = this.#options
    context.mark('durable.index-rebuilt')
    scanPages(this.#options, {
      from: region.from,
      to: region.to,
      limit: environment.limits.pageRows,
      retryMs: RETRY_MS,
      visit: (page, addWork) => this.#repairPage(page, addWork),
      onEnd: () => this.#endRebuild(),
    })
  }

  #repairPage({ rows, next }: ScanPage, addWork: AddWork): KeyText | undefined {
    const writes: RowWrites = new Map()
    let bytes = 0
    for (const row of rows) {
      if (bytes >= REBUILD_BYTES) {
        next = keyText(row.key)
        break
      }
      bytes += this.#repair(row, writes, addWork)
    }
    this.#write(writes, addWork())
    return next && skipRows(next, this.#options.region.from)
  }

  /** Adds the entries for a record, or deletes what belongs to another range. Returns the keys' size. */
  #repair({ key, value }: ResultRow, writes: RowWrites, addWork: AddWork): number {
    const { region, submit } = this.#options
    const row = parseRow(key)
    if (row.type === 'record') {
      const record = actorRecord.decode(value)
      if (!record.isCounted && countsOf(row.actor, record).length > 0) {
        // The batch counts every record that it writes, so writing this one unchanged is enough.
        const run: WorkItem['run'] = (actor) => actor.transact((tx) => tx.update({}))
        submit({ actor: row.actor, bytes: 0, isBackground: true, run, done: addWork() })
      }
      const backlog = backlogEntries(region.from, row.actor, record)
      const entries = [...backlog.keys()]
      if (isAttended(record)) entries.push(presenceRow(region.from, row.actor))
      if (record.wakeMs !== undefined) entries.push(wakeRow(region.from, record.wakeMs, row.actor))
      for (const entry of entries) writes.set(entry, EMPTY)
      for (const [entry, count] of backlog) writes.set(entry, encodeBacklog(count))
      return entries.join('').length
    }
    if (!('start' in row)) return 0
    if (row.start === region.from && (!('actor' in row) || region.contains(row.actor))) return 0
    if (row.type === 'counts') {
      const run: WorkItem['run'] = ({ batch }) => {
        addCounts(batch.counts, decodeCounts(value).counts)
        batch.write(keyText(key), undefined)
      }
      submit({ bytes: 0, run, done: addWork() })
    } else writes.set(keyText(key), undefined)
    return key.length
  }

  #endRebuild(): void {
    const { region, onIndexed } = this.#options
    const { version } = region.descriptor.epoch
    const onWritten = (): void => {
      this.indexedVersion = version
      onIndexed()
      this.onAdded(wakeRange(region.from).from)
    }
    this.#write(this.#header(version), onWritten, version)
  }

  #header(version: number): RowWrites {
    return new Map([[headerRow(this.#options.region.from), numberRecord.encode(version)]])
  }

  /** Retries until the rows are committed. */
  #write(writes: RowWrites, next: () => void, countedVersion?: number): void {
    if (writes.size === 0) {
      next()
      return
    }
    this.#options.submit({
      bytes: 0,
      run({ batch }) {
        for (const [row, value] of writes) batch.write(row, value)
        batch.countedVersion ??= countedVersion
      },
      done: (error) => {
        if (error === undefined) next()
        else
          this.#options.context
            .createTimer(() => this.#write(writes, next, countedVersion))
            .start(RETRY_MS)
      },
    })
  }
}

/** An actor can have very many rows of one type, and so can the kinds' indexes of the region at `start`. */
export function skipRows(key: KeyText, start: KeyText): KeyText {
  const row = parseRow(keyBytes(key))
  if (row.type === 'entry' && row.start === start) return afterType(key)
  return row.type === 'record' || 'start' in row ? key : afterType(key)
}
