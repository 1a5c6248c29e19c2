/** What rows mean: which of two stays, which are seen, which may go. */

import { compareBytes } from '../../../base/bytes.ts'
import { compareStamps } from './stamp.ts'
import type { EventualRow } from './types.ts'

/**
 * The last writer wins. Stamps are the same only where a writer is there twice: then the bytes decide, so that all
 * replicas still come to the same row.
 */
export function laterRow(a: EventualRow, b: EventualRow): EventualRow {
  const order =
    compareStamps(a.stamp, b.stamp) ||
    Number(a.kind === 'tombstone') - Number(b.kind === 'tombstone') ||
    a.expiryMs - b.expiryMs ||
    compareBytes(a.value, b.value)
  return order >= 0 ? a : b
}

export const isShown = ({ kind, expiryMs }: RowLife, nowMs: number): boolean =>
  kind === 'put' && (expiryMs === 0 || expiryMs > nowMs)

type RowLife = Pick<EventualRow, 'kind' | 'expiryMs' | 'stamp'>

/** When a row began, or will begin, to be dead; undefined: never. */
export function deadSince({ kind, expiryMs, stamp }: RowLife): number | undefined {
  if (kind === 'tombstone') return stamp.ms
  return expiryMs === 0 ? undefined : Math.max(stamp.ms, expiryMs)
}

/** Dead for so long that every replica has it or something newer. */
export function isBuried(row: RowLife, horizonMs: number): boolean {
  const since = deadSince(row)
  return since !== undefined && since < horizonMs
}
