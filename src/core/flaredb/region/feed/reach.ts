import type { Range } from '../descriptor.ts'
import { MAX_LOCKS_PER_REPLY } from '../limits.ts'
import { type LockTable, lockInfo } from '../lock-table.ts'
import type { LockRow } from '../rows.ts'
import { type Lock, type Timestamp, timestamp } from '../types.ts'

export interface ResolvedTs {
  readonly resolved: Timestamp
  /** Some of the locks that keep it below the limit. */
  readonly locks: readonly Lock[]
}

/**
 * Computes the resolved ts: at most `limit`, and below the lowest possible commit of any lock. The
 * oracle has already issued `limit`, so future locks commit above it, as do the transactions in
 * `bypassTxns`.
 */
export function computeResolvedTs(
  locks: LockTable,
  range: Range,
  limit: Timestamp,
  bypassTxns: readonly Timestamp[] = [],
): ResolvedTs {
  if (locks.size === 0) return { resolved: limit, locks: [] }
  const bypassed = new Set(bypassTxns)
  const found: Lock[] = []
  let resolved = limit
  locks.walk(range, (lock: LockRow) => {
    if (lock.minCommitTs > limit || bypassed.has(lock.startTs)) return true
    if (lock.minCommitTs <= resolved) resolved = timestamp(lock.minCommitTs - 1n)
    if (found.length < MAX_LOCKS_PER_REPLY) found.push(lockInfo(lock))
    return true
  })
  return { resolved, locks: found }
}
