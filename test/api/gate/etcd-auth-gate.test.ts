/** The gate of etcd's users on three nodes: what it protects, and what it costs while it is disabled. */

import assert from 'node:assert/strict'
import type { X509Certificate } from 'node:crypto'
import { describe, it } from 'node:test'
import { DENIED, NO_USER } from '../../../src/api/chainfire/auth/errors.ts'
import type { RequestedChange } from '../../../src/api/chainfire/auth/store.ts'
import { ETCD_ERRORS } from '../../../src/api/chainfire/errors.ts'
import type { EtcdAuth } from '../../../src/api/gate/etcd-auth.ts'
import { RULES } from '../../../src/api/gate/rules.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { encode, METHODS } from '../../fuzz/messages.ts'
import { etcdAuthOf } from '../../support/client-server.ts'
import { InlineCluster } from '../../support/inline-cluster.ts'

const [N1, N2, N3] = [nodeName('n1'), nodeName('n2'), nodeName('n3')]
const password = { salt: Uint8Array.of(1), hash: EMPTY }
const anyone = () => undefined
const RANGE = 'etcdserverpb.KV/Range'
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
  const changes: readonly RequestedChange[] = [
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
  it('a node without a quorum admits requests, also after a restart', async () => {
    const { cluster, admit } = await setUp()
    for (const node of [N1, N2, N3]) cluster.crash(node)
    cluster.start(N3)
    const auth = etcdAuthOf(cluster, N3)
    assert.equal(await admit(auth, RANGE, KEY), undefined)
    assert.equal(auth.gate.admit(callOf(RANGE), KEY), undefined, 'the next request does not wait')
  })

  it('enabling fails, and changes nothing, if a member is down', async () => {
    const { cluster, auth } = await setUp()
    cluster.crash(N3)
    const rejection = await cluster.resolve(auth.store.enable(anyone))
    assert.match(rejection?.message ?? '', /member n3 did not confirm/)
    assert.partialDeepStrictEqual(await cluster.resolve(auth.store.read()), { mode: 'disabled' })
  })

  it('enabling fails while a node that the system group has removed is still leaving', async () => {
    const { cluster } = await setUp()
    const roster = cluster.roster(N1)!
    const leaving = { ...roster.members[0]!, name: nodeName('n4'), state: 'leaving' } as const
    const members = [...roster.members, leaving]
    const { store } = etcdAuthOf(cluster, N1, { roster: () => ({ ...roster, members }) })
    const rejection = await cluster.resolve(store.enable(anyone))
    assert.match(rejection?.message ?? '', /member n4 did not confirm/)
  })
})

describe("while etcd's authentication is enabled", () => {
  it("the callers of a grpc-gateway proxy do not get its certificate's user", async () => {
    const { cluster, auth } = await setUp()
    assert.equal(await cluster.resolve(auth.store.enable(anyone)), undefined)
    const certificate = { toLegacyObject: () => ({ subject: { CN: 'root' } }) } as X509Certificate
    const admit = (fields: Record<string, string>) => {
      const call = { ...callOf(RANGE), fields, peer: { address: '', certificate } }
      return cluster.resolve(Promise.resolve(auth.gate.admit(call, KEY)))
    }
    assert.equal(await admit({}), undefined)
    assert.equal(await admit({ 'grpcgateway-accept': '*/*' }), NO_USER)
  })

  it('a node that restarts without a quorum admits nothing', async () => {
    const { cluster, auth, admit } = await setUp()
    assert.equal(await cluster.resolve(auth.store.enable(anyone)), undefined)
    for (const node of [N1, N2, N3]) cluster.crash(node)
    cluster.start(N3)
    assert.equal(await admit(etcdAuthOf(cluster, N3), RANGE, KEY), ETCD_ERRORS.noLeader)
  })

  it('a change that was admitted earlier needs root when it commits', async () => {
    const { cluster, auth } = await setUp()
    await cluster.resolve(auth.store.enable(anyone))
    const call = callOf('etcdserverpb.Auth/AuthDisable')
    const late = auth.store.change({ op: 'disable' }, (state) =>
      auth.gate.requireRootIn(state, call),
    )
    assert.equal(await cluster.resolve(late), NO_USER)
  })

  it('every RPC needs root, unless it is listed here', async () => {
    const { cluster, auth, admit } = await setUp()
    await cluster.resolve(auth.store.enable(anyone))
    await admit(auth, RANGE, KEY)
    const table = auth.cache.latest
    const [ada, root] = ['ada', 'root'].map((name) => auth.tokens.issue(table, table.user(name)!))
    const open =
      /^(flaredb|iam|grpc)\.|\.Actors\/|\/(Authenticate|MemberList|ListMembers|CheckRemoval|Status)$/
    const forUsers = /\.(KV\/(?!Compact)|Watch\/|Lease\/|Lock\/|Election\/|Maintenance\/Alarm)/
    for (const path of [...METHODS.keys(), 'plasma.v1.Future/Method']) {
      const request = RULES.has(path) && !open.test(path) ? await emptyRequestOf(path) : {}
      const results = [undefined, ada, root].map((token) =>
        auth.gate.admit(callOf(path, token), request),
      )
      const expected = open.test(path) ? [] : [NO_USER, forUsers.test(path) ? undefined : DENIED]
      assert.deepEqual(results, [expected[0], expected[1], undefined], path)
    }
  })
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

  await cluster.resolve(local.store.enable(anyone))
  await admit(remote, RANGE, KEY)
  const table = remote.cache.latest
  const root = remote.tokens.issue(table, table.user('root')!)
  assert.deepEqual(
    await admitted(root),
    all.filter((path) => !/^(flaredb|iam)\.|\.Actors\//.test(path)),
  )
})

async function emptyRequestOf(path: string): Promise<unknown> {
  const { parent, localName, input } = METHODS.get(path)!
  const generated = await import(`../../../src/rpc/proto/${parent.file.name}.ts`)
  const { requestType } = generated[`${parent.name}Definition`].methods[localName]
  return requestType.decode(encode(input, {}))
}
