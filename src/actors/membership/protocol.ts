/**
 * Messages of the membership actor, whose key is `SYSTEM`. Callers use the actor of their own node,
 * which forwards to the leader of the system group if necessary.
 */

import {
  count,
  list,
  nothing,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import type { Change, Refusal } from '../../core/membership/changes.ts'
import type { Progress } from '../../core/membership/plan.ts'
import { MAX_MEMBERS } from '../../core/membership/roster.ts'
import {
  incarnation,
  member,
  memberId,
  memberKey,
  memberName,
  peerUrls,
  role,
  roster,
} from '../../core/membership/schemas.ts'
import { declareActor, request } from '../../runtime/index.ts'
import { leadershipProtocol } from '../chainfire/group/protocol.ts'

const identity = { name: memberName, key: memberKey, incarnation }

const change: Schema<Change> = union('type', {
  add: struct({ name: memberName, role, peerUrls, replaces: optional(memberId) }),
  join: struct({ id: optional(memberId), ...identity, role, peerUrls }),
  rejoin: struct(identity),
  promote: struct({ id: memberId }),
  update: struct({ id: memberId, peerUrls }),
  remove: struct({ id: memberId }),
})

const progress: Schema<Progress> = struct({
  id: memberId,
  phase: oneOf(
    'connecting',
    'snapshot',
    'catching-up',
    'promoting',
    'registering',
    'demoting',
    'draining',
    'removing',
  ),
  done: count,
  total: count,
})

export interface MembershipError {
  readonly code: Refusal['code'] | 'no-leader' | 'timeout'
  readonly message: string
}

/** `message` says what was wrong and how to fix it. After `timeout` the outcome is unknown. */
const error = struct<MembershipError>({
  code: oneOf(
    'no-leader',
    'timeout',
    'invalid',
    'not-found',
    'name-exists',
    'peer-url-exists',
    'not-learner',
    'learner-behind',
    'too-many-members',
    'would-lose-quorum',
  ),
  message: text(1024),
})

/** Served on the leader of the system group. */
export const membershipRequests = {
  /** A linearizable read. */
  'get-roster': request({}, { reply: roster, error }),
  /** Replies once the roster records the change. The members' states show its further progress. */
  change: request(
    { change },
    { reply: struct({ roster, member, warnings: list(text(1024), 8) }), error },
  ),
  /** The progress of each member that is joining or leaving, as the leader last saw it. */
  'get-progress': request(
    {},
    { reply: struct({ roster, progress: list(progress, MAX_MEMBERS) }), error },
  ),
}
export type MembershipRequests = typeof membershipRequests

export const membershipProtocol = {
  ...leadershipProtocol,
  ...membershipRequests,
  /** The version of the receiver's confirmed roster. It also shows that the node is up. */
  'get-version': request({}, { reply: optional(count), lane: 'system' }),
  /** The sender's confirmed roster, for the receiver's node to cache. */
  'save-roster': request({ roster }, { reply: nothing }),
}
export type MembershipProtocol = typeof membershipProtocol

export const membershipActor = declareActor('membership', membershipProtocol)
