/** How far a region can tell for certain: below all that its locks may still commit. */

import type { Range } from '../descriptor.ts'
import { LOCKS_TOLD_MAX } from '../limits.ts'
import { type LockTable, toldLock } from '../lock-table.ts'
import type { LockRow } from '../rows.ts'
import { type Lock, type Timestamp, timestamp } from '../types.ts'

export interface Reach {
  readonly resolved: Timestamp
  /** What keeps it below the limit: some of it. */
  readonly locks: readonly Lock[]
}

/**
 * At or below `limit`. Of a lock that comes later the transaction draws its commit later, and so above: the limit was
 * given by the oracle before. Locks of `passing` are known to commit above it.
 */
export function reachOf(
  locks: LockTable,
  range: Range,
  limit: Timestamp,
  passing: readonly Timestamp[] = [],
): Reach {
  if (locks.size === 0) return { resolved: limit, locks: [] }
  const passed = new Set(passing)
  const found: Lock[] = []
  let resolved = limit
  locks.walk(range, (lock: LockRow) => {
    if (lock.minCommit > limit || passed.has(lock.start)) return true
    if (lock.minCommit <= resolved) resolved = timestamp(lock.minCommit - 1n)
    if (found.length < LOCKS_TOLD_MAX) found.push(toldLock(lock))
    return true
  })
  return { resolved, locks: found }
}
