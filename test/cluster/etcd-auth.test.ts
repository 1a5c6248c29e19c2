/** etcd's users on a real node with mutual TLS: certificates, the client, the CLI and a lost password. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Authority } from '../../src/cli/certificates.ts'
import { type ConnectOptions, connect, type PlasmaClient } from '../../src/client/connect.ts'
import { Endpoints } from '../../src/client/endpoints.ts'
import { AuthDefinition } from '../../src/rpc/proto/etcdserverpb/auth.ts'
import { runProgram } from '../support/child.ts'
import { CERTIFICATES, clientTls, TestCluster } from '../support/cluster.ts'
import { PLASMA } from '../support/program.ts'

const ROOT = { name: 'root', password: 'first password' }
const { fullName, methods } = AuthDefinition

describe("etcd's users", { timeout: 240_000 }, () => {
  let cluster: TestCluster
  let admin: Endpoints
  const clients: PlasmaClient[] = []
  const fileOf = (name: string): string => join(cluster.directory, CERTIFICATES, name)
  const ownTls = () => clientTls(join(cluster.directory, CERTIFICATES))

  function connectAs(options: Partial<ConnectOptions>): PlasmaClient {
    const client = connect({
      endpoints: cluster.endpoints,
      tls: ownTls(),
      timeoutMs: 30_000,
      ...options,
    })
    clients.push(client)
    return client
  }

  const call = (method: keyof typeof methods, request: object) =>
    admin.write(fullName, methods[method] as never, request)
  const addUser = ({ name, password }: typeof ROOT) =>
    call('userAdd', { name, password, hashedPassword: '' })

  before(async () => {
    cluster = await TestCluster.start({ nodes: 1, tls: true, sets: ['shards=2'] })
    admin = new Endpoints({
      endpoints: cluster.endpoints,
      tls: ownTls(),
      user: ROOT,
      timeoutMs: 30_000,
    })
    await addUser(ROOT)
    await call('userGrantRole', { user: 'root', role: 'root' })
  })
  after(async () => {
    for (const client of [admin, ...clients]) client?.close()
    await cluster?.stop()
  })

  it('enabling ends a watch without a user, and a client with a password then logs in', async () => {
    const root = connectAs({ user: ROOT })
    const { revision } = await root.kv.put('a', '1')
    const watch = connectAs({}).watch('a', { startRevision: revision })
    await watch.next()
    const ended = assert.rejects(Array.fromAsync(watch), /permission denied/)
    await call('authEnable', {})
    await ended
    await root.kv.put('a', '2')
  })

  it('a common name is a user, unless the node CA has certified it', async () => {
    const name = /^CN=(.*)$/m.exec(new X509Certificate(ownTls().cert).subject)?.[1] ?? ''
    await addUser({ name, password: 'unused' })
    await call('userGrantRole', { user: name, role: 'root' })
    await connectAs({}).kv.get('a')
    await call('userDelete', { name })
    await assert.rejects(connectAs({}).kv.get('a'), /permission denied/)

    const [cert, key] = ['crt', 'key'].map((type) =>
      readFileSync(fileOf(`node_ca.${type}`), 'utf8'),
    )
    const nodeCa = await Authority.load({ cert: cert!, key: key! })
    const forged = await nodeCa.issue({ name: 'root', hosts: [], days: 1 })
    const tls = { ca: ownTls().ca, key: forged.key, cert: `${forged.cert}\n${cert}` }
    await assert.rejects(connectAs({ tls }).kv.get('a'), /user name is empty/)
  })

  it('a file resets the root password, and invites need it', async () => {
    const file = join(cluster.node(0).data, 'root-password')
    const earlier = cluster.child(0)
    await earlier.stop()
    writeFileSync(file, 'second password\n')
    const node = await cluster.startNode(0)
    await node.waitForLine(/root password was reset/, 60_000)
    assert.equal(existsSync(file), false)

    const listInvites = (...args: readonly string[]) => {
      const tls = [
        '--cacert',
        fileOf('ca.crt'),
        '--cert',
        fileOf('client.crt'),
        '--key',
        fileOf('client.key'),
      ]
      const argv = [PLASMA, 'invite', 'list', '-e', cluster.node(0).endpoint, ...tls, ...args]
      return runProgram(process.execPath, argv, { timeoutMs: 60_000 })
    }
    await assert.rejects(connectAs({}).invites.list(), /permission denied/)
    await assert.rejects(connectAs({ user: ROOT }).invites.list(), /authentication failed/)
    const { code, stderr } = await listInvites('--user', 'root:second password')
    assert.equal(code, 0, stderr)
    assert.doesNotMatch(earlier.output + node.output, /(first|second) password/)
  })
})
