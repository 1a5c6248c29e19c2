/**
 * Change data capture (CDC) for one region: computes the resolved ts and reads pages of changes,
 * from the change buffer if it reaches back far enough and otherwise from disk.
 */

import { intersect, keyAfter, type Range } from '../descriptor.ts'
import { MAX_FEED_BYTES } from '../limits.ts'
import type { LockTable } from '../lock-table.ts'
import type { PageReader, PageRequest } from '../read/page-reader.ts'
import type { ReadStart } from '../read/readers.ts'
import { MvccScan } from '../read/visible-scan.ts'
import type { VersionRow } from '../rows.ts'
import { physicalMs } from '../timestamps.ts'
import {
  type FoundRow,
  type QueryResult,
  type RegionDescriptor,
  type Timestamp,
  timestamp,
} from '../types.ts'
import { ChangeScan } from './history.ts'
import { changeOf, countFitting, type CollectedChanges, type BlockingLocks, buildPage } from './page.ts'
import { computeResolvedTs } from './reach.ts'
import type { ChangeBuffer } from './ring.ts'
import type { ChangesRequest } from './types.ts'

export interface FeedContext {
  readonly descriptor: RegionDescriptor
  readonly locks: LockTable
  readonly buffer: ChangeBuffer | undefined
}

/** Concurrent lookups of previous values. */
const MAX_CONCURRENT_LOOKUPS = 32
/** The read id of the disk scan. Lookups use the index of their change. */
const SCAN_READ_ID = -1

/**
 * Starts a read of changes up to `ts`. Only existing locks and pending log entries may still commit
 * at or below it. The caller must apply those entries before it first checks `done`.
 */
export function beginChanges(request: ChangesRequest, at: Timestamp, context: FeedContext): ReadStart {
  const range = intersect(request, context.descriptor)
  const { since, cursor } = request
  const resolution = range && !cursor ? computeResolvedTs(context.locks, range, at, request.bypassTxns) : undefined
  const until = cursor?.until ?? resolution?.resolved ?? at
  const blockingLocks = resolution?.locks ?? []
  if (range === undefined || until <= since) {
    const answer = { changes: [], resolved: until, cursor: undefined, locks: blockingLocks }
    return { type: 'answer', answer: { op: 'changes', ...answer } }
  }
  const readRecent = () => readBuffer(request, range, until, context)
  const diskScan = new ChangeScan(range, since, until, cursor)
  return { type: 'reader', reader: new ChangesReader(request, readRecent, diskScan, blockingLocks) }
}

/**
 * Returns undefined if the buffer cannot serve the request. A cursor matches the buffer's order
 * only within a single commit.
 */
function readBuffer(
  { since, cursor }: ChangesRequest,
  range: Range,
  until: Timestamp,
  { buffer, descriptor }: FeedContext,
): CollectedChanges | undefined {
  if (buffer === undefined || buffer.version !== descriptor.epoch.version) return undefined
  if (since < buffer.floor || (cursor !== undefined && until - since > 1n)) return undefined
  const rows = buffer.within({ from: range.from, to: cursor?.key ?? range.to }, since, until)
  return { rows, since, until, order: 'commits', end: undefined }
}

class ChangesReader implements PageReader {
  readonly #wish: ChangesRequest
  readonly #recent: () => CollectedChanges | undefined
  readonly #history: ChangeScan
  readonly #obstacles: BlockingLocks
  #source: 'nothing' | 'ring' | 'history' = 'nothing'
  #gathered: CollectedChanges | undefined
  /** How many collected rows fit in the page, not counting previous values. */
  #fittingCount = 0
  readonly #lookups = new Map<number, MvccScan>()
  readonly #previous: (FoundRow | undefined)[] = []
  readonly #pendingReads: number[] = []
  #started = 0
  #bytes = 0
  #readInFlight = false

  constructor(
    request: ChangesRequest,
    readRecent: () => CollectedChanges | undefined,
    diskScan: ChangeScan,
    blockingLocks: BlockingLocks,
  ) {
    this.#wish = request
    this.#recent = readRecent
    this.#history = diskScan
    this.#obstacles = blockingLocks
  }

  get done(): boolean {
    if (this.#source === 'nothing') this.#chooseSource()
    if (this.#gathered === undefined) return false
    return !this.#wish.previous || (this.#lookups.size === 0 && !this.#hasMoreLookups())
  }

  nextReads(): readonly PageRequest[] {
    if (this.#gathered === undefined) return this.#nextScanRead()
    while (this.#hasMoreLookups() && this.#lookups.size < MAX_CONCURRENT_LOOKUPS) this.#startLookup()
    return this.#pendingReads.splice(0).map((read) => ({
      readId: read,
      span: (this.#lookups.get(read) as MvccScan).span(),
    }))
  }

  onRead(read: number, rows: readonly VersionRow[], more: boolean): void {
    if (read === SCAN_READ_ID) this.#onScanPage(rows, more)
    else this.#onLookupPage(read, rows, more)
  }

  result(): QueryResult {
    const collected = this.#gathered as CollectedChanges
    const { keysOnly, previous } = this.#wish
    const count = previous ? this.#started : this.#fittingCount
    const changes = collected.rows
      .slice(0, count)
      .map((row, at) => changeOf(row, keysOnly, this.#previous[at]))
    return { op: 'changes', ...buildPage(collected, changes, this.#obstacles) }
  }

  #chooseSource(): void {
    const readRecent = this.#recent()
    this.#source = readRecent === undefined ? 'history' : 'ring'
    if (readRecent !== undefined) this.#setCollected(readRecent)
  }

  #nextScanRead(): readonly PageRequest[] {
    if (this.#readInFlight) return []
    this.#readInFlight = true
    return [{ readId: SCAN_READ_ID, span: this.#history.span() }]
  }

  #onScanPage(rows: readonly VersionRow[], more: boolean): void {
    const diskScan = this.#history
    this.#readInFlight = false
    diskScan.add(rows, more)
    if (diskScan.done) this.#setCollected({ ...diskScan.result, order: 'backwards' })
  }

  #setCollected(collected: CollectedChanges): void {
    this.#gathered = collected
    this.#fittingCount = countFitting(collected.rows, this.#wish.keysOnly)
  }

  #hasMoreLookups(): boolean {
    const { previous } = this.#wish
    return previous && this.#started < this.#fittingCount && this.#bytes < MAX_FEED_BYTES
  }

  /** Looks up the value that a read just before the change would have returned. */
  #startLookup(): void {
    const row = this.#gathered?.rows[this.#started] as VersionRow
    const { keysOnly } = this.#wish
    const scan = new MvccScan({
      from: row.key,
      to: keyAfter(row.key),
      at: timestamp(row.commitTs - 1n),
      nowMs: physicalMs(row.commitTs),
      reverse: false,
      keysOnly,
      limit: 1,
    })
    this.#lookups.set(this.#started, scan)
    this.#pendingReads.push(this.#started)
    this.#bytes += row.key.length + row.value.length
    this.#started += 1
  }

  #onLookupPage(read: number, rows: readonly VersionRow[], more: boolean): void {
    const scan = this.#lookups.get(read)
    if (scan === undefined) return
    scan.add(rows, more)
    if (!scan.done) {
      this.#pendingReads.push(read)
      return
    }
    this.#lookups.delete(read)
    const [row] = scan.take()
    this.#previous[read] = row
    this.#bytes += row?.value.length ?? 0
  }
}
