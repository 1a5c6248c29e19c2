/**
 * Valid requests for the fuzzer to start from, and the objects that they refer to. An RPC without
 * an entry starts from `defaultsOf`, and must not write.
 */

import assert from 'node:assert/strict'
import {
  type DescMessage,
  type DescMethod,
  fromBinary,
  ScalarType,
  toJson,
} from '@bufbuild/protobuf'
import { AUTH_SEEDS } from './auth-seeds.ts'
import { encode, METHODS, type Tree } from './messages.ts'
import type { Access, Target } from './target.ts'

export interface Seed {
  /** The prefix of the entries of `State` that an accepted request may change. */
  readonly writes?: string
  /** If set, the reason why even the unmodified request is rejected. */
  readonly rejected?: string
  /** With the other kind of access, even the unmodified request is rejected. */
  readonly onlyWith?: Access
  /** Even a rejected request may extend the chain of administrative changes. */
  readonly audited?: true
  /** Returns the fields that override the defaults. `unique` differs in each call. */
  request?(target: Target, unique: number): Tree | Promise<Tree>
  /** Undoes what an accepted request may have done to later ones. */
  undo?(target: Target): Promise<void>
}

export const STRONG = 'strong'
export const EVENTUAL = 'eventual'
const LEASE = 7n
const LONGEST_KEY = new Uint8Array(8192).fill(0x62)

/** Sends a request that must succeed. Returns the response in protobuf's JSON mapping. */
// biome-ignore lint/suspicious/noExplicitAny: the shape depends on the method
export async function callOk(target: Target, name: string, request: Tree = {}): Promise<any> {
  const { input, output } = METHODS.get(name) as DescMethod
  const reply = await target.call(name, [encode(input, request)])
  assert.equal(reply.code, 0, `${name}: ${reply.text}`)
  return toJson(output, fromBinary(output, reply.message as Uint8Array))
}

const create = (target: Target, ...records: Tree[]) =>
  callOk(target, 'iam.v1.IamAdmin/Change', {
    operations: records.map((record) => ({ create: record })),
  })

const CI = { kind: 2, id: 'acme/ci' }
const SUBJECT = 'service-account/acme/ci'
const CONDITION = { test: { key: 'request.ip', is: 'ip-in', texts: ['10.0.0.0/8'] } }
const PERMISSION = { actions: ['compute:vm:*'], resources: ['vm/*'], condition: CONDITION }
const VM = { kind: 'vm', id: 'web', org_id: 'acme', project_id: 'shop' }
/** An authorization request. */
const AUTHZ_REQUEST = { principal: CI, action: 'compute:vm:start', resource: VM }

export async function populate(target: Target): Promise<void> {
  await callOk(target, 'etcdserverpb.Lease/LeaseGrant', { ID: LEASE, TTL: 1_000_000n })
  await callOk(target, 'etcdserverpb.KV/Put', { key: 'k', value: 'v' })
  // The first use creates the namespace `default`.
  await callOk(target, 'flaredb.v1.Kv/Put', { key: 'k' })
  await callOk(target, 'flaredb.v1.Admin/CreateNamespace', { name: STRONG })
  await callOk(target, 'flaredb.v1.Admin/CreateNamespace', { name: EVENTUAL, mode: 1 })
  const ops = [LONGEST_KEY, 'k', 'l'].map((key) => ({ key, put: 'v' }))
  await callOk(target, 'flaredb.v1.Kv/Batch', { namespace: STRONG, ops })
  await callOk(target, 'flaredb.v1.KvRaw/RawBatchWrite', { namespace: EVENTUAL, ops })
  await callOk(target, 'plasma.v1.Actors/Call', await deposit(target))
  await create(
    target,
    { org: { id: 'acme' } },
    { project: { id: 'acme/shop' } },
    { service_account: { id: 'acme/ci' } },
    { user: { id: 'ada' } },
    { role: { id: 'acme/operator', permissions: [{ actions: ['compute:vm:*'] }] } },
    { binding: { id: 'acme/b', principal: CI, role: 'acme/operator', scope: { org: 'acme' } } },
  )
}

const DEFAULTS: Tree = {
  key: 'k',
  value: 'v',
  keys: ['k'],
  start_key: 'a',
  end_key: 'z',
  namespace: STRONG,
}

/** Valid values for the field names that many requests share. */
export function defaultsOf(type: DescMessage): Tree {
  const usable = type.fields.filter(
    (field) => field.name in DEFAULTS && field.scalar !== ScalarType.BOOL,
  )
  return Object.fromEntries(usable.map(({ name }) => [name, DEFAULTS[name]]))
}

const timestamp = async (target: Target): Promise<bigint> =>
  BigInt((await callOk(target, 'flaredb.v1.Txn/Begin')).start)

const reservation = async (target: Target) => ({
  first_start: await timestamp(target),
  keys: [{ namespace: STRONG, key: 'reserved' }],
})

const session = async (target: Target): Promise<Tree> => ({
  session: { session: await timestamp(target), sequence: 1n, answered_below: 1n },
})

const ACCOUNT = { kind: 'account', key: 'k' }

async function deposit(target: Target): Promise<Tree> {
  const { session } = await callOk(target, 'plasma.v1.Actors/OpenSession')
  const id = { session: Buffer.from(session, 'base64'), sequence: 1n, acked_below: 1n }
  return { ...ACCOUNT, ...id, handler: 'deposit', input: '{"amount":1}' }
}

const version = async (target: Target, key: string): Promise<bigint> =>
  BigInt((await callOk(target, 'flaredb.v1.Kv/Put', { namespace: STRONG, key })).version)

async function region(target: Target): Promise<Tree> {
  const { regions } = await callOk(target, 'flaredb.v1.Admin/Regions', { namespace: STRONG })
  return { region: BigInt(regions[0].id) }
}

export const accessToken = async (target: Target): Promise<string> =>
  (await callOk(target, 'iam.v1.IamToken/IssueToken', { secret: target.secret })).accessToken

const reads = (...requests: Tree[]): Seed[] =>
  requests.map((request) => ({ request: () => request }))
const writes = (prefix: string, ...requests: NonNullable<Seed['request']>[]): Seed[] =>
  requests.map((request) => ({ writes: prefix, request }))

const audited = (seed: Seed): Seed[] => [{ ...seed, audited: true }]

const ISSUER = {
  id: 'corp',
  issuer: 'https://login.example',
  audience: 'plasma',
  required: [{ claim: 'groups', values: ['ops'] }],
  origins: ['https://login.example'],
}

/** One new record of each kind. */
export const recordsOf = (n: number): readonly Tree[] => [
  { org: { id: `o${n}` } },
  { project: { id: `acme/p${n}`, resources: [`key/p${n}/*`] } },
  { user: { id: `u${n}` } },
  { service_account: { id: `acme/s${n}` } },
  { group: { id: `acme/g${n}`, members: [CI] } },
  { role: { id: `acme/r${n}`, permissions: [PERMISSION] } },
  {
    binding: {
      principal: CI,
      role: 'acme/operator',
      scope: { org: 'acme', project: 'shop', resource: { kind: 'vm', id: 'web' } },
      condition: { test: { key: 'request.time', is: 'time-of-day', minutes: { from: 1, to: 2 } } },
    },
  },
  {
    guardrail: {
      id: `acme/x${n}`,
      scope: { org: 'acme' },
      permissions: [
        {
          ...PERMISSION,
          condition: { test: { key: 'request.time', is: 'date-after', number: 1 } },
        },
      ],
    },
  },
]

const peerUrls = (unique: number): Tree => ({ peerURLs: [`http://peer${unique}:2380`] })

async function newLearner(target: Target, unique: number): Promise<bigint> {
  const request = { ...peerUrls(unique), isLearner: true }
  return BigInt((await callOk(target, 'etcdserverpb.Cluster/MemberAdd', request)).member.ID)
}

/** Deletes all keys first, so that the call does not wait whatever its name and lease are. */
async function emptyQueue(target: Target): Promise<Tree> {
  await callOk(target, 'etcdserverpb.KV/DeleteRange', { key: '\0', range_end: '\0' })
  return { name: 'q', lease: LEASE }
}

async function elected(target: Target): Promise<Tree> {
  const request = await emptyQueue(target)
  const { leader } = await callOk(target, 'v3electionpb.Election/Campaign', request)
  return { leader: { ...request, key: `q/${LEASE}`, rev: BigInt(leader.rev) } }
}

const OF_LEADER: Seed = { request: (target) => elected(target).then(() => ({ name: 'q' })) }

const KEYS = 'etcd/key/'
const ROWS = 'rows/'
const RAW = { namespace: EVENTUAL }
const PUT = { key: 'k', put: 'v' }
const COMPARE = { key: 'k', target: 0, result: 1, version: -1n }

async function disarmAll(target: Target): Promise<void> {
  const name = 'etcdserverpb.Maintenance/Alarm'
  for (const { memberID = 0, alarm } of (await callOk(target, name)).alarms ?? []) {
    await callOk(target, name, {
      action: 2,
      memberID: BigInt(memberID),
      alarm: alarm === 'NOSPACE' ? 1 : 2,
    })
  }
}

export const SEEDS: Readonly<Record<string, readonly Seed[]>> = {
  'etcdserverpb.KV/Put': writes(KEYS, () => ({ lease: LEASE })),
  'etcdserverpb.KV/DeleteRange': writes(KEYS, () => ({})),
  'etcdserverpb.KV/Txn': writes(KEYS, () => ({
    compare: [COMPARE],
    success: [{ request_put: { key: 'k', value: 'v' } }, { request_range: { key: 'k' } }],
    failure: [{ request_delete_range: { key: 'k' } }],
  })),
  'etcdserverpb.KV/Compact': writes(KEYS, async (target) => ({
    revision: BigInt((await callOk(target, 'etcdserverpb.KV/Put', { key: 'k' })).header.revision),
  })),
  'etcdserverpb.Maintenance/Alarm': [
    { request: () => ({ action: 1, memberID: 5n, alarm: 1 }), undo: disarmAll },
  ],
  'etcdserverpb.Maintenance/MoveLeader': [
    {
      request: async (target) => ({
        targetID: BigInt((await callOk(target, 'etcdserverpb.Maintenance/Status')).leader),
      }),
    },
  ],
  'etcdserverpb.Maintenance/Downgrade': [
    { rejected: 'no version is a valid target', request: () => ({ version: '3.5' }) },
  ],
  'etcdserverpb.Watch/Watch': reads({ create_request: { key: 'k' } }),
  'etcdserverpb.Lease/LeaseGrant': writes('etcd/lease/', () => ({ TTL: 100n })),
  'etcdserverpb.Lease/LeaseRevoke': writes('etcd/', async (target) => ({
    ID: BigInt((await callOk(target, 'etcdserverpb.Lease/LeaseGrant', { TTL: 100n })).ID),
  })),
  'etcdserverpb.Lease/LeaseKeepAlive': reads({ ID: LEASE }),
  'etcdserverpb.Lease/LeaseTimeToLive': reads({ ID: LEASE }),
  'v3lockpb.Lock/Lock': writes('etcd/', emptyQueue),
  'v3lockpb.Lock/Unlock': writes(KEYS, () => ({})),
  'v3electionpb.Election/Campaign': writes('etcd/', emptyQueue),
  'v3electionpb.Election/Proclaim': writes('etcd/', elected),
  'v3electionpb.Election/Leader': [OF_LEADER],
  'v3electionpb.Election/Observe': [OF_LEADER],
  'v3electionpb.Election/Resign': writes(KEYS, elected),
  'etcdserverpb.Maintenance/Snapshot': audited({}),
  'etcdserverpb.Cluster/MemberAdd': audited({ request: (_, n) => peerUrls(n) }),
  'etcdserverpb.Cluster/MemberUpdate': audited({
    request: async (target, n) => ({ ID: await newLearner(target, n), ...peerUrls(-n) }),
  }),
  'etcdserverpb.Cluster/MemberRemove': audited({
    request: async (target, n) => ({ ID: await newLearner(target, n) }),
  }),
  'etcdserverpb.Cluster/MemberPromote': audited({
    rejected: 'the learner has not started',
    request: async (target, n) => ({ ID: await newLearner(target, n) }),
  }),
  'plasma.v1.Membership/AddMember': audited({
    request: (_, n) => ({ name: `new${n}`, role: 'store' }),
  }),
  'plasma.v1.Membership/PromoteMember': audited({
    rejected: 'it is a voter already',
    request: () => ({ member: 'n2' }),
  }),
  'plasma.v1.Membership/RemoveMember': audited({
    request: async (target, n) => ({ member: (await newLearner(target, n)).toString(16) }),
  }),
  'plasma.v1.Membership/CreateInvite': audited({
    request: () => ({ role: 'learner', lifetime_seconds: 1 }),
  }),
  'plasma.v1.Membership/RevokeInvite': audited({
    request: async (target) => ({
      id: (await callOk(target, 'plasma.v1.Membership/CreateInvite', { lifetime_seconds: 1 }))
        .invite.id,
    }),
  }),
  'plasma.v1.Membership/RevokeCertificate': audited({
    request: (_, n) => ({ id: n.toString(16).padStart(16, '0'), holder: 'user/ada' }),
  }),
  'plasma.v1.Membership/ListRevokedCertificates': audited({}),
  'plasma.v1.Membership/GetClusterDiagnostics': [{}],
  'plasma.v1.Membership/GetNodeDiagnostics': [{ request: () => ({ node: 'n1' }) }],
  'plasma.v1.Membership/GetUpgradeStatus': audited({}),
  'plasma.v1.Membership/FinalizeUpgrade': audited({}),
  'plasma.v1.Membership/ListInvites': audited({}),
  'plasma.v1.Deployments/Upload': [
    {
      writes: 'deploy/',
      request: () => ({ hash: 'a'.repeat(64), bytes: 1, chunk: new Uint8Array(1) }),
    },
  ],
  'plasma.v1.Deployments/Deploy': [
    { rejected: 'nothing was deployed', request: () => ({ number: 1 }) },
    { rejected: 'these nodes load no code', request: () => ({ hash: 'a'.repeat(64), file: 'a' }) },
  ],
  'plasma.v1.Deployments/Check': [{ rejected: 'nothing was deployed', request: () => ({}) }],
  'plasma.v1.Import/Step': [
    { request: () => ({}) },
    { rejected: 'the store has keys', request: () => ({ start: { source: 1n, run: 1n } }) },
    {
      rejected: 'no import is running',
      request: () => {
        const changes = [{ key: 'k', create_revision: 9n, mod_revision: 9n, version: 1n }]
        const leases = [{ id: 1n, ttl: 1n }]
        return {
          copy: { run: 1n, sequence: 1n, revision: 9n, changes, leases, ended_leases: [2n] },
        }
      },
    },
    {
      rejected: 'no import is running',
      request: () => ({ end: { run: 1n, sequence: 1n, revision: 9n } }),
    },
  ],
  'plasma.v1.Actors/Call': writes(
    'actors/',
    async (target, unique) => ({ ...(await deposit(target)), idempotency_key: `key-${unique}` }),
    async (target) => ({ ...(await deposit(target)), handler: '$replay', input: '1' }),
  ),
  'plasma.v1.ActorBatches/Call': writes('actors/', async (target) => {
    const { input } = METHODS.get('plasma.v1.Actors/Call') as DescMethod
    return { calls: [encode(input, await deposit(target)), encode(input, ACCOUNT)] }
  }),
  'plasma.v1.Actors/Subscribe': reads({ ...ACCOUNT, after: 0 }),
  'plasma.v1.Actors/Attach': Object.entries({
    watch: 'the handler is not a query',
    stream: 'the kind has no such effect',
    connect: 'the kind takes no connections',
    wait: 'no call has this wait',
  }).map(([type, rejected]) => ({
    rejected,
    request: () => ({ ...ACCOUNT, type, name: 'deposit', input: '{"amount":1}', wait: '$.1' }),
  })),
  'plasma.v1.Actors/Export': reads({ selections: [ACCOUNT, { kind: 'account', is_prefix: true }] }),
  // A worker that leaves does not wait for work.
  'plasma.v1.Actors/Poll': reads({ queue: 'images', worker: 'w', effects: ['resize'], max: 0 }),
  'plasma.v1.Actors/Report': ['complete', 'save'].map((type) => ({
    rejected: 'there is no such attempt',
    request: () => ({ queue: 'images', attempt: 'account.61.1.1.1', type, body: '1', name: 'n' }),
  })),
  'plasma.v1.Actors/Pause': [
    {
      request: () => ({ scope: 'effect', name: 'a b', is_paused: true }),
      rejected: 'there is no such effect',
    },
  ],
  'plasma.v1.Actors/CallLocal': [{ rejected: 'node-local actors were removed' }],
  'plasma.v1.Actors/Inspect': reads(
    ACCOUNT,
    { kind: 'machine', key: 'acme/shop/web' },
    { ...ACCOUNT, rows: { collection: 'log', after: '[1,"a"]', limit: 10 } },
    { ...ACCOUNT, rows: { collection: '$dead-letters', after: '1' } },
  ),
  'plasma.v1.Actors/List': reads(
    { kind: 'account', prefix: 'a', after: 'a' },
    { kind: 'machine', prefix: 'acme/shop/' },
  ),
  'plasma.v1.Actors/Search': [
    { request: () => ({ kind: 'account', index: 'balance' }), rejected: 'it has no index' },
  ],
  ...AUTH_SEEDS,
  'etcdserverpb.Auth/Authenticate': [
    {
      rejected: 'with open access, authentication is not enabled',
      request: ({ secret }) => ({ name: 'root', password: secret }),
    },
  ],

  'flaredb.v1.KvRaw/RawPut': writes(ROWS, () => RAW),
  'flaredb.v1.KvRaw/RawGet': reads(RAW),
  'flaredb.v1.KvRaw/RawScan': reads({ ...RAW, limit: 1 }, { ...RAW, limit: 1, reverse: true }),
  'flaredb.v1.KvRaw/RawDelete': writes(ROWS, () => RAW),
  'flaredb.v1.KvRaw/RawBatchGet': reads(RAW),
  'flaredb.v1.KvRaw/RawBatchWrite': writes(ROWS, () => ({ ...RAW, ops: [PUT] })),
  'flaredb.v1.KvCas/CompareAndSwap': writes(ROWS, async (target) => ({
    ...(await session(target)),
    expected_version: await version(target, 'k'),
  })),
  'flaredb.v1.KvCas/Scan': reads({ limit: 1 }),
  'flaredb.v1.KvCas/Delete': writes(ROWS, async (target) => ({
    ...(await session(target)),
    expected_version: await version(target, 'k'),
  })),
  'flaredb.v1.Kv/Put': writes(ROWS, session),
  'flaredb.v1.Kv/Delete': writes(ROWS, session),
  'flaredb.v1.Kv/Batch': writes(ROWS, async (target) => ({
    ...(await session(target)),
    ops: [PUT],
  })),
  'flaredb.v1.Kv/Scan': reads({ limit: 1 }, { limit: 1, reverse: true }),
  'flaredb.v1.Kv/DeleteRange': writes(ROWS, async (target) => {
    const ops = [LONGEST_KEY, 'k'].map((key) => ({ key, put: 'v' }))
    await callOk(target, 'flaredb.v1.Kv/Batch', { namespace: STRONG, ops })
    return { limit: 1 }
  }),
  'flaredb.v1.Txn/Get': [{ request: async (target) => ({ at: await timestamp(target) }) }],
  'flaredb.v1.Txn/Scan': [
    { request: async (target) => ({ at: await timestamp(target), limit: 1 }) },
  ],
  'flaredb.v1.Txn/Commit': writes(ROWS, async (target) => ({
    start: await timestamp(target),
    mutations: [STRONG, ''].map((namespace) => ({ namespace, key: 'k', value: 'v' })),
  })),
  'flaredb.v1.Txn/Retry': [{ request: reservation }],
  'flaredb.v1.Txn/Release': [{ request: reservation }],
  'flaredb.v1.Admin/CreateNamespace': writes('placement/', (_, n) => ({ name: `n${n}` })),
  'flaredb.v1.Admin/DropNamespace': writes('placement/', async (target, n) => {
    await callOk(target, 'flaredb.v1.Admin/CreateNamespace', { name: `n${n}` })
    return { name: `n${n}` }
  }),
  'flaredb.v1.Admin/LimitNamespace': writes('placement/', () => ({ name: STRONG })),
  'flaredb.v1.Admin/UpdateNamespaceMode': writes('', () => ({ mode: 'strong' })),
  'flaredb.v1.Admin/Regions': reads({ namespace: undefined, limit: 1 }),
  'flaredb.v1.Admin/Split': [{ request: region }],
  'flaredb.v1.Admin/Transfer': [
    { request: async (target) => ({ ...(await region(target)), to: 'n2' }) },
  ],
  'flaredb.v1.Admin/Move': [
    {
      rejected: 'every store has a replica already',
      request: async (target) => ({ ...(await region(target)), from: 'n1', to: 'n2' }),
    },
  ],
  'flaredb.v1.Admin/Merge': [
    {
      rejected: 'the regions are of two namespaces',
      request: async (target) => ({ ...(await region(target)), into: 1n }),
    },
  ],
  'flaredb.v1.Admin/Explain': [{ request: region }],
  'flaredb.v1.Admin/Digest': [{ request: region }],
  'flaredb.v1.Admin/Recover': audited({
    writes: 'placement/',
    request: () => ({ stores: [], force: true }),
  }),
  'flaredb.v1.Admin/SetStore': writes('placement/', () => ({ name: 'n3' })),

  'iam.v1.IamAuthz/Authorize': reads({ ...AUTHZ_REQUEST, scope: 'compute:vm:*@vm/w*' }),
  'iam.v1.IamAuthz/BatchAuthorize': reads({ requests: [AUTHZ_REQUEST] }),
  'iam.v1.IamAuthz/Explain': reads(AUTHZ_REQUEST),
  'iam.v1.IamAuthz/WhoCan': reads({ action: AUTHZ_REQUEST.action, resource: VM, page_size: 1 }),
  'iam.v1.IamAuthz/WhatCan': reads({ principal: CI, resource: VM, page_size: 1 }),
  'iam.v1.IamAuthz/Simulate': reads({
    operations: [{ create: { role: { id: 'acme/tried', permissions: [PERMISSION] } } }],
    questions: [AUTHZ_REQUEST],
  }),
  'iam.v1.IamAdmin/Get': reads({ kind: 'org', id: 'acme' }),
  'iam.v1.IamAdmin/List': reads({ kind: 'user', page_size: 1 }),
  'iam.v1.IamAdmin/Change': writes(
    'iam/',
    ...recordsOf(0).map((_, kind) => (_: Target, n: number) => ({
      operations: [{ create: recordsOf(n)[kind] }],
    })),
    () => ({ operations: [{ update: { project: { id: 'acme/shop' } } }] }),
    async (target, n) => {
      await create(target, { org: { id: `o${n}` } })
      return { operations: [{ delete: { kind: 'org', id: `o${n}` } }] }
    },
  ),
  'iam.v1.IamToken/IssueToken': [{ request: ({ secret }) => ({ secret, scope: 'compute:vm:*' }) }],
  'iam.v1.IamToken/RevokeToken': writes('iam/', async (target) => ({
    token: await accessToken(target),
  })),
  'iam.v1.IamCredentials/CreateCredential': writes('iam/', () => ({ principal: SUBJECT })),
  'iam.v1.IamCredentials/ListCredentials': reads({ principal: SUBJECT }),
  'iam.v1.IamCredentials/DeleteCredential': writes('iam/', async (target) => {
    const principal = { principal: SUBJECT }
    const { id } = await callOk(target, 'iam.v1.IamCredentials/CreateCredential', principal)
    return { ...principal, id }
  }),
  'iam.v1.IamCredentials/RevokeAll': writes('iam/', () => ({ principal: SUBJECT })),
  'iam.v1.IamCredentials/PutIssuer': writes('iam/', () => ISSUER),
  'iam.v1.IamCredentials/DeleteIssuer': writes('iam/', async (target) => {
    await callOk(target, 'iam.v1.IamCredentials/PutIssuer', ISSUER)
    return { id: ISSUER.id }
  }),
  'iam.v1.IamAudit/ListAudit': reads({ node: 'admin', limit: 1 }, { limit: 1 }),

  'grpc.reflection.v1.ServerReflection/ServerReflectionInfo': reads({ list_services: '' }),
}
