/**
 * An initial member and a FlareDB-only store run as real processes under simultaneous environment
 * failures: a full log volume, unwritable files, DNS errors, too few file descriptors, a full disk
 * and a permissive umask.
 */

// @covers src/node/{os,disk}/** src/node/start.ts src/node/telemetry/log*

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { chmodSync, existsSync, mkdirSync, readdirSync, rmdirSync, statSync } from 'node:fs'
import { connect as connectTcp, type Socket } from 'node:net'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { Child } from '../support/child.ts'
import { TestCluster, type TestNode, until } from '../support/cluster.ts'
import { PLASMA } from '../support/program.ts'
import { frame, RawGrpc } from '../support/raw-grpc.ts'

const WAIT_MS = 60_000
const OPEN_FILES = 288
const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
const [SERVING, NOT_SERVING] = [1, 2]

/** Runs a node from a shell, after `setUp`. */
function launch(file: string, setUp: string, sets: readonly string[]): Child {
  const node = [process.execPath, PLASMA, 'node', '-c', file, ...sets.flatMap((s) => ['--set', s])]
  return new Child('sh', ['-c', `${setUp}; exec "$@"`, 'sh', ...node], { exitWithParent: true })
}

/**
 * Makes writes of these files fail, even for root, by putting a directory at the temporary file's
 * path.
 */
function block(data: string, ...files: readonly string[]): void {
  for (const file of files) mkdirSync(join(data, `${file}.new`), { recursive: true, mode: 0o700 })
}

const skip = !existsSync('/dev/full') && 'needs /dev/full'

describe('nodes in a failing environment', { skip }, () => {
  let cluster: TestCluster
  let member: Child
  let store: Child
  let client: PlasmaClient
  const page = (i: number, path: string) =>
    cluster.monitoringPage(i, path).catch(() => ({ status: 0, body: '' }))
  const waitForStatus = (i: number, path: string, status: number) =>
    until(
      WAIT_MS,
      () => `${path} of node ${i} is not ${status}:\n${store?.output}`,
      async () => (await page(i, path)).status === status,
    )

  before(async () => {
    cluster = await TestCluster.create({ nodes: 1, stores: 1 })
    const prepare = ({ data }: TestNode): void => {
      mkdirSync(data, { recursive: true })
      chmodSync(data, 0o755)
      block(data, 'members.json', 'peers.json')
    }
    prepare(cluster.node(0))
    member = launch(
      cluster.node(0).file,
      `umask 0; ulimit -n ${OPEN_FILES}; exec >/dev/full 2>&1`,
      ['debug.faults=true', 'shards=2'],
    )
    await waitForStatus(0, '/readyz', 200)
    await cluster.admit(1, { role: 'store', via: 0 })
    prepare(cluster.node(1))
    block(cluster.node(1).data, 'ready.json')
    store = launch(cluster.node(1).file, 'umask 0', [
      'debug.faults=true',
      'shards=0',
      `links.bootstrap=["a..invalid:1", "${cluster.ready(0).links.replace('127.0.0.1', 'localhost')}"]`,
    ])
    await waitForStatus(1, '/readyz', 200)
    client = connect({ endpoints: [cluster.node(0).endpoint] })
  })
  after(async () => {
    client?.close()
    await Promise.all([member?.stop(), store?.stop()])
    await cluster.stop()
  })

  it('serve with a full log volume, and count the dropped lines', async () => {
    await client.kv.put('key', 'value')
    assert.match((await page(0, '/metrics')).body, /^plasma_log_lines_dropped_total [1-9]/m)
  })

  it('warn about files that cannot be written', async () => {
    for (const file of ['ready', 'members', 'peers']) {
      await store.waitForLine(new RegExp(`${file}\\.json".*cannot update a file`), WAIT_MS)
    }
  })

  it('warn about a bootstrap name that does not resolve', async () => {
    await store.waitForLine(/"host":"a\.\.invalid".*cannot resolve a bootstrap host/, WAIT_MS)
  })

  it('serve and store while both ports have more clients than descriptors', async (context) => {
    const sockets: Socket[] = []
    context.after(() => {
      for (const socket of sockets) socket.destroy()
    })
    const { endpoint, http } = cluster.node(0)
    for (const [address, text] of [
      [endpoint, PREFACE],
      [http, 'GET / HTTP/1.1\r\n'],
    ] as const) {
      for (let i = 0; i < OPEN_FILES + 50; i++) {
        const socket = connectTcp(Number(address.split(':')[1]), '127.0.0.1')
        sockets.push(socket.on('error', () => {}).resume())
        socket.write(text)
      }
    }
    const open = (): number => sockets.filter(({ destroyed }) => !destroyed).length
    await until(
      WAIT_MS,
      () => `${open()} connections are open`,
      () => open() < OPEN_FILES / 2,
    )
    const newClient = connect({ endpoints: [endpoint] })
    context.after(() => newClient.close())
    // More than LevelDB's write buffer, so that it must open new files.
    for (let i = 0; i < 12; i++) await newClient.kv.put('large', randomBytes(1_000_000))
    const { body } = await page(0, '/metrics')
    assert.match(body, /^plasma_connections_evicted_total\{port="client"\} [1-9]/m)
    assert.match(body, /^plasma_connections_evicted_total\{port="http"\} [1-9]/m)
  })

  for (const [i, role] of ['an initial member', 'a store'].entries()) {
    it(`${role} without disk space is not ready, and recovers`, async (context) => {
      const { endpoint } = cluster.node(i)
      const caller = new RawGrpc(Number(endpoint.split(':')[1]))
      context.after(() => caller.close())
      // Request and response have one field each: the service's name, and its status.
      const grpc = async (service: string) => {
        const request = frame(Buffer.from([0x0a, service.length, ...Buffer.from(service)]))
        return (await caller.call('/grpc.health.v1.Health/Check', [request])).body.at(-1)
      }
      const canPut = () =>
        client.kv.put('key', 'value').then(
          () => true,
          () => false,
        )

      await cluster.fault(i, 'fill-disk', { full: true })
      if (i === 0) {
        await until(
          WAIT_MS,
          () => 'puts are accepted',
          async () => !(await canPut()),
        )
      }
      await waitForStatus(i, '/readyz', 503)
      const readyz = await page(i, '/readyz')
      assert.match(readyz.body, /^\[-\]disk_space failed: .*limits\.minFreeBytes/m)
      assert.equal((await fetch(`http://${endpoint}/readyz`)).status, 503)
      assert.match((await page(i, '/health')).body, /"ALARM NOSPACE"/)
      assert.deepEqual([await grpc(''), await grpc('flaredb.v1')], [NOT_SERVING, NOT_SERVING])
      for (const path of ['/livez', '/health?exclude=NOSPACE&serializable=true']) {
        assert.equal((await page(i, path)).status, 200, path)
      }

      await cluster.fault(i, 'fill-disk', { full: false })
      await waitForStatus(i, '/readyz', 200)
      await waitForStatus(i, '/health', 200)
      assert.equal(await grpc(''), SERVING)
      await until(WAIT_MS, () => 'puts are rejected', canPut)
    })
  }

  it('keep every file private, whatever the umask', async () => {
    assert.deepEqual(await store.stop(), { code: 0, signal: null })
    assert.deepEqual(await member.stop(), { code: 0, signal: null })
    for (const { data } of cluster.nodes) {
      const names = ['.', ...readdirSync(data, { recursive: true, encoding: 'utf8' })]
      const open = names.filter((name) => (statSync(join(data, name)).mode & 0o077) !== 0)
      assert.deepEqual(open, [])
    }
  })
})

for (const shards of [0, 2]) {
  it(`the bootstrap credential is written once its file is writable, with ${shards} shards`, async (context) => {
    const cluster = await TestCluster.create({ nodes: 1, sets: ['access=iam', `shards=${shards}`] })
    context.after(() => cluster.stop())
    const { data } = cluster.node(0)
    block(data, 'bootstrap-credential.draft')
    const node = await cluster.startNode(0)
    await node.waitForLine(/bootstrap-credential".*cannot update a file/, WAIT_MS)
    rmdirSync(join(data, 'bootstrap-credential.draft.new'))
    await until(
      WAIT_MS,
      () => node.output,
      () => existsSync(join(data, 'bootstrap-credential')),
    )
  })
}

it('a node with too few file descriptors reports how many it needs', async (context) => {
  const cluster = await TestCluster.create({ nodes: 1 })
  context.after(() => cluster.stop())
  const node = launch(cluster.node(0).file, 'ulimit -n 64', ['shards=0'])
  assert.equal((await node.exit).code, 1)
  assert.match(node.output, /^plasma: the open file limit is 64, and this node needs at least \d+;/)
})
