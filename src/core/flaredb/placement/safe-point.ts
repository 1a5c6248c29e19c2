/**
 * The safe point: versions superseded at or below it may be dropped. It trails the oracle's clock by the
 * time that versions are kept, stays at or below whatever a service holds and below the oldest lock, and never
 * goes back.
 */

import { previousTs, composeTs, laterTs, NO_TS, physicalMs, earlierTs } from '../region/timestamps.ts'
import type { Timestamp } from '../region/types.ts'
import type { HoldRecord, SafePointRecord } from './records.ts'

/** Further holds share one record, so that one tenant cannot use up the holds of the others. */
export const HOLDS_MAX = 1000
const SHARED_HOLD = 'shared'
/**
 * Holds delay the safe point by at most this much. It is one for the whole cluster, and a watch that stops reading renews
 * its hold for ever.
 */
export const HOLD_MS_MAX = 3_600_000

export interface Clearance {
  /** Versions are kept for so long. */
  readonly keepMs: number
  /** See `LockFloor`. */
  readonly oldestLock: Timestamp
}

/** `now` is fresh from the oracle. Holds whose time is over fall away. */
export function advanced(
  record: SafePointRecord,
  now: Timestamp,
  { keepMs, oldestLock }: Clearance,
): SafePointRecord {
  const nowMs = physicalMs(now)
  const holds = record.holds.filter(({ untilMs }) => untilMs > nowMs)
  let aim = nowMs > keepMs ? composeTs(nowMs - keepMs, 0) : NO_TS
  const floor = composeTs(Math.max(0, nowMs - keepMs - HOLD_MS_MAX), 0)
  for (const { at } of holds) aim = earlierTs(aim, laterTs(at, floor))
  if (oldestLock <= aim) aim = oldestLock === NO_TS ? NO_TS : previousTs(oldestLock)
  return { safePoint: laterTs(record.safePoint, aim), holds }
}

/** Undefined: too late. `untilMs` 0: it holds no more. */
export function held(record: SafePointRecord, hold: HoldRecord): SafePointRecord | undefined {
  const others = record.holds.filter(({ service }) => service !== hold.service)
  if (hold.untilMs === 0) return { ...record, holds: others }
  if (hold.at < record.safePoint) return undefined
  const own = others.filter(({ service }) => service !== SHARED_HOLD)
  if (own.length < HOLDS_MAX) return { ...record, holds: [...others, hold] }
  const { at, untilMs } = others.find(({ service }) => service === SHARED_HOLD) ?? hold
  const shared = {
    service: SHARED_HOLD,
    at: earlierTs(at, hold.at),
    untilMs: Math.max(untilMs, hold.untilMs),
  }
  return { ...record, holds: [...own, shared] }
}
