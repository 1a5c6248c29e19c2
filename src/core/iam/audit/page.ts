/** Selects one page of query results from consecutive records of an audit chain. */

import { type AuditFilter, recordsThat } from './filter.ts'
import type { AuditRecord } from './record.ts'

/** How far the timestamps of a chain may be out of order, through batching and clock corrections. */
const MAX_DISORDER_MS = 3_600_000

export interface AuditQuery {
  readonly filter: AuditFilter
  readonly order: 'oldest' | 'newest'
  /** The first sequence number to examine. Default: the oldest or newest record. */
  readonly from: number | undefined
  readonly limit: number
}

/** A page may be short or empty although more records match. */
export interface AuditPage {
  readonly records: readonly (readonly [seq: number, record: AuditRecord])[]
  /** Sequence numbers of unreadable records. */
  readonly damaged: readonly number[]
  /** The next query's `from`; undefined if the search is complete. */
  readonly next: number | undefined
}

export interface ChainEntry {
  readonly seq: number
  /** Undefined if the record is unreadable. */
  readonly record: AuditRecord | undefined
}

/** `entries` are in the query's order. `more` is true if the chain continues after them. */
export function selectPage(
  query: AuditQuery,
  entries: readonly ChainEntry[],
  more: boolean,
): AuditPage {
  const matches = recordsThat(query.filter)
  const records: [number, AuditRecord][] = []
  const damaged: number[] = []
  const step = query.order === 'newest' ? -1 : 1
  for (const { seq, record } of entries) {
    if (record === undefined) damaged.push(seq)
    else if (matches(record)) records.push([seq, record])
    if (records.length === query.limit) return { records, damaged, next: seq + step || undefined }
  }
  // A few wrong timestamps must not hide later records, so only a full page can end the search.
  const isComplete = entries.every(({ record }) => record && isPastTimeRange(query, record))
  const last = entries.at(-1)
  return {
    records,
    damaged,
    next: more && !isComplete && last !== undefined ? last.seq + step : undefined,
  }
}

function isPastTimeRange({ filter, order }: AuditQuery, { atMs }: AuditRecord): boolean {
  const { fromMs = 0, toMs = Infinity } = filter
  return order === 'newest' ? atMs < fromMs - MAX_DISORDER_MS : atMs > toMs + MAX_DISORDER_MS
}
