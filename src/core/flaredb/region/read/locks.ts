import { type Bytes, compareBytes } from '../../../../base/bytes.ts'
import { keyText } from '../../../chainfire/mvcc/key-text.ts'
import { intersect, keyAfter, type Range } from '../descriptor.ts'
import { MAX_LOCKS_PER_REPLY } from '../limits.ts'
import { type LockTable, lockInfo } from '../lock-table.ts'
import type { LockRow } from '../rows.ts'
import type { Lock, QueryResult, RegionQuery, Timestamp } from '../types.ts'

type LocksQuery = Extract<RegionQuery, { op: 'locks' }>
export type DataQuery = Exclude<RegionQuery, { op: 'locks' } | { op: 'changes' }>
export type RangeQuery = Exclude<DataQuery, { op: 'get' }>

/** The part of a range that can be read without meeting a blocking lock. */
export interface ReadableRange {
  /** Undefined if the first key is blocked. */
  readonly readable: Range | undefined
  /** Where the caller's next page starts, or undefined if nothing blocks. */
  readonly next: Bytes | undefined
  /** The blocking locks, from `next` on. */
  readonly locks: readonly Lock[]
}

/**
 * Returns the locks that block a get: those that may commit at or below its timestamp, or all for a
 * read of the latest values. Check when the read takes its timestamp; later locks commit above it.
 */
export function locksOnKeys(locks: LockTable, query: Extract<DataQuery, { op: 'get' }>): Lock[] {
  if (locks.size === 0) return []
  const blocks = blockingPredicate(query)
  const found: Lock[] = []
  for (const key of query.keys) {
    const lock = locks.get(keyText(key))
    if (lock !== undefined && blocks(lock)) found.push(lockInfo(lock))
    if (found.length >= MAX_LOCKS_PER_REPLY) break
  }
  return found
}

/** Ends a page before the first blocking lock, so that distant locks do not delay the read. */
export function readableRange(locks: LockTable, query: RangeQuery, range: Range): ReadableRange {
  const found: Lock[] = []
  if (locks.size > 0) {
    const blocks = blockingPredicate(query)
    const reverse = isReverse(query)
    locks.walk(range, (lock) => {
      if (blocks(lock)) found.push(lockInfo(lock))
      if (reverse && found.length > MAX_LOCKS_PER_REPLY) found.shift()
      return reverse || found.length < MAX_LOCKS_PER_REPLY
    })
  }
  const nearest = isReverse(query) ? found.at(-1) : found[0]
  if (nearest === undefined) return { readable: range, next: undefined, locks: [] }
  const next = isReverse(query) ? keyAfter(nearest.key) : nearest.key
  const remaining = isReverse(query) ? { from: next, to: range.to } : { from: range.from, to: next }
  return { readable: isEmpty(remaining) ? undefined : remaining, next, locks: found }
}

/**
 * Checks locks again after a read has waited for pending entries, now at the read's actual
 * timestamp.
 */
export function recheckLocks(locks: LockTable, query: DataQuery, at: Timestamp, region: Range) {
  const pinned = { ...query, at }
  if (pinned.op === 'get') return locksOnKeys(locks, pinned)
  const range = intersect(pinned, region)
  return range === undefined ? [] : readableRange(locks, pinned, range).locks
}

export const isReverse = (query: RangeQuery): boolean => query.op === 'scan' && query.reverse

const isEmpty = ({ from, to }: Range): boolean => to.length > 0 && compareBytes(from, to) >= 0

/** ScanLock: lists the locks with a start timestamp at or below `query.before`, in key order. */
export function scanLocks(locks: LockTable, query: LocksQuery, range: Range): QueryResult {
  const limit = Math.min(Math.max(1, query.limit), MAX_LOCKS_PER_REPLY)
  const found: Lock[] = []
  const to = query.to.length === 0 ? range.to : query.to
  const complete = locks.walk({ from: query.from, to }, (lock) => {
    if (lock.startTs <= query.before) found.push(lockInfo(lock))
    return found.length < limit
  })
  const last = found.at(-1)
  return { op: 'locks', locks: found, next: complete || !last ? undefined : keyAfter(last.key) }
}

function blockingPredicate({ at, bypassTxns }: Pick<DataQuery, 'at' | 'bypassTxns'>): (lock: LockRow) => boolean {
  if (at === undefined) return () => true
  const pushed = new Set<Timestamp>(bypassTxns)
  return ({ startTs, minCommitTs }) => minCommitTs <= at && !pushed.has(startTs)
}
