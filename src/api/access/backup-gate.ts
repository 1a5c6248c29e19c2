/**
 * Authorizes backups (`Maintenance.Snapshot`) and bug reports, also in a cluster that has lost its
 * quorum.
 *
 * The ordinary gate rejects calls when no quorum can confirm its policy, but that is when these two
 * are needed most. So they have their own gate, which falls back on the latest state that the node
 * can reach. A backup contains that same state, and a bug report contains no data.
 */

import { MaintenanceDefinition } from '../../../generated/proto/etcdserverpb/maintenance.ts'
import { MembershipDefinition } from '../../../generated/proto/plasma/v1/membership.ts'
import type { Gate } from './gate.ts'

const { snapshot } = MaintenanceDefinition.methods
const { getClusterDiagnostics, getNodeDiagnostics } = MembershipDefinition.methods

/** The service of each such method, by the method's name. */
const WITHOUT_QUORUM: ReadonlyMap<string, string> = new Map([
  [snapshot.name, MaintenanceDefinition.fullName],
  [getClusterDiagnostics.name, MembershipDefinition.fullName],
  [getNodeDiagnostics.name, MembershipDefinition.fullName],
])

export const withBackupGate = (gate: Gate, backups: Gate): Gate => ({
  admit(call, request) {
    const { name, service } = call.method
    return (WITHOUT_QUORUM.get(name) === service ? backups : gate).admit(call, request)
  },
  identify: (call) => gate.identify?.(call),
  ...(gate.authorizer && { authorizer: gate.authorizer }),
  get etcdAuthorizer() {
    return gate.etcdAuthorizer
  },
})
