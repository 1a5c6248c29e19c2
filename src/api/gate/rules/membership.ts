/** Authorization rules for the membership service. Changes need the same permission as through etcd's API. */

import { MembershipDefinition } from '../../../rpc/proto/plasma/v1/membership.ts'
import { onSystem, rulesFor } from './rule.ts'

const writeMembers = onSystem('chainfire:member:write')

export const MEMBERSHIP_RULES = rulesFor(MembershipDefinition, {
  listMembers: onSystem('chainfire:member:read'),
  addMember: writeMembers,
  promoteMember: writeMembers,
  removeMember: writeMembers,
  createInvite: onSystem('chainfire:invite:create'),
  listInvites: onSystem('chainfire:invite:list'),
  revokeInvite: onSystem('chainfire:invite:revoke'),
})
