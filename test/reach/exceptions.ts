/**
 * What the simulator's seeds need not reach, each with the reason. `matrix.ts` describes the names
 * of the goals.
 */

export interface Exception {
  /** Glob patterns of goals. */
  readonly goals: readonly string[]
  readonly reason: string
}

/** No workload could reach these. */
const IMPOSSIBLE: readonly Exception[] = [
  {
    goals: ['iam.v1.{Effect,PrincipalKind}.*_UNSPECIFIED'],
    reason: 'Protobuf requires a zero value in each enum. These have no meaning.',
  },
  {
    goals: [
      'etcdserverpb.LeaseGrantResponse.error',
      'etcdserverpb.{Defragment,MoveLeader}Response.header',
      'etcdserverpb.SnapshotResponse.{header,version}',
    ],
    reason: "Chainfire never sets these fields of etcd's responses.",
  },
  {
    goals: ['etcdserverpb.Downgrade{Response,Info}.*'],
    reason: 'Chainfire refuses every downgrade, so it never reports one.',
  },
  {
    goals: [
      'flaredb.v1.ReplicaState.CORRUPT',
      'flaredb.v1.ReplicaDigest.text',
      'iam.v1.ListAuditResponse.damaged',
    ],
    reason:
      'These report damaged data, and the simulator damages no disk of a cluster with FlareDB or IAM.',
  },
]

/** The workloads should reach these, but do not yet. Remove an entry when they do. */
const GAPS: readonly Exception[] = [
  {
    goals: ['etcdserverpb.MemberPromoteResponse.*'],
    reason:
      "The learners that the operator adds through etcd's API never start, so their promotion is always refused.",
  },
  {
    goals: [
      'etcdserverpb.Cluster/Member{Add,Remove,Update,Promote}:{restore,recover}',
      'etcdserverpb.Maintenance/{Alarm,Defragment,Hash,Snapshot,MoveLeader}:{restore,recover}',
      '{etcdserverpb.Auth,v3lockpb.Lock,v3electionpb.Election,plasma.v1.Import}/*:{restore,recover}',
    ],
    reason:
      'A disaster comes after the workload, and only the clients of keys, leases and watches live through it.',
  },
  {
    goals: [
      'etcdserverpb.Maintenance/{Status,Downgrade}:*',
      'etcdserverpb.Maintenance/{Defragment,Hash,HashKV}:snapshot',
      'etcdserverpb.Cluster/Member{Add,Remove,Update,Promote}:{snapshot,elect,collect}',
      'etcdserverpb.Auth/{AuthDisable,RoleDelete,UserDelete,UserChangePassword,UserRevokeRole}:snapshot',
      'etcdserverpb.Auth/AuthDisable:elect',
      'etcdserverpb.Auth/{AuthStatus,RoleList}:{snapshot,elect,collect,expire}',
      'v3lockpb.Lock/Unlock:snapshot',
      'v3electionpb.Election/{Proclaim,Leader,Resign}:snapshot',
      'iam.v1.IamAdmin/Get:snapshot',
      'iam.v1.Iam{Audit,Authz,Credentials}/*:snapshot',
      'iam.v1.IamToken/{WhoAmI,RevokeToken}:snapshot',
      'flaredb.v1.KvRaw/RawGet:expire',
      'flaredb.v1.Txn/{Get:pace,Release:unfit}',
      'flaredb.v1.Admin/{Merge,Move,Explain,Stores}:{expire,mode}',
      'flaredb.v1.Admin/{Explain,Stores}:unfit',
    ],
    reason:
      'These calls are rare and short, and no step aims them at these events. At most a few seeds bring them together, by chance.',
  },
  {
    goals: [
      'flaredb.v1.{KvRaw/*,KvCas/Delete}:recover',
      'flaredb.v1.Txn/{Retry,Release,Scan}:recover',
    ],
    reason:
      'Few seeds have a forced recovery, and still fewer of them an eventual namespace, a conflict, or one of these rarer calls at that moment.',
  },
  {
    goals: [
      'flaredb.v1.Admin/CreateNamespace:{expire,evict,split,merge,mode,drop,recover,pace}',
      'flaredb.v1.Admin/UpdateNamespaceMode:{expire,merge,drop,pace}',
      'flaredb.v1.Admin/LimitNamespace:recover',
      'flaredb.v1.Admin/DropNamespace:{expire,mode}',
      'flaredb.v1.Admin/{DropNamespace,UpdateNamespaceMode,Move}:{restore,recover}',
    ],
    reason:
      'The workload has one administrator, who creates, changes, restores and recovers namespaces one after another.',
  },
]

export const EXCEPTIONS: readonly Exception[] = [...IMPOSSIBLE, ...GAPS]
