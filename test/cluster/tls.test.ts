/** Three nodes with mutual TLS, using certificates from `plasma init --tls`. */

// @covers tls src/rpc/listener.ts

import assert from 'node:assert/strict'
import { appendFileSync, copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import type { ClientTls } from '../../src/client/endpoints.ts'
import { textOf } from '../../src/client/values.ts'
import { type ProgramResult, runProgram } from '../support/child.ts'
import { CERTIFICATES, clientTls, type NodeStatus, TestCluster, until } from '../support/cluster.ts'
import { fetchPage } from '../support/page.ts'
import { PLASMA } from '../support/program.ts'

/** Enough connections to reach every worker thread. */
const CONNECTIONS = 12

describe('three nodes with TLS', () => {
  let cluster: TestCluster
  /** Directory of certificates from an unrelated CA. */
  let foreign: string

  before(async () => {
    cluster = await TestCluster.start({ tls: true, sets: ['shards=2', 'debug.faults=true'] })
    await cluster.leader()
    const directory = join(cluster.directory, 'foreign')
    await runProgram(process.execPath, [PLASMA, 'init', directory, '--tls'])
    foreign = join(directory, 'certs')
  })
  after(() => cluster?.stop())

  const ownCerts = (): string => join(cluster.directory, CERTIFICATES)
  const flags = (certs: string): string[] => [
    ...['--cacert', join(certs, 'ca.crt')],
    ...['--cert', join(certs, 'client.crt')],
    ...['--key', join(certs, 'client.key')],
  ]
  const plasma = (...args: string[]): Promise<ProgramResult> =>
    runProgram(process.execPath, [PLASMA, ...args])
  const etcdctl = (endpoint: string, ...args: string[]): Promise<ProgramResult> =>
    runProgram('etcdctl', ['--endpoints', endpoint, '--command-timeout=5s', ...args])
  const curl = async (...args: string[]): Promise<string> =>
    (await runProgram('curl', ['-sS', '--max-time', '5', ...args])).stdout
  const pageOf = async (i: number, tls: ClientTls | undefined): Promise<string> =>
    (await fetchPage({ address: cluster.node(i).endpoint, path: '/version', tls })).body

  it('etcdctl writes at one and reads at another', async () => {
    const put = await etcdctl(
      cluster.node(0).endpoint,
      ...flags(ownCerts()),
      'put',
      'greeting',
      'hello',
    )
    assert.equal(put.stdout, 'OK\n', put.stderr)
    const secure = `https://${cluster.node(2).endpoint}`
    const get = await etcdctl(secure, ...flags(ownCerts()), 'get', 'greeting', '--print-value-only')
    assert.equal(get.stdout, 'hello\n', get.stderr)
  })

  it('members advertise https URLs, and etcdctl finds each healthy', async () => {
    const { endpoint } = cluster.node(1)
    const list = await etcdctl(endpoint, ...flags(ownCerts()), 'member', 'list')
    for (const member of cluster.endpoints) assert.ok(list.stdout.includes(`https://${member}`))
    const health = await etcdctl(endpoint, ...flags(ownCerts()), 'endpoint', 'health', '--cluster')
    assert.equal(health.code, 0, health.stderr)
  })

  it('curl can read health and metrics on both ports', async () => {
    const { endpoint, http } = cluster.node(0)
    const [client, pages] = [`https://${endpoint}`, `https://${http}`]
    assert.match(await curl(...flags(ownCerts()), `${client}/health`), /"health":"true"/)
    assert.match(await curl(...flags(ownCerts()), `${client}/metrics`), /^plasma_turns_total \d/m)
    assert.equal(await curl(...flags(ownCerts()), `${pages}/readyz`), 'ok\n')
    assert.match(await curl(...flags(ownCerts()), `${pages}/metrics`), /^plasma_turns_total \d/m)
  })

  it('the TypeScript client writes, reads and watches', async () => {
    const { tls } = cluster
    assert.ok(tls)
    const client = connect({ endpoints: cluster.endpoints, tls })
    const stop = new AbortController()
    try {
      const events = client.watch('watched', { signal: stop.signal })
      await events.next()
      await client.kv.put('watched', 'x')
      const batch = (await events.next()).value
      assert.deepEqual(
        batch?.events.map(({ kv }) => textOf(kv.value)),
        ['x'],
      )
    } finally {
      stop.abort()
      client.close()
    }
  })

  it("a node's certificate reads the membership, but cannot change it", async () => {
    const { endpoint } = cluster.node(0)
    const asNode = flags(ownCerts()).map((flag) => flag.replace(/client\.(\w+)$/, 'n2.$1'))
    const add = await etcdctl(endpoint, ...asNode, 'member', 'add', 'x', '--peer-urls=http://x:1')
    assert.match(add.stderr, /needs a client certificate with a SPIFFE ID/)
    assert.equal((await etcdctl(endpoint, ...asNode, 'member', 'list')).code, 0)
    assert.match((await plasma('invite', '-e', endpoint, ...asNode)).stderr, /SPIFFE ID/)
    assert.equal((await plasma('invite', '-e', endpoint, ...flags(ownCerts()))).code, 0)
  })

  it('plasma status connects using the config files, or an address and TLS flags', async () => {
    const all = await plasma('status', cluster.directory)
    assert.equal(all.code, 0, all.stdout + all.stderr)
    const { http } = cluster.node(1)
    const one = await plasma('status', http, ...flags(ownCerts()))
    assert.equal(one.code, 0, one.stdout + one.stderr)
    const plain = await plasma('status', http)
    assert.equal(plain.code, 1)
    assert.match(plain.stdout, /requires TLS.*--cacert/)
    const untrusting = await plasma('status', `https://${http}`)
    assert.match(untrusting.stdout, /server certificate is not trusted .*--cacert/)
    const nameless = await plasma('status', http, ...flags(ownCerts()).slice(0, 2))
    assert.match(nameless.stdout, /client certificate missing or rejected.*--cert/)
  })

  it('rejects a missing certificate, an untrusted certificate and plaintext', async () => {
    const { endpoint, http } = cluster.node(0)
    const wrong = [
      ['--cacert', join(ownCerts(), 'ca.crt')],
      [...flags(foreign).slice(2), '--cacert', join(ownCerts(), 'ca.crt')],
      flags(foreign),
    ]
    for (const args of wrong) {
      const shortTimeouts = ['--command-timeout=1s', '--dial-timeout=1s']
      const get = await etcdctl(`https://${endpoint}`, ...args, ...shortTimeouts, 'get', 'greeting')
      assert.notEqual(get.code, 0, get.stdout)
      for (const port of [endpoint, http])
        assert.equal(await curl(...args, `https://${port}/health`), '')
    }
    for (const port of [endpoint, http]) {
      assert.match(await curl(`http://${port}/health`), /^This port requires TLS/)
    }
    const get = await etcdctl(
      endpoint,
      ...flags(ownCerts()),
      'get',
      'greeting',
      '--print-value-only',
    )
    assert.equal(get.stdout, 'hello\n', get.stderr)
  })

  it('SIGHUP reloads certificates on every thread, and keeps the old ones if the new ones are invalid', async () => {
    const node = cluster.child(0)
    writeFileSync(join(ownCerts(), 'n1.key'), 'torn')
    node.process.kill('SIGHUP')
    await node.waitForLine(
      /tls\.key: .*n1\.key contains no PEM private key.*cannot reload certificates/,
      5000,
    )
    assert.match(await pageOf(0, cluster.tls), /etcdserver/)
    // The node would refuse a certificate whose CA it does not know.
    appendFileSync(join(ownCerts(), 'ca.crt'), clientTls(foreign).ca)
    for (const name of ['n1.crt', 'n1.key'])
      copyFileSync(join(foreign, name), join(ownCerts(), name))
    node.process.kill('SIGHUP')
    await node.waitForLine(/certificates reloaded/, 5000)
    await assertAllThreadsUse(clientTls(foreign).ca)
  })

  it('a restarted worker uses the reloaded certificates', async () => {
    const tls = { ...cluster.tls, ca: clientTls(foreign).ca }
    const address = cluster.node(0).http
    const body = JSON.stringify({ shard: 1 })
    await fetchPage({ address, path: '/debug/faults/crash-shard', method: 'POST', body, tls })
    await cluster.child(0).waitForLine(/shard crashed; restarting it/, 5000)
    await until(
      10_000,
      () => 'the worker did not restart',
      async () => {
        const status = JSON.parse(
          (await fetchPage({ address, path: '/status', tls })).body,
        ) as NodeStatus
        return (status.shards[1]?.groups.length ?? 0) > 0
      },
    )
    await assertAllThreadsUse(clientTls(foreign).ca)
  })

  /** Opens enough HTTP and gRPC connections to check every thread's certificate. */
  async function assertAllThreadsUse(ca: string): Promise<void> {
    const tls = { ...cluster.tls, ca }
    for (let i = 0; i < CONNECTIONS; i++) {
      assert.match(await pageOf(0, tls), /etcdserver/)
      const client = connect({ endpoints: [cluster.node(0).endpoint], tls })
      await client.kv.get('greeting').finally(() => client.close())
    }
  }

  it('http.tls=false serves the HTTP port in plaintext', async () => {
    await cluster.child(2).stop()
    await cluster.startNode(2, '--set', 'http.tls=false')
    const { endpoint, http } = cluster.node(2)
    assert.match(await curl(`http://${http}/version`), /etcdserver/)
    assert.match(await curl(...flags(ownCerts()), `https://${endpoint}/version`), /etcdserver/)
  })

  it('a key that does not match the certificate fails startup with a one-line error', async () => {
    await cluster.child(1).stop()
    copyFileSync(join(foreign, 'n2.key'), join(ownCerts(), 'n2.key'))
    const child = cluster.launch(1)
    assert.equal((await child.exit).code, 1)
    assert.equal(child.lines.length, 1, child.output)
    assert.match(
      child.output,
      /n2\.yaml:\d+: tls\.key: .*n2\.key is not the key of the certificate/,
    )
  })
})
