/** The gRPC services that the IAM suite calls. */

import type { MethodDefinition, ServiceDefinition } from '../../../src/rpc/grpc/service.ts'
import { AuthDefinition } from '../../../src/rpc/proto/etcdserverpb/auth.ts'
import { ClusterDefinition } from '../../../src/rpc/proto/etcdserverpb/cluster.ts'
import { KVDefinition } from '../../../src/rpc/proto/etcdserverpb/kv.ts'
import { LeaseDefinition } from '../../../src/rpc/proto/etcdserverpb/lease.ts'
import { MaintenanceDefinition } from '../../../src/rpc/proto/etcdserverpb/maintenance.ts'
import { WatchDefinition } from '../../../src/rpc/proto/etcdserverpb/watch.ts'
import * as flare from '../../../src/rpc/proto/flaredb/v1/flaredb.ts'
import { IamAuditDefinition } from '../../../src/rpc/proto/iam/v1/audit.ts'
import { IamAdminDefinition, IamAuthzDefinition } from '../../../src/rpc/proto/iam/v1/iam.ts'
import {
  IamCredentialsDefinition,
  IamTokenDefinition,
} from '../../../src/rpc/proto/iam/v1/token.ts'
import { ImportDefinition } from '../../../src/rpc/proto/plasma/v1/import.ts'
import { MembershipDefinition } from '../../../src/rpc/proto/plasma/v1/membership.ts'
import { ElectionDefinition } from '../../../src/rpc/proto/v3electionpb/v3election.ts'
import { LockDefinition } from '../../../src/rpc/proto/v3lockpb/v3lock.ts'

const IAM_SERVICES: readonly ServiceDefinition[] = [
  IamAdminDefinition,
  IamAuthzDefinition,
  IamTokenDefinition,
  IamCredentialsDefinition,
  IamAuditDefinition,
]

/** All of them are behind the gate. */
const SERVICES: readonly ServiceDefinition[] = [
  ...IAM_SERVICES,
  ...[KVDefinition, WatchDefinition, LeaseDefinition, LockDefinition, ElectionDefinition],
  ...[ClusterDefinition, MaintenanceDefinition, AuthDefinition],
  ...[MembershipDefinition, ImportDefinition],
  ...[flare.KvDefinition, flare.KvRawDefinition, flare.KvCasDefinition],
  ...[flare.TxnDefinition, flare.AdminDefinition],
]

/** The keys have the form `SERVICE/METHOD`. */
export const METHODS: ReadonlyMap<string, MethodDefinition> = new Map(
  SERVICES.flatMap(({ fullName, methods }) =>
    Object.values(methods).map((method) => [`${fullName}/${method.name}`, method] as const),
  ),
)
