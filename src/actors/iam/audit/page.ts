/** What of the records that were read answers a question for them. */

import { type AuditFilter, recordsThat } from '../../../core/audit/filter.ts'
import type { AuditRecord } from '../../../core/audit/record.ts'
import type { AuditPage, AuditRead } from '../../../wire/messages/audit.ts'

/** Records are noted in their order but for a little; clocks are set back seldom, and by less. */
const DISORDER_MS = 3_600_000

export interface Entry {
  readonly seq: number
  /** Undefined: it cannot be read any more. */
  readonly record: AuditRecord | undefined
}

/** `entries` stand in the order that was asked for; `more`: the chain goes on behind them. */
export function pageOf(
  { filter, order, limit }: AuditRead,
  entries: readonly Entry[],
  more: boolean,
): AuditPage {
  const fits = recordsThat(filter)
  const records: [number, AuditRecord][] = []
  const damaged: number[] = []
  const step = order === 'newest' ? -1 : 1
  const page = { kind: 'audit.page', records, damaged } as const
  for (const { seq, record } of entries) {
    if (record === undefined) damaged.push(seq)
    else if (fits(record)) records.push([seq, record])
    if (records.length === limit) return { ...page, next: seq + step || undefined }
  }
  // A few records with a wrong date must not hide those behind them: it takes a whole page to end the search.
  const isOver = entries.every(({ record }) => record && isBeyond(filter, order, record))
  const last = entries.at(-1)
  return { ...page, next: more && !isOver && last !== undefined ? last.seq + step : undefined }
}

/** Nothing further on can lie within the time that was asked for. */
function isBeyond(
  { fromMs = 0, toMs = Infinity }: AuditFilter,
  order: AuditRead['order'],
  { atMs }: AuditRecord,
): boolean {
  return order === 'newest' ? atMs < fromMs - DISORDER_MS : atMs > toMs + DISORDER_MS
}
