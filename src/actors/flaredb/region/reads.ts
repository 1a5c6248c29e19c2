/**
 * The read path of a region's leader.
 *
 * A read first waits for ReadIndex, unless the leader holds its lease. Then, in one step, it checks
 * locks and gets its timestamp from the evaluator, so that no later command can commit at or below it. It
 * waits for commands that are in the log already, and finally scans in the background. The region epoch
 * is checked at each stage.
 */

import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { ChurnMap } from '../../../base/churn-map.ts'
import { beginChanges } from '../../../core/flaredb/region/read/changes.ts'
import {
  beginRead,
  type DataQuery,
  type PageReader,
  type PageRequest,
  type ReadStart,
  recheckLocks,
  scanLocks,
} from '../../../core/flaredb/region/read/readers.ts'
import type { VersionRow } from '../../../core/flaredb/region/rows.ts'
import { MAX_TS, NO_TS, physicalMs } from '../../../core/flaredb/region/timestamps.ts'
import type {
  QueryResult,
  RegionEpoch,
  RegionError,
  RegionQuery,
  Timestamp,
} from '../../../core/flaredb/region/types.ts'
import type { Caller } from '../../../runtime/index.ts'
import type { PendingRead } from '../../raft-peer/read-index.ts'
import { readVersionRow } from '../rows/region.ts'
import type { Commands } from './commands.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'

export type ReadCaller = Pick<Caller<QueryResult, RegionError>, 'replyNow' | 'rejectNow'>

type VersionQuery = DataQuery | Extract<RegionQuery, { op: 'changes' }>

type Serving = Pick<Leadership, 'evaluator' | 'oracleMs' | 'checkServing'>

interface Request {
  readonly query: RegionQuery
  readonly epoch: RegionEpoch
  readonly caller: ReadCaller
  readonly deadlineMs: number
}

/** A read that has its timestamp and is not blocked by a lock. */
interface Scan {
  readonly request: Request
  readonly query: VersionQuery
  readonly readTs: Timestamp
  readonly reader: PageReader
}

const PAGE_BYTES = 512 * 1024
const BUSY_RETRY_MS = 50

export class Reads {
  readonly #replica: Replica
  readonly #leadership: Serving
  readonly #commands: Pick<Commands, 'evaluate'>
  readonly #scans = new ChurnMap<Scan, true>()

  constructor(replica: Replica, leadership: Serving, commands: Pick<Commands, 'evaluate'>) {
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
  }

  /** Returns why this peer cannot serve a read under `epoch`. */
  check(epoch: RegionEpoch): RegionError | undefined {
    return (
      this.#replica.checkMode('strong', 'read') ??
      this.#leadership.checkServing() ??
      this.#replica.checkEpoch(epoch, 'data')
    )
  }

  /** A read that is not `linearizable` skips ReadIndex, so a deposed leader may serve it. */
  onRead(
    { query, epoch }: Pick<Request, 'query' | 'epoch'>,
    caller: ReadCaller,
    linearizable = true,
  ): void {
    const { context, raftPeer, load, options } = this.#replica
    const error = this.check(epoch)
    if (error !== undefined) {
      caller.rejectNow(error)
      return
    }
    if (raftPeer.pendingReads + this.#scans.size >= options.limits.maxWaiting) {
      caller.rejectNow({ reason: 'busy', retryMs: BUSY_RETRY_MS })
      return
    }
    // A get may be a batch of several clients' requests.
    const keys = query.op === 'get' ? query.keys : [query.from]
    load.reads += keys.length
    for (const key of keys) load.sampleKey(key)
    const deadlineMs = context.nowMs + options.limits.requestTimeoutMs
    const request = { query, epoch, caller, deadlineMs }
    if (linearizable) raftPeer.leaseRead(this.#toPendingRead(request, () => this.#begin(request)))
    else this.#begin(request)
  }

  /** Fails the waiting reads. Those that are scanning may finish unless the rows are replaced. */
  abort(): void {
    this.#replica.raftPeer.abortReads()
    if (this.#replica.intact) return
    for (const { request } of this.#scans.keys()) this.#fail(request)
    this.#scans.clear()
  }

  #toPendingRead(request: Request, onReady: () => void): PendingRead {
    return {
      deadlineMs: request.deadlineMs,
      canRetry: () => this.#leadership.checkServing() === undefined,
      onReady,
      onFailure: () => this.#fail(request),
    }
  }

  #begin(request: Request): void {
    const { evaluator } = this.#leadership
    if (evaluator === undefined) {
      this.#fail(request)
      return
    }
    if (!this.#verifyEpoch(request)) return
    const { state, descriptor, raftPeer, raft } = this.#replica
    const { query, caller } = request
    if (query.op === 'locks') {
      caller.replyNow(scanLocks(state.locks, query, descriptor))
      return
    }
    // The commands that this read may have to wait for must be in the log.
    this.#commands.evaluate()
    const { readTs, wait } = evaluator.beginRead(query)
    const opened = this.#openReader(query, readTs)
    if (opened.type === 'result') {
      const { result } = opened
      if (query.op === 'scan' && result.op === 'locked' && result.locks.length > 1)
        this.#replica.context.mark('region.scan-met-locks')
      caller.replyNow(result)
      return
    }
    const scan = { request, query, readTs, reader: opened.reader }
    if (wait)
      raftPeer.awaitApplied(
        raft.core.log.lastIndex,
        this.#toPendingRead(request, () => this.#recheckLocks(scan)),
      )
    else this.#startScan(scan)
  }

  #openReader(query: VersionQuery, readTs: Timestamp): ReadStart {
    const { state, descriptor, changeBuffer } = this.#replica
    const { locks, safePoint } = state
    const oldest = query.op === 'changes' ? query.since : query.readTs
    if (oldest !== undefined && oldest < safePoint) {
      return { type: 'result', result: { op: 'too-old', safePoint } }
    }
    const maxRows = this.#replica.flare.region.pageRows
    if (query.op === 'changes')
      return beginChanges(query, readTs, { descriptor, locks, buffer: changeBuffer, maxRows })
    const nowMs = query.readTs === undefined ? this.#leadership.oracleMs : physicalMs(readTs)
    const page = query.op === 'scan' ? { ...query, limit: Math.min(query.limit, maxRows) } : query
    return beginRead(page, descriptor, locks, { readTs, nowMs })
  }

  /** The entries that the read waited for may have added locks. */
  #recheckLocks(scan: Scan): void {
    const { request, query, readTs } = scan
    const { state, descriptor } = this.#replica
    const locks = query.op === 'changes' ? [] : recheckLocks(state.locks, query, readTs, descriptor)
    if (locks.length > 0) request.caller.replyNow({ op: 'locked', locks })
    else this.#startScan(scan)
  }

  #startScan(scan: Scan): void {
    if (!this.#verifyEpoch(scan.request)) return
    this.#scans.set(scan, true)
    this.#continueScan(scan)
  }

  #continueScan(scan: Scan): void {
    const { reader } = scan
    while (!reader.done) {
      const pages = reader.nextReads()
      if (pages.length === 0) return
      for (const page of pages) {
        const key = keyToLookUp(scan.query, page)
        const rows = key && this.#pointRead(key, scan.readTs)
        if (rows === undefined) this.#readPage(scan, page, key)
        else reader.onRead(page.readId, rows, false)
      }
    }
    this.#scans.delete(scan)
    if (this.#verifyEpoch(scan.request)) this.#finish(scan)
  }

  /** If the evaluator has cached the key's visible version, reads that row without an iterator. */
  #pointRead(key: Bytes, readTs: Timestamp): readonly VersionRow[] | undefined {
    const cached = this.#leadership.evaluator?.cachedVersion(key, readTs)
    if (cached?.version === NO_TS) return []
    const rowKey = cached && this.#replica.data.version(key, cached.version)
    const value = rowKey && this.#replica.context.read(rowKey)
    return rowKey && value && [readVersionRow([rowKey, value])]
  }

  /** With `key`, the page has its newest versions, which the evaluator may cache. */
  #readPage(scan: Scan, { readId, span }: PageRequest, key: Bytes | undefined): void {
    const { context, data } = this.#replica
    const limit = { rows: span.rows, bytes: PAGE_BYTES }
    const fill = key && this.#leadership.evaluator?.beginFill(key)
    context.scan(data.versionSpan(span), limit, ({ rows, more }) => {
      if (!this.#scans.has(scan)) return
      const versions = rows.map(readVersionRow)
      fill?.(versions, more)
      scan.reader.onRead(readId, versions, more)
      this.#continueScan(scan)
    })
  }

  /** GC may have deleted versions that the read needed while it was scanning. */
  #finish({ request, query, readTs, reader }: Scan): void {
    const { safePoint } = this.#replica.state
    const oldest = query.op === 'changes' ? query.since : readTs
    if (oldest >= safePoint) request.caller.replyNow(reader.result())
    else if (query.op !== 'changes' && query.readTs === undefined) this.#fail(request)
    else request.caller.replyNow({ op: 'too-old', safePoint })
  }

  /** Rejects the request and returns false if its epoch is no longer current. */
  #verifyEpoch({ epoch, caller }: Request): boolean {
    const error = this.#replica.checkEpoch(epoch, 'data')
    if (error !== undefined) caller.rejectNow(error)
    return error === undefined
  }

  #fail({ caller }: Request): void {
    caller.rejectNow(this.#leadership.checkServing() ?? { reason: 'not-ready' })
  }
}

/** The key of a get, if the page is its first. A later page may begin at the next possible key. */
function keyToLookUp(query: VersionQuery, { readId, span }: PageRequest): Bytes | undefined {
  const key = query.op === 'get' ? query.keys[readId] : undefined
  return key && span.from.commitTs === MAX_TS && equalBytes(span.from.key, key) ? key : undefined
}
