/** The encoding of the roster, in messages, in link handshakes and in the system group. */

import type { NodeName } from '../../base/ids.ts'
import { bool, branded, count, list, oneOf, optional, struct, text } from '../../base/schema.ts'
import { MAX_MEMBERS, MAX_REMOVED, type Member, type RemovedMember, type Roster } from './roster.ts'

export const memberId = text(16)
export const memberName = branded<NodeName>(text(256))
export const memberKey = text(64)
export const incarnation = text(64)
export const role = oneOf('voter', 'learner', 'store')
export const peerUrls = list(text(256), 4)

export const member = struct<Member>({
  id: memberId,
  name: memberName,
  key: memberKey,
  incarnation,
  role,
  state: oneOf('added', 'joining', 'active', 'leaving'),
  peerUrls,
  replaces: optional(memberId),
})

export const roster = struct<Roster>({
  clusterId: text(16),
  version: count,
  members: list(member, MAX_MEMBERS),
  removed: list(
    struct<RemovedMember>({ id: memberId, name: memberName, key: memberKey }),
    MAX_REMOVED,
  ),
  secretAdmits: bool,
})
