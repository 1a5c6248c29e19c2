/** How a region stands: for `plasma status`, for the driver, for audits. */

import { isJoint } from '../../../core/raft/configuration.ts'
import type { RegionStatusIs } from '../../../wire/messages/region-status.ts'
import type { Eventual } from './eventual/room.ts'
import type { Leadership } from './leadership.ts'
import type { Merges } from './merges.ts'
import type { ModeChange } from './mode-change.ts'
import type { Replica } from './replica.ts'

export interface StatusRooms {
  readonly replica: Replica
  readonly leadership: Leadership
  readonly merges: Merges
  readonly modeChange: ModeChange
  readonly eventual: Eventual | undefined
}

export function statusOf(rooms: StatusRooms, nowMs: number): RegionStatusIs {
  const { replica, leadership, merges, eventual } = rooms
  const { state, self, raft, descriptor } = replica
  const status = raft.status()
  return {
    kind: 'region.status-is',
    descriptor,
    self,
    role: status.learner ? 'learner' : status.role,
    term: status.term,
    leader: replica.leaderNode,
    serving: leadership.evaluator !== undefined,
    quiescent: status.quiescent,
    lastIndex: status.lastIndex,
    commit: status.commit,
    applied: state.appliedIndex,
    joint: isJoint(status.configuration),
    bytes: replica.size.bytes,
    keys: replica.size.rows,
    maxTs: leadership.maxTs,
    driverEpoch: state.driverEpoch,
    merge: merges.status,
    mode: rooms.modeChange.standing,
    eventual: eventual?.status(nowMs),
    followers: status.followers.map(({ peer, match, state: how, down }) => ({
      peer,
      match,
      // It may have all of the log, and still lack rows that lie outside.
      state: eventual === undefined || eventual.hasSynced(peer) ? how : 'snapshot',
      down,
    })),
  }
}

/** What counts of regions look at; there may be thousands. */
export interface RegionPicture {
  readonly leads: boolean
}

/** What audits look at: the machines themselves. */
export interface RegionInspection extends RegionPicture {
  /** It answers for its keys. */
  readonly serving: boolean
  readonly status: RegionStatusIs
  readonly raft: Replica['raft']
  readonly state: Replica['state']
  readonly ring: Replica['ring']
}

export function inspectRegion(rooms: StatusRooms): RegionInspection {
  const { leads, raft, state, ring } = rooms.replica
  return {
    leads,
    serving: rooms.leadership.evaluator !== undefined,
    raft,
    state,
    ring,
    // Only when somebody looks.
    get status() {
      return statusOf(rooms, 0)
    },
  }
}
