/**
 * Authorization rules for the membership service. Changes need the same permission as through
 * etcd's API.
 */

import { MembershipDefinition } from '../../../generated/proto/plasma/v1/membership.ts'
import { ANONYMOUS, onSystem, rulesFor } from '../access/rule.ts'

const writeMembers = onSystem('cluster:member:write')

export const MEMBERSHIP_RULES = rulesFor(MembershipDefinition, {
  listMembers: onSystem('chainfire:member:read'),
  addMember: writeMembers,
  promoteMember: writeMembers,
  removeMember: writeMembers,
  checkRemoval: ANONYMOUS,
  createInvite: onSystem('cluster:invite:create'),
  listInvites: onSystem('cluster:invite:list'),
  revokeInvite: onSystem('cluster:invite:revoke'),
  revokeCertificate: onSystem('cluster:certificate:revoke'),
  listRevokedCertificates: onSystem('cluster:certificate:list'),
  getClusterDiagnostics: onSystem('cluster:diagnostics:create'),
  getNodeDiagnostics: onSystem('cluster:diagnostics:create'),
  getUpgradeStatus: onSystem('chainfire:member:read'),
  finalizeUpgrade: writeMembers,
})
