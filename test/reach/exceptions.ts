/** What the simulator's seeds need not reach, each with the reason. `matrix.ts` describes the names of the goals. */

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
    goals: [
      'etcdserverpb.Maintenance/{Status,Downgrade}:*',
      'etcdserverpb.Maintenance/Defragment:snapshot',
      'etcdserverpb.Auth/{AuthDisable,AuthStatus,RoleList,RoleDelete}:snapshot',
      'v3lockpb.Lock/Unlock:snapshot',
      'v3electionpb.Election/{Proclaim,Leader,Resign}:snapshot',
      'iam.v1.IamAudit/List{Audit,Chains}:snapshot',
      'iam.v1.IamAuthz/{BatchAuthorize,WhoCan}:snapshot',
      'iam.v1.IamCredentials/{PutIssuer,ListIssuers,DeleteIssuer}:snapshot',
      'iam.v1.IamToken/WhoAmI:snapshot',
      'flaredb.v1.KvRaw/RawGet:expire',
    ],
    reason: 'These calls are short, and no step aims calls at these events.',
  },
  {
    goals: [
      'flaredb.v1.Admin/CreateNamespace:{expire,split,merge,mode,recover}',
      'flaredb.v1.Admin/{DropNamespace,UpdateNamespaceMode,Move}:{restore,recover}',
    ],
    reason:
      'The workload has one administrator, who creates, changes, restores and recovers namespaces one after another.',
  },
]

export const EXCEPTIONS: readonly Exception[] = [...IMPOSSIBLE, ...GAPS]
