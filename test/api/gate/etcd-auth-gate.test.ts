/**
 * The gate of etcd's users on three nodes: what it protects, and what it costs while it is
 * disabled.
 */

import assert from 'node:assert/strict'
import type { X509Certificate } from 'node:crypto'
import { describe, it, mock } from 'node:test'
import { groupActor } from '../../../src/actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import { putOf, writeOf } from '../../../src/actors/chainfire/system/requests.ts'
import type { EtcdAuth } from '../../../src/api/chainfire/auth/components.ts'
import { DENIED, ENABLED_MEANWHILE, NO_USER } from '../../../src/api/chainfire/auth/errors.ts'
import { rowsOf } from '../../../src/api/chainfire/auth/records.ts'
import { ETCD_ERRORS } from '../../../src/api/group/errors.ts'
import { RecordStore } from '../../../src/api/records/record-store.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { NOOP_LOG, NOOP_METER } from '../../../src/base/ports.ts'
import type { AuthChange } from '../../../src/core/chainfire/auth/changes.ts'
import { INITIAL_STATE } from '../../../src/core/chainfire/auth/state.ts'
import { SERVER_CLOCK } from '../../../src/rpc/clock.ts'
import type { InterceptedCall } from '../../../src/rpc/grpc/interceptor.ts'
import { MemoryAccount, MemoryBudget } from '../../../src/rpc/memory-budget.ts'
import { askAsync } from '../../../src/runtime/index.ts'
import { encode, METHODS } from '../../fuzz/messages.ts'
import { etcdAuthOf } from '../../support/client-server.ts'
import { InlineCluster } from '../../support/inline-cluster.ts'
import { RULES } from '../../support/services.ts'

const [N1, N2, N3] = [nodeName('n1'), nodeName('n2'), nodeName('n3')]
const password = { salt: Uint8Array.of(1), hash: EMPTY }
const anyone = () => undefined
const RANGE = 'etcdserverpb.KV/Range'
const DELETE = 'etcdserverpb.KV/DeleteRange'
const ENABLE = { op: 'enable' } as const
const ANONYMOUS_METHODS =
  /^(flaredb|iam|grpc)\.|\.Actors\/|\/(Authenticate|MemberList|ListMembers|CheckRemoval|Status)$/
const KEY = { key: Uint8Array.of(97), rangeEnd: EMPTY }

function callOf(path: string, token?: string) {
  const [service = '', name = ''] = path.split('/')
  const peer = { address: '', certificate: undefined }
  return { method: { service, name }, fields: token ? { token } : {}, peer, caller: undefined }
}

async function setUp() {
  const cluster = new InlineCluster({ nodes: 3 })
  await cluster.leader()
  const auth = etcdAuthOf(cluster, N1)
  const changes: readonly AuthChange[] = [
    { op: 'add-user', user: 'root', password },
    { op: 'add-user', user: 'ada', password },
    { op: 'grant-role', user: 'root', role: 'root' },
    { op: 'add-role', role: 'all' },
    { op: 'grant-role', user: 'ada', role: 'all' },
    {
      op: 'grant-permission',
      role: 'all',
      permission: { type: 'readwrite', key: '\0', rangeEnd: '\0' },
    },
  ]
  for (const change of changes)
    assert.equal(await cluster.resolve(auth.store.change(change, anyone)), undefined)
  const admit = ({ gate }: EtcdAuth, path: string, request: unknown, token?: string) =>
    cluster.resolve(Promise.resolve(gate.admit(callOf(path, token), request)))
  return { cluster, auth, admit }
}

describe("while etcd's authentication is disabled", () => {
  it('a node without a quorum admits reads, also after a restart', async () => {
    const { cluster, admit } = await setUp()
    for (const node of [N1, N2, N3]) cluster.crash(node)
    cluster.start(N3)
    const auth = etcdAuthOf(cluster, N3)
    assert.equal(await admit(auth, RANGE, KEY), undefined)
    assert.equal(auth.gate.admit(callOf(RANGE), KEY), undefined, 'the next request does not wait')
  })

  it("a write needs only Chainfire's quorum, and few wait for it", async () => {
    const { cluster, auth, admit } = await setUp()
    const reads = mock.method(RecordStore.prototype, 'read')
    assert.equal(await admit(auth, DELETE, KEY), undefined)
    assert.equal(reads.mock.callCount(), 0)
    reads.mock.restore()
    for (const node of [N2, N3]) cluster.crash(node)
    const { gate } = etcdAuthOf(cluster, N1)
    const admitLarge = async () => gate.admit({ ...callOf(DELETE), requestBytes: 1e8 }, KEY)
    const [first, second] = await cluster.resolve(Promise.all([admitLarge(), admitLarge()]))
    assert.deepEqual([first, second], [ETCD_ERRORS.noLeader, ETCD_ERRORS.tooManyRequests])
    assert.equal(await cluster.resolve(admitLarge()), ETCD_ERRORS.noLeader)
  })
})

describe('a node that missed AuthEnable', () => {
  it('admits only reads, and withholds their responses once it has later data', async () => {
    const { cluster, auth, admit } = await setUp()
    cluster.crash(N3)
    assert.equal(await cluster.resolve(auth.store.change(ENABLE, anyone)), undefined)
    assert.equal(await admit(etcdAuthOf(cluster, N2), RANGE, KEY), NO_USER)
    for (const node of [N1, N2]) cluster.crash(node)
    cluster.start(N3)
    const late = etcdAuthOf(cluster, N3)
    const admitted: InterceptedCall[] = []
    const decide = async (path: string, request: unknown) => {
      const call = callOf(path)
      if ((await late.gate.admit(call, request)) === undefined) admitted.push(call)
    }
    const put = { request: { $case: 'requestPut', value: { ...KEY, lease: 0n } } }
    const decisions = [decide('etcdserverpb.KV/Txn', { compare: [], success: [], failure: [put] })]
    for (const path of METHODS.keys())
      if (!ANONYMOUS_METHODS.test(path)) decisions.push(decide(path, await emptyRequestOf(path)))
    await cluster.resolve(Promise.all(decisions))
    assert.equal(
      admitted
        .map(({ method }) => method.name)
        .sort()
        .join(),
      'Defragment,GetClusterDiagnostics,GetNodeDiagnostics,Hash,HashKV,Leader,LeaseKeepAlive,Observe,Range,Snapshot,Txn,Watch',
    )
    for (const call of admitted) assert.equal(call.checkResponse?.(), undefined)

    cluster.start(N1)
    await cluster.leader()
    assert.equal(await admit(late, DELETE, KEY), NO_USER)
    await cluster.resolve(cluster.router(N3).alarms())
    // A bug report has no stored data that could be later.
    for (const call of admitted.filter(({ method }) => !method.name.endsWith('Diagnostics')))
      assert.equal(call.checkResponse?.(), ENABLED_MEANWHILE)
  })

  it('withholds the lock from a call that was waiting for it', async () => {
    const { cluster, auth } = await setUp()
    const { gate } = etcdAuthOf(cluster, N1, { clock: { ...SERVER_CLOCK, after: () => () => {} } })
    const waiting: InterceptedCall = Object.assign(callOf('v3lockpb.Lock/Lock'), { abort() {} })
    const admitted = gate.admit(waiting, { name: KEY.key, lease: 0n })
    assert.equal(await cluster.resolve(Promise.resolve(admitted)), undefined)
    assert.equal(await cluster.resolve(auth.store.change(ENABLE, anyone)), undefined)
    assert.equal(waiting.checkResponse?.(), ENABLED_MEANWHILE)
  })

  it('gets the marker although the call was interrupted before it', async () => {
    const { cluster, auth, admit } = await setUp()
    const rows = rowsOf({ ...INITIAL_STATE, mode: 'enabled', epoch: 1 })
    const write = writeOf(
      [],
      rows.map(({ key, value }) => putOf(key, value)),
    )
    await cluster.resolve(
      askAsync(cluster.node(N1).external(1), groupActor.ref(N1, SYSTEM), write, 5000),
    )
    assert.equal(await admit(auth, RANGE, KEY), NO_USER)
    await cluster.resolve(cluster.router(N1).write({ op: 'hash-check' }))
    assert.equal(cluster.authMarkers.get(N1)?.epoch, 1)
  })
})

describe("while etcd's authentication is enabled", () => {
  it("the callers of a grpc-gateway proxy do not get its certificate's user", async () => {
    const { cluster, auth } = await setUp()
    assert.equal(await cluster.resolve(auth.store.change(ENABLE, anyone)), undefined)
    const certificate = { toLegacyObject: () => ({ subject: { CN: 'root' } }) } as X509Certificate
    const admit = (fields: Record<string, string>) => {
      const call = { ...callOf(RANGE), fields, peer: { address: '', certificate } }
      return cluster.resolve(Promise.resolve(auth.gate.admit(call, KEY)))
    }
    assert.equal(await admit({}), undefined)
    assert.equal(await admit({ 'grpcgateway-accept': '*/*' }), NO_USER)
  })

  it('a stream sends nothing after a pause of its node, until its permission is confirmed', async () => {
    const { cluster, auth } = await setUp()
    assert.equal(await cluster.resolve(auth.store.change(ENABLE, anyone)), undefined)
    let nowMs = 0
    const timers: (() => void)[] = []
    const after = (_: number, task: () => void) => {
      timers.push(task)
      return () => {}
    }
    const clock = { ...SERVER_CLOCK, monotonicMs: () => nowMs, after }
    const { gate } = etcdAuthOf(cluster, N1, { clock })
    const certificate = { toLegacyObject: () => ({ subject: { CN: 'ada' } }) } as X509Certificate
    const stream: InterceptedCall = Object.assign(callOf('v3lockpb.Lock/Lock'), {
      ...{ peer: { address: '', certificate }, abort() {}, retained: new Set() },
    })
    const admitted = gate.admit(stream, { name: KEY.key, lease: 0n })
    assert.equal(await cluster.resolve(Promise.resolve(admitted)), undefined)
    assert.equal(stream.checkResponse?.(), undefined)
    nowMs += 5000
    assert.equal(stream.checkResponse?.(), ETCD_ERRORS.timeout)
    for (const task of timers.splice(0)) task()
    await cluster.resolve(Promise.resolve(gate.admit(callOf(RANGE), KEY)))
    assert.equal(stream.checkResponse?.(), undefined)
  })

  it('a node that restarts without a quorum admits nothing', async () => {
    const { cluster, auth, admit } = await setUp()
    assert.equal(await cluster.resolve(auth.store.change(ENABLE, anyone)), undefined)
    for (const node of [N1, N2, N3]) cluster.crash(node)
    cluster.start(N3)
    assert.equal(await admit(etcdAuthOf(cluster, N3), RANGE, KEY), ETCD_ERRORS.noLeader)
  })

  it('a change that was admitted earlier needs root when it commits', async () => {
    const { cluster, auth } = await setUp()
    await cluster.resolve(auth.store.change(ENABLE, anyone))
    const call = callOf('etcdserverpb.Auth/AuthDisable')
    const late = auth.store.change({ op: 'disable' }, (state) =>
      auth.gate.requireRootIn(state, call),
    )
    assert.equal(await cluster.resolve(late), NO_USER)
  })

  it('every RPC needs root, unless it is listed here', async () => {
    const { cluster, auth, admit } = await setUp()
    await cluster.resolve(auth.store.change(ENABLE, anyone))
    await admit(auth, RANGE, KEY)
    const table = auth.cache.latest
    const [ada, root] = ['ada', 'root'].map((name) => auth.tokens.issue(table, table.user(name)!))
    const forUsers = /\.(KV\/(?!Compact)|Watch\/|Lease\/|Lock\/|Election\/|Maintenance\/Alarm)/
    for (const path of [...METHODS.keys(), 'plasma.v1.Future/Method']) {
      const request =
        RULES.has(path) && !ANONYMOUS_METHODS.test(path) ? await emptyRequestOf(path) : {}
      const results = [undefined, ada, root].map((token) =>
        auth.gate.admit(callOf(path, token), request),
      )
      const expected = ANONYMOUS_METHODS.test(path)
        ? []
        : [NO_USER, forUsers.test(path) ? undefined : DENIED]
      assert.deepEqual(results, [expected[0], expected[1], undefined], path)
    }
  })
})

it("a user's connection is trusted before its first request has arrived", async () => {
  const { cluster, auth, admit } = await setUp()
  await cluster.resolve(auth.store.change(ENABLE, anyone))
  await admit(auth, RANGE, KEY)
  const table = auth.cache.latest
  const isTrusted = (token: string): boolean => {
    const account = new MemoryAccount(
      new MemoryBudget({ limitBytes: 1, meter: NOOP_METER, log: NOOP_LOG }),
    )
    const { fields, peer } = callOf(RANGE, token)
    auth.gate.identify?.({ fields, peer: { ...peer, account } })
    return account.isTrusted
  }
  assert.equal(isTrusted('forged'), false)
  assert.equal(isTrusted(auth.tokens.issue(table, table.user('ada')!)), true)
})

it("another machine gets only what etcd's users protect, and only while they do", async () => {
  const { cluster, auth: local, admit } = await setUp()
  const remote = etcdAuthOf(cluster, N1, { isRemote: () => true })
  const admitted = async (token?: string): Promise<string[]> => {
    const paths: string[] = []
    for (const path of METHODS.keys()) {
      const request = RULES.has(path) ? await emptyRequestOf(path).catch(() => ({})) : {}
      if ((await admit(remote, path, request, token)) === undefined) paths.push(path)
    }
    return paths
  }
  const harmless =
    /^grpc\.|Auth\/Authenticate$|\/(MemberList|ListMembers|CheckRemoval)$|Maintenance\/Status$/
  const all = [...METHODS.keys()]
  assert.deepEqual(
    await admitted(),
    all.filter((path) => harmless.test(path)),
  )

  await cluster.resolve(local.store.change(ENABLE, anyone))
  await admit(remote, RANGE, KEY)
  const table = remote.cache.latest
  const root = remote.tokens.issue(table, table.user('root')!)
  assert.deepEqual(
    await admitted(root),
    all.filter((path) => !/^(flaredb|iam)\.|\.(Actors|Deployments)\//.test(path)),
  )
})

async function emptyRequestOf(path: string): Promise<unknown> {
  const { parent, localName, input } = METHODS.get(path)!
  const generated = await import(`../../../generated/proto/${parent.file.name}.ts`)
  const { requestType } = generated[`${parent.name}Definition`].methods[localName]
  return requestType.decode(encode(input, {}))
}
