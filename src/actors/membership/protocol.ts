/**
 * Messages of the membership actor, whose key is `SYSTEM`. Callers use the actor of their own node,
 * which forwards to the leader of the system group if necessary.
 */

import { list, oneOf, optional, struct, text, union } from '../../base/schema.ts'
import {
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

const change = union('type', {
  /** Reserves a place. `name` may be empty. */
  add: struct({ name: memberName, role, peerUrls, replaces: optional(memberId) }),
  /** Admits a node: to the reserved place `id`, or else to a new one. Repeating it has no effect. */
  join: struct({ id: optional(memberId), name: memberName, key: memberKey, role, peerUrls }),
  promote: struct({ id: memberId }),
  update: struct({ id: memberId, peerUrls }),
  remove: struct({ id: memberId }),
})

/** `message` says what was wrong and how to fix it. After `timeout` the outcome is unknown. */
const error = struct({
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

export const membershipProtocol = {
  ...leadershipProtocol,
  /** A linearizable read. */
  'get-roster': request({}, { reply: roster, error }),
  /** Replies once the roster records the change. The members' states show its further progress. */
  change: request(
    { change },
    { reply: struct({ roster, member, warnings: list(text(1024), 8) }), error },
  ),
}
export type MembershipProtocol = typeof membershipProtocol

export const membershipActor = declareActor('membership', membershipProtocol)
