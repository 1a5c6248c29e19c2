/** The results of calls that have rows of their own: large ones, deferred ones, and those with an idempotency key. */

import type { KeyText } from '../../base/bytes.ts'
import { ttlMsOf } from './keys.ts'
import { keyRecord } from './record.ts'
import { resultBytes } from './sessions.ts'
import type { TaskRows } from './tasks.ts'
import type { ActorTransaction } from './transaction.ts'
import type { CallAnswer } from './types.ts'

/** What a session has instead of a large reply. It is not JSON. */
export const IN_ROW = { type: 'returned', reply: '$' } as const

export function readResult(rows: TaskRows, row: KeyText, nowMs: number) {
  const value = rows.get(row)
  const stored = value && keyRecord.decode(value)
  // The copy in memory may outlast the row.
  return stored && stored.atMs + ttlMsOf(row) > nowMs ? stored : undefined
}

/** Without a result, the row only tells that the call has run. */
export function writeResult(
  { rows, nowMs }: ActorTransaction,
  row: KeyText,
  checksum: string,
  result: CallAnswer | undefined,
): void {
  const stored = result ? { result, isDropped: undefined } : { result: IN_ROW, isDropped: true }
  rows.set(row, keyRecord.encode({ ...stored, checksum, atMs: nowMs }))
}

/** Charges an end user for storing a result for so long, or returns false if that exceeds her budget. A principal has no budget. */
export const mayStore = (
  { host }: ActorTransaction,
  user: string | undefined,
  result: CallAnswer,
  ttlMs: number,
): boolean => user === undefined || host.usage.store(user, resultBytes(result), ttlMs)
