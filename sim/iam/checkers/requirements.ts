/**
 * The permissions that each request needs. This is the table in docs/internals/security.md#calls,
 * written out without a look at the gate's own rules. `leases.ts` adds what depends on a lease's
 * owner and keys.
 */

import type * as kv from '../../../generated/proto/etcdserverpb/kv.ts'
import type { WatchRequest } from '../../../generated/proto/etcdserverpb/watch.ts'
import type * as iam from '../../../generated/proto/iam/v1/iam.ts'
import type { PrincipalRef, ResourceRef } from '../../../src/core/access/types.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { TOKEN_EXCHANGE } from '../workload/history.ts'
import { prefixEnd } from './policy-model.ts'
import { scopeOf } from './policy-records.ts'
import type { Need } from './verdict.ts'

type Rule = (request: never) => readonly Need[]
type Keys = { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }
type InNamespace = { readonly namespace: string }
type Named<Name> = { readonly name: Name }

const SYSTEM: ResourceRef = { kind: 'system', id: 'cluster' }

export const onSystem = (action: string): Need[] => [{ action, resource: SYSTEM }]
const system = (action: string) => (): Need[] => onSystem(action)
const anyPrincipal = (): Need[] => []

export function onKeys(verbs: string, { key, rangeEnd = new Uint8Array() }: Keys): Need[] {
  const [id, end] = [keyText(key), keyText(rangeEnd)]
  // No key is empty, so a range that begins at the zero byte has all keys up to its end.
  const range = { id: id === '\0' ? '' : id, end: end === '\0' ? '' : end }
  const resource = keyResource(end === '' ? { id } : range)
  return verbs.split(' ').map((verb) => ({ action: `chainfire:kv:${verb}`, resource }))
}

/** A key of more than 4096 bytes stands for all keys that begin with the same 4096 bytes. */
function keyResource(keys: { readonly id: string; readonly end?: string }): Need['resource'] {
  const id = keys.id.slice(0, 4096)
  return { kind: 'key', ...(id === keys.id ? keys : { id, end: keys.end ?? prefixEnd(id) }) }
}

const onQueue =
  (verbs: string) =>
  ({ name }: Named<Uint8Array>): Need[] => {
    const id = `${keyText(name)}/`
    const resource = keyResource({ id, end: prefixEnd(id) })
    return verbs.split(' ').map((verb) => ({ action: `chainfire:kv:${verb}`, resource }))
  }

const onLeader =
  (verbs: string) =>
  ({ leader }: { readonly leader?: Keys }): Need[] =>
    onKeys(verbs, { key: leader?.key ?? new Uint8Array() })

/** Whoever uses a lease needs the permission in at least one scope. */
export const onLease = (verb: string, id: bigint | 'any'): Need => ({
  action: `chainfire:lease:${verb}`,
  resource: { kind: 'lease', id: String(id) },
  inAnyScope: true,
})

const lease =
  (verb: string) =>
  ({ ID }: { readonly ID?: bigint }): Need[] => [onLease(verb, ID ?? 'any')]

const put = ({ key, prevKv, lease: id }: kv.PutRequest): Need[] => [
  ...onKeys(prevKv ? 'write read' : 'write', { key }),
  ...(id === 0n ? [] : [...onKeys('delete', { key }), onLease('grant', id)]),
]

const deleteRange = (request: kv.DeleteRangeRequest): Need[] =>
  onKeys(request.prevKv ? 'delete read' : 'delete', request)

function txn({ compare, success, failure }: kv.TxnRequest): Need[] {
  const ofOperation = ({ request }: kv.RequestOp): Need[] => {
    if (request?.$case === 'requestRange') return onKeys('read', request.value)
    if (request?.$case === 'requestPut') return put(request.value)
    if (request?.$case === 'requestDeleteRange') return deleteRange(request.value)
    return request === undefined ? [] : txn(request.value)
  }
  return [
    ...compare.flatMap((each) => onKeys('read', each)),
    ...[...success, ...failure].flatMap(ofOperation),
  ]
}

const watch = ({ requestUnion: request }: WatchRequest): Need[] =>
  request?.$case === 'createRequest'
    ? onKeys(request.value.prevKv ? 'watch read' : 'watch', request.value)
    : []

const onNamespace = (action: string, name: string): Need[] => [
  { action: `flare:${action}`, resource: { kind: 'namespace', id: name || 'default' } },
]
const inNamespace = (action: string) => (request: InNamespace) =>
  onNamespace(action, request.namespace)
const ofName = (action: string) => (request: Named<string>) => onNamespace(action, request.name)
const [readRows, writeRows] = [inNamespace('row:read'), inNamespace('row:write')]

/** An org or a project lies in its own scope. */
const recordResource = (kind: string, id: string): ResourceRef => ({
  kind,
  id,
  ...scopeOf(kind === 'org' || kind === 'project' ? `${id}/` : id),
})

const onRecord = (kind: string, verb: string, id: string): Need[] => [
  { action: `iam:${kind}:${verb}`, resource: recordResource(kind, id) },
]

function onOperation({ does }: iam.Operation): Need[] {
  if (does?.$case === 'delete') return onRecord(does.value.kind, 'delete', does.value.id)
  const record = does?.value.of
  if (does === undefined || record === undefined) return []
  const kind = record.$case === 'serviceAccount' ? 'service-account' : record.$case
  const scope = record.$case === 'binding' ? record.value.scope : undefined
  const generated = [scope?.org, scope?.project, 'generated'].filter(Boolean).join('/')
  return onRecord(kind, does.$case, record.value.id || generated)
}

const onPrincipal =
  (action: string) =>
  ({ principal }: { readonly principal: string }): Need[] => {
    const [kind = '', ...path] = principal.split('/')
    return [{ action, resource: recordResource(kind, path.join('/')) }]
  }

/** For each service, the names of methods, separated by spaces, and what they need. */
const TABLE: Readonly<Record<string, Readonly<Record<string, Rule>>>> = {
  'etcdserverpb.KV': {
    Range: (request: Keys) => onKeys('read', request),
    Put: put,
    DeleteRange: deleteRange,
    Txn: txn,
    Compact: system('chainfire:server:compact'),
  },
  'etcdserverpb.Watch': { Watch: watch },
  'etcdserverpb.Lease': {
    LeaseGrant: lease('grant'),
    LeaseRevoke: lease('revoke'),
    LeaseKeepAlive: lease('keep-alive'),
    'LeaseTimeToLive LeaseLeases': lease('read'),
  },
  'etcdserverpb.Cluster': {
    'MemberAdd MemberRemove MemberUpdate MemberPromote': system('cluster:member:write'),
    MemberList: anyPrincipal,
  },
  'plasma.v1.Membership': {
    'ListMembers GetUpgradeStatus': system('chainfire:member:read'),
    'AddMember PromoteMember RemoveMember FinalizeUpgrade': system('cluster:member:write'),
    CreateInvite: system('cluster:invite:create'),
    ListInvites: system('cluster:invite:list'),
    RevokeInvite: system('cluster:invite:revoke'),
    'GetClusterDiagnostics GetNodeDiagnostics': system('cluster:diagnostics:create'),
    RevokeCertificate: system('cluster:certificate:revoke'),
    ListRevokedCertificates: system('cluster:certificate:list'),
  },
  'plasma.v1.Import': { Step: system('cluster:import:write') },
  'etcdserverpb.Maintenance': {
    Status: anyPrincipal,
    Alarm: ({ action }: { action: number }) =>
      action === 0 ? [] : onSystem('chainfire:server:operate'),
    'Defragment MoveLeader Downgrade': system('chainfire:server:operate'),
    'Hash HashKV': system('chainfire:server:read'),
    Snapshot: system('cluster:backup:create'),
  },
  'etcdserverpb.Auth': {
    AuthStatus: anyPrincipal,
    'AuthEnable AuthDisable': system('chainfire:auth:write'),
    'UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole':
      system('chainfire:auth:write'),
    'RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission':
      system('chainfire:auth:write'),
  },
  'v3lockpb.Lock': {
    Lock: onQueue('read watch write delete'),
    Unlock: (request: Keys) => onKeys('delete', request),
  },
  'v3electionpb.Election': {
    Campaign: onQueue('read watch write delete'),
    Proclaim: onLeader('read write delete'),
    Leader: onQueue('read'),
    Observe: onQueue('read watch'),
    Resign: onLeader('read delete'),
  },
  'flaredb.v1.KvRaw': {
    'RawGet RawScan RawBatchGet': readRows,
    'RawPut RawDelete RawBatchWrite': writeRows,
  },
  'flaredb.v1.KvCas': { 'Get Scan': readRows, 'CompareAndSwap Delete': writeRows },
  'flaredb.v1.Kv': {
    'Get Scan Checksum': readRows,
    'Put Delete Batch DeleteRange': writeRows,
    Watch: (request: InNamespace & { previous: boolean }) => [
      ...onNamespace('row:watch', request.namespace),
      ...(request.previous ? readRows(request) : []),
    ],
  },
  'flaredb.v1.Txn': {
    Begin: anyPrincipal,
    'Get Scan': readRows,
    Commit: ({ mutations }: { mutations: InNamespace[] }) => mutations.flatMap(writeRows),
    'Retry Release': ({ keys }: { keys: InNamespace[] }) => keys.flatMap(writeRows),
  },
  'flaredb.v1.Admin': {
    Namespaces: ({ name }: Named<string>) =>
      name === '' ? onSystem('flare:namespace:read') : onNamespace('namespace:read', name),
    GetMode: inNamespace('namespace:read'),
    ListNamespaceModes: system('flare:namespace:read'),
    CreateNamespace: ofName('namespace:create'),
    DropNamespace: ofName('namespace:drop'),
    UpdateNamespaceMode: inNamespace('namespace:update'),
    LimitNamespace: system('flare:namespace:update'),
    'Regions Explain Digest': system('flare:region:read'),
    'Split Transfer Move Merge': system('flare:region:move'),
    Stores: system('flare:store:read'),
    SetStore: system('flare:store:update'),
    Recover: ({ force }: { force: boolean }) =>
      onSystem(force ? 'flare:store:update' : 'flare:region:read'),
    Timestamps: ({ count }: { count: number }) =>
      count > 1024 ? onSystem('flare:timestamp:reserve') : [],
  },
  'iam.v1.IamAdmin': {
    Get: ({ kind, id }: iam.GetRequest) => onRecord(kind, 'get', id),
    List: ({ kind, within }: iam.ListRequest) => {
      const id = within === '' ? '*' : `${within}/*`
      return [{ action: `iam:${kind}:list`, resource: { kind, id, ...scopeOf(id) } }]
    },
    Change: ({ operations }: iam.ChangeRequest) => operations.flatMap(onOperation),
  },
  'iam.v1.IamAuthz': {
    'Authorize BatchAuthorize WhatCan Explain WhoCan Simulate WatchPolicy': anyPrincipal,
  },
  'iam.v1.IamToken': { WhoAmI: anyPrincipal },
  'iam.v1.IamCredentials': {
    CreateCredential: onPrincipal('iam:credential:create'),
    ListCredentials: onPrincipal('iam:credential:list'),
    DeleteCredential: onPrincipal('iam:credential:delete'),
    RevokeAll: onPrincipal('iam:token:revoke-all'),
    PutIssuer: system('iam:issuer:update'),
    ListIssuers: system('iam:issuer:list'),
    DeleteIssuer: system('iam:issuer:delete'),
  },
  'iam.v1.IamAudit': { 'ListAudit ListChains': system('iam:audit:read') },
}

/** These methods need no credential in their metadata. */
export const UNAUTHENTICATED_METHODS: ReadonlySet<string> = new Set([
  'etcdserverpb.Auth/Authenticate',
  'plasma.v1.Membership/CheckRemoval',
  'iam.v1.IamToken/IssueToken',
  'iam.v1.IamToken/RevokeToken',
  TOKEN_EXCHANGE,
])

const RULES = new Map<string, Rule>(
  Object.entries(TABLE).flatMap(([service, rules]) =>
    Object.entries(rules).flatMap(([names, rule]) =>
      names.split(' ').map((name) => [`${service}/${name}`, rule] as const),
    ),
  ),
)

/**
 * Returns what a request needs before any handler looks at it. Throws for a method that the table
 * lacks.
 */
export function needsOf(method: string, request: unknown): readonly Need[] {
  const rule = RULES.get(method)
  if (rule === undefined) throw new Error(`the table of requirements lacks ${method}`)
  return rule(request as never)
}

const PRINCIPAL_KINDS = ['', 'user', 'service-account', 'group', 'federated']

/** Returns the permissions to ask that a call of `IamAuthz` needs. */
export function askingNeedsOf(
  method: string,
  request: unknown,
  caller: PrincipalRef,
): readonly Need[] {
  const ask = (resource: ResourceRef): Need => ({ action: 'iam:decision:ask', resource })
  const always = ({ resource }: Pick<iam.AuthorizeRequest, 'resource'>): Need[] =>
    resource ? [ask(askedResource(resource))] : []
  const unlessSelf = (question: Pick<iam.AuthorizeRequest, 'resource' | 'principal'>): Need[] => {
    const { principal } = question
    const isSelf =
      !principal || (principal.id === caller.id && PRINCIPAL_KINDS[principal.kind] === caller.kind)
    return isSelf ? [] : always(question)
  }
  const rules: Record<string, Rule> = {
    Authorize: unlessSelf,
    WhatCan: unlessSelf,
    BatchAuthorize: ({ requests }: iam.BatchAuthorizeRequest) => requests.flatMap(unlessSelf),
    Explain: always,
    WhoCan: always,
    Simulate: ({ operations, questions }: iam.SimulateRequest) => [
      ...(operations.length > 0
        ? operations.flatMap(onOperation).map(({ resource }) => ask(resource))
        : [ask(SYSTEM)]),
      ...questions.flatMap(unlessSelf),
    ],
  }
  return rules[method.replace('iam.v1.IamAuthz/', '')]?.(request as never) ?? []
}

function askedResource({
  kind,
  id,
  end,
  labels,
  attributes,
  ...owners
}: iam.ResourceRef): ResourceRef {
  const scalars = Object.entries(attributes).map(([name, { value }]) => [name, value?.value])
  return {
    ...{ kind, id, labels, attributes: Object.fromEntries(scalars) },
    ...(end !== undefined && { end }),
    ...(owners.orgId && { org: owners.orgId }),
    ...(owners.projectId && { project: owners.projectId }),
    ...(owners.ownerId && { owner: owners.ownerId }),
  }
}
