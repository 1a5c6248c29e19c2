/** The paths of etcd's JSON gateway. */

import type { ServiceDefinition } from '../../rpc/grpc/service.ts'
import { Code } from '../../rpc/grpc/status.ts'
import type { JsonRoute } from '../../rpc/json/call.ts'
import { AuthDefinition } from '../../rpc/proto/etcdserverpb/auth.ts'
import { ClusterDefinition } from '../../rpc/proto/etcdserverpb/cluster.ts'
import { KVDefinition } from '../../rpc/proto/etcdserverpb/kv.ts'
import { LeaseDefinition } from '../../rpc/proto/etcdserverpb/lease.ts'
import { MaintenanceDefinition } from '../../rpc/proto/etcdserverpb/maintenance.ts'
import { WatchDefinition } from '../../rpc/proto/etcdserverpb/watch.ts'
import { ElectionDefinition } from '../../rpc/proto/v3electionpb/v3election.ts'
import { LockDefinition } from '../../rpc/proto/v3lockpb/v3lock.ts'

export const JSON_PREFIX = /^\/v3(?:beta)?\//

/**
 * etcd 3.5 checks no token on a keep-alive, so Patroni treats a 401 there as the loss of its leader
 * lock. After a 200 without a result, it logs in again and moves the lock to a new lease.
 */
const optionsOf = (name: string): Pick<JsonRoute, 'inStreamCode'> =>
  name === LeaseDefinition.methods.leaseKeepAlive.name ? { inStreamCode: Code.UNAUTHENTICATED } : {}

/** Every method needs at least one path. */
function routes<D extends ServiceDefinition>(
  { fullName, methods }: D,
  paths: { readonly [Name in keyof D['methods']]: string | readonly string[] },
): [string, JsonRoute][] {
  return Object.entries(methods).flatMap(([key, { name }]) =>
    [paths[key] as string | string[]]
      .flat()
      .map((path): [string, JsonRoute] => [path, { service: fullName, name, ...optionsOf(name) }]),
  )
}

/** By the path after `JSON_PREFIX`. */
export const JSON_ROUTES: ReadonlyMap<string, JsonRoute> = new Map([
  ...routes(KVDefinition, {
    range: 'kv/range',
    put: 'kv/put',
    deleteRange: 'kv/deleterange',
    txn: 'kv/txn',
    compact: 'kv/compaction',
  }),
  ...routes(WatchDefinition, { watch: 'watch' }),
  ...routes(LeaseDefinition, {
    leaseGrant: 'lease/grant',
    leaseRevoke: ['lease/revoke', 'kv/lease/revoke'],
    leaseKeepAlive: 'lease/keepalive',
    leaseTimeToLive: ['lease/timetolive', 'kv/lease/timetolive'],
    leaseLeases: ['lease/leases', 'kv/lease/leases'],
  }),
  ...routes(ClusterDefinition, {
    memberAdd: 'cluster/member/add',
    memberRemove: 'cluster/member/remove',
    memberUpdate: 'cluster/member/update',
    memberList: 'cluster/member/list',
    memberPromote: 'cluster/member/promote',
  }),
  ...routes(MaintenanceDefinition, {
    alarm: 'maintenance/alarm',
    status: 'maintenance/status',
    defragment: 'maintenance/defragment',
    hash: 'maintenance/hash',
    hashKV: 'maintenance/hashkv',
    snapshot: 'maintenance/snapshot',
    moveLeader: 'maintenance/transfer-leadership',
    downgrade: 'maintenance/downgrade',
  }),
  ...routes(AuthDefinition, {
    authEnable: 'auth/enable',
    authDisable: 'auth/disable',
    authStatus: 'auth/status',
    authenticate: 'auth/authenticate',
    userAdd: 'auth/user/add',
    userGet: 'auth/user/get',
    userList: 'auth/user/list',
    userDelete: 'auth/user/delete',
    userChangePassword: 'auth/user/changepw',
    userGrantRole: 'auth/user/grant',
    userRevokeRole: 'auth/user/revoke',
    roleAdd: 'auth/role/add',
    roleGet: 'auth/role/get',
    roleList: 'auth/role/list',
    roleDelete: 'auth/role/delete',
    roleGrantPermission: 'auth/role/grant',
    roleRevokePermission: 'auth/role/revoke',
  }),
  ...routes(LockDefinition, { lock: 'lock/lock', unlock: 'lock/unlock' }),
  ...routes(ElectionDefinition, {
    campaign: 'election/campaign',
    proclaim: 'election/proclaim',
    leader: 'election/leader',
    observe: 'election/observe',
    resign: 'election/resign',
  }),
])
