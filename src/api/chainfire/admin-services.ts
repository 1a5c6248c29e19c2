/**
 * etcd's Maintenance service. Methods without a handler return
 * UNIMPLEMENTED.
 */

import { type Method, service } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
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
