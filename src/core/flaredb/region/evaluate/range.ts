/**
 * Evaluates DeleteRange and GC. Both first scan their range without latches, and then write
 * tombstones for the visible keys or drop the obsolete versions.
 */

import { type Bytes, copyBytes, EMPTY, type KeyText } from '../../../../base/bytes.ts'
import { containsKey, intersect, type Range } from '../descriptor.ts'
import { MAX_LOCKS_PER_REPLY, MAX_PAGE_ROWS } from '../limits.ts'
import { lockInfo } from '../lock-table.ts'
import { GcScan } from '../read/gc-scan.ts'
import { MvccScan } from '../read/mvcc-scan.ts'
import type { RegionReplica } from '../replica.ts'
import {
  type LockRow,
  newVersion,
  type RegionWrite,
  type VersionRow,
  type VersionSpan,
} from '../rows.ts'
import { MAX_TS, NO_TS, physicalMs } from '../timestamps.ts'
import type { Lock, RegionCommand, Size, Timestamp } from '../types.ts'
import { type Decision, type EvalContext, NEEDS_READ, NEEDS_TIMESTAMP, reply } from './context.ts'

export type RangeCommand = Extract<RegionCommand, { op: 'delete-range' | 'collect' }>

export interface RangeScan {
  readonly done: boolean
  span(): VersionSpan
  add(rows: readonly VersionRow[], more: boolean): void
  /** The keys to latch before evaluation. */
  keys(): readonly Bytes[]
  evaluate(keyTexts: readonly KeyText[], context: EvalContext): Decision
}

/** Returns undefined if the command's range does not overlap the region. */
export function createRangeScan(
  command: RangeCommand,
  ts: Timestamp,
  replica: Pick<RegionReplica, 'descriptor' | 'safePoint' | 'locks'>,
): RangeScan | undefined {
  const requested = command.op === 'collect' ? { from: command.from, to: EMPTY } : command
  const range = intersect(requested, replica.descriptor)
  if (range === undefined) return undefined
  const limit = Math.min(command.limit, MAX_PAGE_ROWS)
  if (command.op === 'delete-range')
    return new DeleteRangeScan(
      range,
      limit,
      ts,
      locksIn(range, replica, () => true),
    )
  const { safePoint } = command
  return new GcRangeScan(new GcScan(range, safePoint, limit), safePoint, replica.safePoint, command)
}

/**
 * Locks from at or below the safe point must be resolved before GC, which could remove the records
 * of their outcome.
 */
export function checkLocksBeforeGc(
  safePoint: Timestamp,
  context: Pick<EvalContext, 'locks'>,
): Decision | undefined {
  const allKeys = { from: EMPTY, to: EMPTY }
  const locks = locksIn(allKeys, context, ({ startTs }) => startTs <= safePoint)
  return locks.length === 0 ? undefined : reply({ op: 'locked', locks })
}

/**
 * A value written between the scan and the evaluation is deleted too: it is ordered before the
 * delete.
 *
 * A lock blocks the delete even if it is gone by the end of the scan. Its transaction may have been
 * acknowledged before the delete began, and the scan may have passed the key before the lock became
 * a version.
 *
 * Expired keys are deleted too, but not counted. A renewal of such a key may be in the log, and
 * would otherwise survive. So whether such a key counts is decided only once it is latched.
 */
class DeleteRangeScan implements RangeScan {
  readonly #range: Range
  readonly #scan: MvccScan
  /** The first locks in the range when the scan began. */
  readonly #earlierLocks: readonly Lock[]
  readonly #nowMs: number
  #keys: readonly Bytes[] = []
  /** The indexes of the keys that had expired when the scan passed them. */
  #expired: readonly number[] = []

  constructor(range: Range, limit: number, ts: Timestamp, locks: readonly Lock[]) {
    this.#range = range
    this.#earlierLocks = locks
    this.#nowMs = physicalMs(ts)
    const readPoint = { readTs: MAX_TS, nowMs: 0 }
    this.#scan = new MvccScan({ ...range, ...readPoint, limit, reverse: false, keysOnly: true })
  }

  get done(): boolean {
    return this.#scan.done
  }

  span(): VersionSpan {
    return this.#scan.span()
  }

  add(rows: readonly VersionRow[], more: boolean): void {
    this.#scan.add(rows, more)
    if (!this.done) return
    const found = this.#scan.take()
    this.#keys = found.map(({ key }) => copyBytes(key))
    this.#expired = found.flatMap((row, index) => (this.#hasExpired(row) ? index : []))
  }

  #hasExpired({ expiryMs }: { readonly expiryMs: number }): boolean {
    return expiryMs !== 0 && expiryMs <= this.#nowMs
  }

  keys(): readonly Bytes[] {
    return this.#keys
  }

  evaluate(keyTexts: readonly KeyText[], context: EvalContext): Decision {
    const { next } = this.#scan
    const scanned = { from: this.#range.from, to: next ?? this.#range.to }
    const current = locksIn(scanned, context, () => true)
    const locks =
      current.length > 0
        ? current
        : this.#earlierLocks.filter(({ key }) => containsKey(scanned, key))
    if (locks.length > 0) return reply({ op: 'locked', locks })
    const renewed = this.#expired.filter((index) => {
      const live = context.loader.live(this.#keys[index] as Bytes, keyTexts[index] as KeyText)
      return live !== undefined && live.version !== NO_TS && !this.#hasExpired(live)
    })
    if (context.loader.needsRead) return NEEDS_READ
    const keys = this.#keys.length - this.#expired.length + renewed.length
    if (this.#keys.length === 0) return reply({ op: 'deleted', keys, next })
    const commitTs = context.chooseCommitTs(keyTexts, NO_TS)
    if (commitTs === undefined) return NEEDS_TIMESTAMP
    const writes = this.#keys.map((key): RegionWrite => tombstone(key, commitTs))
    return { type: 'propose', writes, result: { op: 'deleted', keys, next }, commitTs }
  }
}

/** By how much the region's recorded size is wrong. */
interface SizeError {
  readonly excess?: Size | undefined
  readonly shortfall?: Size | undefined
}

class GcRangeScan implements RangeScan {
  readonly #scan: GcScan
  readonly #safePoint: Timestamp
  readonly #appliedSafePoint: Timestamp
  readonly #sizeError: SizeError

  constructor(scan: GcScan, safePoint: Timestamp, appliedSafePoint: Timestamp, error: SizeError) {
    this.#sizeError = error
    this.#scan = scan
    this.#safePoint = safePoint
    this.#appliedSafePoint = appliedSafePoint
  }

  get done(): boolean {
    return this.#scan.done
  }

  span(): VersionSpan {
    return this.#scan.span()
  }

  add(rows: readonly VersionRow[], more: boolean): void {
    this.#scan.add(rows, more)
  }

  /** Needs no latches, because no other command writes below the safe point. */
  keys(): readonly Bytes[] {
    return []
  }

  evaluate(): Decision {
    const { drops, stripped, freed: dropped, next, dueTs, kept } = this.#scan
    const result = { op: 'collected', rows: dropped.rows, next, dueTs, kept } as const
    const { excess = { rows: 0, bytes: 0 }, shortfall: found } = this.#sizeError
    const freed = { rows: dropped.rows + excess.rows, bytes: dropped.bytes + excess.bytes }
    const keepsSize = freed.rows + freed.bytes === 0 && found === undefined
    if (keepsSize && this.#safePoint <= this.#appliedSafePoint) return reply(result)
    const writes = drops.map(({ key, commitTs }): RegionWrite => ({ row: 'drop', key, commitTs }))
    for (const row of stripped) writes.push({ row: 'version', version: commitRecordOnly(row) })
    return { type: 'propose', writes, result, freed, found, safePoint: this.#safePoint }
  }
}

function locksIn(
  range: Range,
  { locks }: Pick<EvalContext, 'locks'>,
  matches: (lock: LockRow) => boolean,
): Lock[] {
  const found: Lock[] = []
  locks.walk(range, (lock) => {
    if (matches(lock)) found.push(lockInfo(lock))
    return found.length < MAX_LOCKS_PER_REPLY
  })
  return found
}

const tombstone = (key: Bytes, commitTs: Timestamp): RegionWrite => ({
  row: 'version',
  version: newVersion({ key, commitTs, kind: 'delete' }),
})

/** Strips the value from a primary's version but keeps the record of the commit. */
const commitRecordOnly = ({ key, commitTs, startTs }: VersionRow): VersionRow =>
  newVersion({ key, commitTs, startTs, kind: 'lock', isPrimary: true })
