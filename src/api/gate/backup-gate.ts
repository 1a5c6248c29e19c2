/**
 * Authorizes backups (`Maintenance.Snapshot`), also in a cluster that has lost its quorum.
 *
 * The ordinary gate rejects calls when no quorum can confirm its policy, but that is when a backup is needed most. So
 * backups have their own gate, which falls back on the latest state that the node can reach. The backup contains that
 * same state.
 */

import { MaintenanceDefinition } from '../../rpc/proto/etcdserverpb/maintenance.ts'
import type { Gate } from '../access/gate.ts'
import type { PolicyCache } from '../iam/state/policy-cache.ts'
import { IamGate, type IamGateDeps, STALE_POLICY } from './iam-gate.ts'
import { WaitingCalls } from './waiting-calls.ts'

const { fullName, methods } = MaintenanceDefinition

export const withBackupGate = (gate: Gate, backups: Gate): Gate => ({
  admit(call, request) {
    const isBackup = call.method.name === methods.snapshot.name && call.method.service === fullName
    return (isBackup ? backups : gate).admit(call, request)
  },
  identify: (call) => gate.identify?.(call),
  ...(gate.authorizer && { authorizer: gate.authorizer }),
  get etcdAuthorizer() {
    return gate.etcdAuthorizer
  },
})

const awaitLastKnown = (poller: PolicyCache['poller']): Promise<boolean> =>
  new Promise((done) => poller.awaitLastKnown(done))

/** `deps.authenticator` must accept a stale policy too. */
export function iamBackupGate(policy: PolicyCache, deps: Omit<IamGateDeps, 'policy'>): Gate {
  const { poller } = policy
  const lastKnown = {
    poller: {
      listen: poller.listen.bind(poller),
      // Without a quorum, the last known policy is final, also for a denial.
      refresh: (done: (isCurrent: boolean) => void) => poller.refresh(() => done(true)),
    },
    locate: policy.locate.bind(policy),
    get snapshot() {
      return policy.snapshot ?? (poller.changes === undefined ? undefined : policy.records.snapshot)
    },
  }
  const gate = new IamGate({ ...deps, policy: lastKnown })
  const waiting = new WaitingCalls()
  return {
    admit: (call, request) =>
      waiting.decideAfter(call, awaitLastKnown(poller), () =>
        lastKnown.snapshot === undefined ? STALE_POLICY : gate.admit(call, request),
      ),
  }
}
