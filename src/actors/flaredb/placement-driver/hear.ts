/** What a region's leader says when the driver asks counts like a report. */

import type { NodeName } from '../../../base/ids.ts'
import type { Picture } from '../../../core/placement/picture.ts'
import type { RegionSeen } from '../../../core/placement/regions.ts'
import { takeReport } from '../../../core/placement/reports.ts'
import { NEVER } from '../../../core/region/timestamps.ts'
import type { Timestamp } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import type { RegionStatusIs } from '../../../wire/messages/region-status.ts'

export interface HeardStatus {
  readonly status: RegionStatusIs
  readonly leader: NodeName
}

/** Undefined: who was asked does not lead, or did not answer. */
export function hearStatus(
  picture: Picture,
  outcome: AskOutcome,
  { nowMs }: Context,
): HeardStatus | undefined {
  if (!outcome.ok || outcome.message.kind !== 'region.status-is') return undefined
  const status = outcome.message as RegionStatusIs
  const leader = outcome.from.node
  if (status.role !== 'leader') return undefined
  const { descriptor, term, bytes, keys } = status
  const known = picture.regions.get(descriptor.id)
  const { writes = 0, reads = 0 } = known ?? {}
  const figures = { bytes, keys, writes, reads, oldestLock: lockIn(known, leader, status) }
  takeReport(picture, leader, { descriptor, term, ...figures }, nowMs)
  return { status, leader }
}

/** A status says nothing of locks: what this leader said of the same keys still counts, until its next report. */
function lockIn(
  known: RegionSeen | undefined,
  leader: NodeName,
  { term, descriptor: { epoch } }: RegionStatusIs,
): Timestamp | undefined {
  const same = known?.leader === leader && known.term === term
  return same && known.descriptor.epoch.version === epoch.version ? known.oldestLock : NEVER
}
