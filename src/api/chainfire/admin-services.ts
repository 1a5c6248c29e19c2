/**
 * etcd's Maintenance and Auth services. Methods without a handler return
 * UNIMPLEMENTED.
 */

import type { Problem } from '../../core/iam/outcome.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { AuthDefinition } from '../../rpc/proto/etcdserverpb/auth.ts'
import {
  AlarmRequest_AlarmAction,
  MaintenanceDefinition,
} from '../../rpc/proto/etcdserverpb/maintenance.ts'
import type { EtcdServiceDeps } from './deps.ts'
import { ETCD_ERRORS } from './errors.ts'
import { ETCD_VERSION, headerOf, memberIdOf, STORAGE_VERSION } from './membership.ts'

/** etcd's default, reported if no quota is set. */
const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3
const ACTIVATE_UNIMPLEMENTED = new Status(
  Code.UNIMPLEMENTED,
  'method Alarm not implemented for ACTIVATE',
)

/** `etcdserverpb.Maintenance`. The alarm list is always empty. */
export function maintenanceService({ chainfire, membership }: EtcdServiceDeps): readonly Method[] {
  return service(MaintenanceDefinition, {
    async status() {
      const status = await chainfire.status()
      const sizes = membership.sizes()
      const leader = memberIdOf(membership.roster(), status.leader)
      return {
        header: headerOf(membership, status),
        version: ETCD_VERSION,
        dbSize: BigInt(sizes.allocatedBytes),
        leader,
        raftIndex: BigInt(status.commitIndex),
        raftTerm: BigInt(status.term),
        raftAppliedIndex: BigInt(status.appliedIndex),
        errors: status.leader === undefined ? [ETCD_ERRORS.noLeader.message] : [],
        dbSizeInUse: BigInt(sizes.inUseBytes),
        isLearner: status.role === 'learner',
        storageVersion: STORAGE_VERSION,
        dbSizeQuota: BigInt(sizes.quotaBytes || DEFAULT_QUOTA_BYTES),
        downgradeInfo: { enabled: false, targetVersion: '' },
      }
    },

    async alarm({ action }) {
      if (action === AlarmRequest_AlarmAction.ACTIVATE) return ACTIVATE_UNIMPLEMENTED
      return { header: headerOf(membership, await chainfire.status()), alarms: [] }
    },
  })
}

function authErrorOf({ reason }: Problem): Status {
  if (reason === 'too-often') return ETCD_ERRORS.tooManyRequests
  return reason === 'denied' ? ETCD_ERRORS.authFailed : ETCD_ERRORS.noLeader
}

/**
 * `etcdserverpb.Auth`. `Authenticate` exchanges a service account ID and its API key, or a token,
 * for an access token. IAM replaces etcd's users and roles.
 */
export function authService(deps: EtcdServiceDeps): readonly Method[] {
  const { chainfire, membership, tokens, authEnabled } = deps
  return service(AuthDefinition, {
    async authenticate({ name, password }, { peer }) {
      if (!authEnabled) return ETCD_ERRORS.authNotEnabled
      const issuer = tokens.serviceFor(peer.address)
      const client = await issuer.authenticate({ secret: password, account: name })
      const grant = client.ok ? await issuer.issueForClient(client.value, '') : client
      if (!grant.ok) return authErrorOf(grant.problem)
      const header = headerOf(membership, await chainfire.status())
      return { header, token: grant.value.access.token }
    },

    async authStatus() {
      const header = headerOf(membership, await chainfire.status())
      return { header, enabled: authEnabled, authRevision: 1n }
    },
  })
}
