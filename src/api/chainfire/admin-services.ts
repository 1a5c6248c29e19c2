/**
 * etcd's Cluster, Maintenance, Auth, Lock and Election services. Methods without a handler return
 * UNIMPLEMENTED.
 */

import type { RangeRequest } from '../../core/chainfire/kv/types.ts'
import type { Problem } from '../../core/iam/outcome.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { AuthDefinition } from '../../rpc/proto/etcdserverpb/auth.ts'
import { ClusterDefinition } from '../../rpc/proto/etcdserverpb/cluster.ts'
import {
  AlarmRequest_AlarmAction,
  MaintenanceDefinition,
} from '../../rpc/proto/etcdserverpb/maintenance.ts'
import { ElectionDefinition } from '../../rpc/proto/v3electionpb/v3election.ts'
import { LockDefinition } from '../../rpc/proto/v3lockpb/v3lock.ts'
import type { EtcdServiceDeps } from './deps.ts'
import { ETCD_ERRORS, statusOf } from './errors.ts'
import { ETCD_VERSION, headerOf, type Member, STORAGE_VERSION } from './membership.ts'

/** A read that returns no keys. If linearizable, it proves that this member can reach a quorum. */
const EMPTY_READ: RangeRequest = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(),
  limit: 1,
  revision: 0,
  sortOrder: 'none',
  sortTarget: 'key',
  keysOnly: true,
  countOnly: true,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
  serializable: false,
}

/** `etcdserverpb.Cluster`. As in etcd, its headers have no revision. */
export function clusterService({ chainfire, membership }: EtcdServiceDeps): readonly Method[] {
  return service(ClusterDefinition, {
    async memberList({ linearizable }) {
      const outcome = await chainfire.range({ ...EMPTY_READ, serializable: !linearizable })
      if (!outcome.ok) return statusOf(outcome)
      const header = headerOf(membership, { revision: 0, term: outcome.header.term })
      return { header, members: membership.members().map(memberOf) }
    },
  })
}

function memberOf({ id, name, peerUrls, clientUrls, learner }: Member) {
  return { ID: id, name, peerURLs: peerUrls, clientURLs: clientUrls, isLearner: learner }
}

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
      const leader = status.leader === undefined ? undefined : membership.idOf(status.leader)
      return {
        header: headerOf(membership, status),
        version: ETCD_VERSION,
        dbSize: BigInt(sizes.allocatedBytes),
        leader: leader ?? 0n,
        raftIndex: BigInt(status.commitIndex),
        raftTerm: BigInt(status.term),
        raftAppliedIndex: BigInt(status.appliedIndex),
        errors: leader === undefined ? [ETCD_ERRORS.noLeader.message] : [],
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

/** `v3lockpb.Lock` and `v3electionpb.Election`. All their methods return UNIMPLEMENTED. */
export const lockServices = (): readonly Method[] => [
  ...service(LockDefinition, {}),
  ...service(ElectionDefinition, {}),
]
