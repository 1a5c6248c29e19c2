/**
 * How far the safe point may go for the sake of locks: collection must not drop the record of a commit while anybody
 * may still have to look for it, so the safe point stays below the start of the oldest lock in the cluster.
 *
 * Promises: as long as every region's leader says how old its oldest lock is, at most as long ago as versions are kept,
 * no lock's transaction can have committed at or below what is given here: it committed after its last lock was put,
 * and a lock that was put after the report is younger than that. Where one cannot tell, nothing moves on.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { EMPTY, equalBytes } from '../../../base/bytes.ts'
import { MAX_TS, NO_TS, physicalMs, earlierTs } from '../region/timestamps.ts'
import type { NamespaceId, Timestamp } from '../region/types.ts'
import type { RegionSeen } from './regions.ts'
import type { Verdict } from './types.ts'
import type { View } from './view.ts'

export interface LockFloor {
  /** The start of the oldest lock; `LATEST`: there is none; `NEVER`: nobody can tell. */
  readonly oldest: Timestamp
  /** Regions, and gaps between them, of which nobody can tell. */
  readonly silent: number
}

export function lockFloor(view: View): LockFloor {
  let oldest = MAX_TS
  let silent = 0
  for (const { namespace } of view.picture.namespaces.values()) {
    if (namespace.mode !== 'strong') continue
    silent += gapsIn(namespace.id, view)
    for (const seen of view.picture.regions.of(namespace.id)) {
      const lock = oldestLockOf(seen, view) ?? MAX_TS
      if (lock === NO_TS) silent += 1
      oldest = earlierTs(oldest, lock)
    }
  }
  return { oldest: silent === 0 ? oldest : NO_TS, silent }
}

/** A region's word on it, in the words of a rule. */
export function explainLocks(seen: RegionSeen, view: View): Verdict {
  const word = (acts: boolean, reason: string): Verdict => ({ rule: 'safe-point', acts, reason })
  const lock = oldestLockOf(seen, view)
  if (lock === undefined) return word(false, 'it has no locks: it holds nothing back')
  if (lock === NO_TS) return word(true, `the safe point waits: ${whyUnknown(seen, view)}`)
  const since = new Date(physicalMs(lock)).toISOString()
  return word(true, `the safe point stays below its oldest lock, of a transaction begun ${since}`)
}

/** A leader that is not heard may have lost its lead; one that is, says so when it does. */
function oldestLockOf(seen: RegionSeen, view: View): Timestamp | undefined {
  const { leader, oldestLock } = seen
  return leader === undefined || view.contact(leader) !== 'live' ? NO_TS : oldestLock
}

function whyUnknown({ leader }: RegionSeen, view: View): string {
  if (leader === undefined) return 'nobody has said that they lead it'
  const contact = view.contact(leader)
  return contact === 'live'
    ? `store ${leader} has not said yet how old its oldest lock is`
    : `store ${leader}, which led it, is ${contact}`
}

/** Where a split's children have not been heard of yet, or a merge's target. */
function gapsIn(namespace: NamespaceId, view: View): number {
  let gaps = 0
  let end: Bytes = EMPTY
  const row = view.picture.regions.of(namespace)
  for (const { descriptor } of row) {
    if (!equalBytes(descriptor.from, end)) gaps += 1
    end = descriptor.to
  }
  return row.length > 0 && end.length === 0 ? gaps : gaps + 1
}
