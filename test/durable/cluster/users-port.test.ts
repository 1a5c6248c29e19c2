/** The port for end users on real nodes. The tests of each cluster depend on their order. */

// @covers end-users src/node/client-server.ts

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it, type TestContext } from 'node:test'
import { WebSocket } from 'ws'
import type { ClientTls } from '../../../src/client/endpoints.ts'
import { connect } from '../../../src/client/index.ts'
import { connect as connectBrowser } from '../../../src/durable/client/browser/index.ts'
import { type Issuer, startIssuer } from '../../../src/local/issuer.ts'
import { CERTIFICATES, clientTls, TestCluster, until } from '../../support/cluster.ts'
import { createFirstAdministrator, startIamCluster } from '../../support/iam-cluster.ts'
import { fetchPage } from '../../support/page.ts'
import type { room } from '../support/room-actors.ts'

type Room = typeof room

const WAIT_MS = 60_000
const ORIGIN = 'https://app.example'
const ROOMS = `actors=["${join(import.meta.dirname, '../support/room-actors.ts')}"]`
const WHOAMI = '/v1/actors/room/ada/whoami'
const ONLY_USERS = /this port is for end users/

const OTHER_PATHS = [
  ...[
    '/metrics',
    '/version',
    '/health',
    '/status',
    '/cluster',
    '/deployments',
    '/console',
    '/v1/counts',
    '/v1/pauses',
  ],
  ...['/v1/kinds', '/v1/kinds/room/actors', '/v1/kinds/room/indexes/any', '/v1/openapi.json'],
  ...['/v1/iam/orgs', '/v3/kv/range', '/oauth/token', '/debug/faults/crash-shard'],
]

/** With `hasIam`, its actors belong to projects. */
const noteSource = (hasIam: boolean): string => `
import { defineDurableActor, handler, z } from 'plasma-cluster/actors'
export const note = defineDurableActor({
  kind: 'note',
  ${hasIam ? "iam: { resource: 'note', read: 'app:note:get', actions: { add: 'app:note:add' } }," : ''}
  state: z.object({ count: z.number().default(0) }),
  authorize: () => true,
  handlers: { add: handler(z.void(), (state) => ++state.count) },
})`

async function deployNotes(cluster: TestCluster, hasIam: boolean): Promise<void> {
  const file = join(cluster.directory, 'note.ts')
  writeFileSync(file, noteSource(hasIam))
  await cluster.run(['deploy', file])
}

interface Caller {
  readonly address: string
  readonly token?: string
  readonly tls?: ClientTls | undefined
}

async function http(caller: Caller, path: string, method = 'POST'): Promise<string> {
  const { status, body } = await fetchPage({ ...caller, path, method })
  return `${status} ${body}`
}

function grpcOf(t: TestContext, { address, ...credentials }: Caller) {
  const client = connect({ endpoints: [address], timeoutMs: WAIT_MS, ...credentials })
  t.after(() => client.close())
  return client
}

/** Returns the answer to the socket's `auth`. */
async function logIn({ address, token, tls }: Caller): Promise<string> {
  const socket = new WebSocket(`${tls ? 'wss' : 'ws'}://${address}/v1/socket`, { ...tls })
  await once(socket, 'open')
  socket.send(`${JSON.stringify({ type: 'auth', token })}\n`)
  const [answer] = await once(socket, 'message')
  socket.terminate()
  return `${answer}`
}

async function assertRefused(t: TestContext, caller: Caller): Promise<void> {
  assert.match(await http(caller, WHOAMI), /^401 .*this port is for end users/)
  assert.match(await http(caller, '/v1/actors/room/ada/events', 'GET'), /^401 /)
  assert.match(await logIn(caller), ONLY_USERS)
  await assert.rejects(grpcOf(t, caller).actors.call('room', 'ada', 'whoami'), ONLY_USERS)
}

async function assertNothingElse(t: TestContext, caller: Caller): Promise<void> {
  for (const path of OTHER_PATHS) {
    for (const method of ['GET', 'POST'])
      assert.match(await http(caller, path, method), /^404 /, `${method} ${path}`)
  }
  // As a call, the path would be valid.
  assert.match(await http(caller, '/v1/actors/room/ada/state', 'GET'), /^405 /)
  const client = grpcOf(t, caller)
  await assert.rejects(client.kv.get('key'), /unknown service/)
  await assert.rejects(client.actors.inspect('room', 'ada'), /unknown method/)
}

let issuer: Issuer
before(async () => {
  issuer = await startIssuer()
})
after(() => issuer.close())

describe('the port for end users, on three open nodes', { timeout: 300_000 }, () => {
  let cluster: TestCluster
  /** A node that does not run the actors, so that every reply crosses a link. */
  let node: number
  let ada: Caller & { readonly token: string }

  before(async () => {
    const sets = [ROOMS, ...issuer.sets, `client.allowedOrigins=[${ORIGIN}]`, 'debug.faults=true']
    cluster = await TestCluster.start({ sets: [...sets, 'userThreads=1'], usersPort: true })
    const operator = connect({ endpoints: [...cluster.endpoints], timeoutMs: WAIT_MS })
    await operator.actors.call('room', 'ada', 'write', 'first').finally(() => operator.close())
    const isHost = async (i: number) =>
      /^plasma_actor_active{.*} [1-9]/m.test((await cluster.monitoringPage(i, '/metrics')).body)
    await until(
      WAIT_MS,
      () => 'no node runs the actor',
      async () => {
        const hosts = await Promise.all([0, 1, 2].map(isHost))
        node = hosts.indexOf(false)
        return hosts.includes(true)
      },
    )
    ada = { address: cluster.usersEndpoint(node), token: issuer.tokenOf('ada') }
  })
  after(() => cluster?.stop())

  function browser(t: TestContext) {
    const endpoints = [`http://${ada.address}`]
    const options = { endpoints, token: ada.token, timeoutMs: WAIT_MS, onWarning() {} }
    const client = connectBrowser(options)
    t.after(() => client.close())
    return client
  }

  const listenerThread = async () =>
    (await cluster.status(node))?.shards.find((each) => each.isListenerThread) ??
    assert.fail('no listener thread')

  it('serves calls, watches, events and connections on a socket', async (t) => {
    const client = browser(t)
    const actor = client.actor<Room>('room', 'ada')
    const views = client.watch<Room>('room', 'ada').view()
    assert.equal((await views.next()).value, 'first')
    await actor.write('second')
    assert.equal((await views.next()).value, 'second')
    await actor.say('hello')
    assert.equal((await client.subscribe('room', 'ada', { after: 0 }).next()).value?.data, 'hello')
    await client.join<Room>('room', 'ada')
    assert.deepEqual(await actor.present(), ['ada'])
    await assert.rejects(client.actor<Room>('room', 'bob').whoami(), { code: 'denied' })
  })

  it('serves calls, batches and events over gRPC', async (t) => {
    const { actors } = grpcOf(t, ada)
    const calls = Array.from({ length: 8 }, () => actors.call('room', 'ada', 'whoami'))
    assert.deepEqual(await Promise.all(calls), Array(8).fill('ada'))
    assert.equal((await actors.subscribe('room', 'ada', { after: 0 }).next()).value?.data, 'hello')
  })

  it('serves calls and events over HTTP, to the pages of allowed origins', async () => {
    const send = (path: string, method: string, origin = ORIGIN) => {
      const headers = { origin, authorization: `Bearer ${ada.token}` }
      return fetch(`http://${ada.address}${path}`, { method, headers })
    }
    const preflight = await send(WHOAMI, 'OPTIONS')
    assert.equal(preflight.headers.get('access-control-allow-origin'), ORIGIN)
    assert.equal(await (await send(WHOAMI, 'POST')).json(), 'ada')
    assert.equal((await send(WHOAMI, 'POST', 'https://evil.example')).status, 403)
    const { body } = await send('/v1/actors/room/ada/events?after=0', 'GET')
    let events = ''
    for await (const chunk of body ?? []) {
      events += Buffer.from(chunk)
      if (events.includes('hello')) break
    }
    assert.match(events, /hello/)
  })

  it('refuses a caller without a token, whom the client port admits', async (t) => {
    await assertRefused(t, { address: ada.address })
    const client = cluster.node(node).endpoint
    assert.equal(await http({ address: client }, WHOAMI), '200 null')
    assert.equal(await http({ ...ada, address: client }, WHOAMI), '200 "ada"')
  })

  it('has no other route or service', async (t) => {
    await assertNothingElse(t, ada)
  })

  it('has a thread without actors, which the status and the metrics show', async () => {
    const { shard, actors, groups, regions, isUserThread } = await listenerThread()
    assert.deepEqual([actors, groups, regions.peers, isUserThread], [0, [], 0, false])
    const status = await cluster.status(node)
    assert.equal(shard, Number(status?.shards.length) - 1)
    assert.deepEqual([status?.users, cluster.ready(node).users], [ada.address, ada.address])
    const { body } = await cluster.monitoringPage(node, '/metrics')
    assert.match(body, /^grpc_server_handled_total{.*Unauthenticated.*} [1-9]/m)
    const table = await cluster.run(['status', cluster.node(node).file])
    assert.ok(table.includes(ada.address) && table.includes(`${shard} (users' port)`), table)
  })

  it('learns of deployments, also of one that adds no kind or handler', async () => {
    await deployNotes(cluster, false)
    assert.equal(await http(ada, '/v1/actors/note/acme/web/a/add'), '200 1')
    await deployNotes(cluster, true)
    assert.equal(await http(ada, '/v1/actors/note/acme/web/a/add'), '200 2')
  })

  it('comes back after more crashes than a worker may have', async (t) => {
    const { shard } = await listenerThread()
    const client = browser(t)
    const views = client.watch<Room>('room', 'ada').view()
    await views.next()
    const crashes = () => cluster.child(node).output.match(/shard crashed; restarting/g)?.length
    for (let count = 1; count <= 6; count++) {
      await cluster.fault(node, 'crash-shard', { shard })
      await until(
        WAIT_MS,
        () => cluster.child(node).output,
        async () => crashes() === count && (await http(ada, WHOAMI).catch(String)) === '200 "ada"',
      )
    }
    await client.actor<Room>('room', 'ada').write('third')
    for await (const view of views) if (view === 'third') break
    assert.equal(await http(ada, '/v1/actors/note/acme/web/a/add'), '200 3')
  })

  it('closes its sockets when the node stops', async () => {
    const socket = new WebSocket(`ws://${ada.address}/v1/socket`)
    await once(socket, 'open')
    const [[code], exit] = await Promise.all([once(socket, 'close'), cluster.child(node).stop()])
    assert.deepEqual([code, exit.code], [1001, 0])
  })
})

describe('the port for end users, with IAM and mutual TLS', { timeout: 300_000 }, () => {
  let cluster: TestCluster
  let ada: Caller

  before(async () => {
    const sets = ['shards=1', 'userThreads=1', ROOMS, ...issuer.sets]
    const started = await startIamCluster({ nodes: 1, tls: true, usersPort: true, sets })
    cluster = started.cluster
    await createFirstAdministrator(started)
    const { ca } = clientTls(join(cluster.directory, CERTIFICATES))
    ada = { address: cluster.usersEndpoint(0), token: issuer.tokenOf('ada'), tls: { ca } }
  })
  after(() => cluster?.stop())

  it('serves a user who has no certificate', async (t) => {
    assert.equal(await http(ada, WHOAMI), '200 "ada"')
    assert.match(await logIn(ada), /"ready"/)
    assert.equal(await grpcOf(t, ada).actors.call('room', 'ada', 'whoami'), 'ada')
  })

  it('refuses every credential of a principal, and has nothing else', async (t) => {
    const { tls, token: apiKey } = cluster
    const { body } = await fetchPage({
      address: cluster.node(0).http,
      path: '/oauth/token',
      method: 'POST',
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
      body: `grant_type=client_credentials&client_id=root&client_secret=${apiKey}`,
      tls,
    })
    const accessToken: string = JSON.parse(body).access_token ?? assert.fail(body)
    const { address } = ada
    await assertRefused(t, { address, tls })
    for (const token of [apiKey, accessToken]) {
      const onClientPort = await http({ address: cluster.node(0).endpoint, tls, token }, WHOAMI)
      assert.equal(onClientPort, '200 "user/root"')
      await assertRefused(t, { address, tls, token })
    }
    await assertNothingElse(t, { address, tls, token: apiKey })
  })

  it('creates no actor in a project that does not exist', async () => {
    await deployNotes(cluster, true)
    assert.match(await http(ada, '/v1/actors/note/acme/web/a/add'), /^404 .*project/)
  })

  it('gets reloaded certificates', async () => {
    const other = join(cluster.directory, 'other')
    await cluster.run(['init', other, '--tls', '--nodes', 'n1'])
    for (const name of ['ca.crt', 'n1.crt', 'n1.key'])
      copyFileSync(join(other, 'certs', name), join(cluster.directory, CERTIFICATES, name))
    cluster.child(0).kill('SIGHUP')
    const tls = { ca: readFileSync(join(other, 'certs/ca.crt'), 'utf8') }
    await until(
      WAIT_MS,
      () => 'the port has the old certificate',
      async () => (await http({ ...ada, tls }, WHOAMI).catch(String)) === '200 "ada"',
    )
  })

  it('is plaintext with users.tls=false, and picks a free port for 0', async () => {
    await cluster.child(0).stop()
    await cluster.startNode(0, '--set', 'users.tls=false', '--set', 'users.port=0')
    const address = cluster.ready(0).users ?? assert.fail('ready.json has no address')
    assert.match(await logIn({ ...ada, address, tls: undefined }), /"ready"/)
  })
})
