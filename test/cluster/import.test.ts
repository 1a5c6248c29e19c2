/** One migration from a real etcd with TLS and users, under a writer and with interruptions. */

// @covers src/{cli,client}/import/** src/api/chainfire/import-service.ts

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { CallFailed } from '../../src/client/failure.ts'
import { TestCertificates } from '../support/certificates.ts'
import { Child, runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { ETCD, ETCDCTL, startEtcd, unlessEtcd } from '../support/etcd.ts'
import { freePorts } from '../support/ports.ts'
import { PLASMA } from '../support/program.ts'

const WAIT_MS = 60_000
const ALL = ['\0', { rangeEnd: '\0' }] as const
/** Their deletion takes several fragments of a watch, and several steps. */
const BULK_KEYS = 2000
const bulkKey = (i: number): string => `bulk/${i}/`.padEnd(1000, '.')
/** etcd's default limit, less the rest of the request. */
const LARGEST_VALUE = 1_572_864 - 100

describe('plasma import', { skip: unlessEtcd(), timeout: 240_000 }, () => {
  let certificates: TestCertificates
  let cluster: TestCluster
  let startSource: () => Promise<Child>
  let server: Child
  let etcd: PlasmaClient
  let plasma: PlasmaClient
  let sourceFlags: string[]
  let follower: Child | undefined
  let writer: Promise<void> | undefined
  let isWriting = true
  let keyless: bigint

  const argsOf = (...args: string[]) => [PLASMA, 'import', '-e', cluster.node(0).endpoint, ...args]
  const follow = () => new Child(process.execPath, argsOf(...sourceFlags))
  const run = (...args: string[]) =>
    runProgram(process.execPath, argsOf(...args), { timeoutMs: WAIT_MS })
  const revisionOf = async ({ kv }: PlasmaClient) => (await kv.get('none')).revision
  const compact = async () => etcd.kv.compact((await etcd.kv.put('compacted', '')).revision)

  async function caughtUp(): Promise<void> {
    const revision = await revisionOf(etcd)
    const describe = () => `Plasma has not reached revision ${revision}:\n${follower?.output}`
    await until(WAIT_MS, describe, async () => (await revisionOf(plasma)) >= revision)
  }

  async function assertFails(code: number, message: RegExp, ...args: string[]): Promise<void> {
    const result = await run(...args)
    assert.match(result.stderr, message)
    assert.equal(result.code, code)
  }

  /** Puts, deletes, grants and revokes. */
  async function write(): Promise<void> {
    for (let i = 0; isWriting; i++) {
      try {
        const { id: lease } = await etcd.lease.grant(500 + i)
        const success = [
          { op: 'put', key: `live/${i % 23}`, value: `${i}`, lease },
          { op: 'put', key: `plain/${i % 17}`, value: `${i}` },
          { op: 'delete', key: `plain/${(i + 5) % 17}` },
        ] as const
        await etcd.kv.txn({ compare: [], success })
        if (i % 3 > 0) await etcd.lease.revoke(lease)
      } catch (error) {
        // etcd is restarted once.
        if (!(error instanceof CallFailed)) throw error
      }
      await pause(20)
    }
  }

  before(async () => {
    certificates = await TestCertificates.create()
    const { cert, key } = await certificates.server()
    const [client, peer] = await freePorts(2)
    const endpoint = `localhost:${client}`
    const ca = certificates.file('ca.crt', certificates.ca)
    const flags = [
      `--data-dir=${join(certificates.directory, 'etcd')}`,
      `--listen-client-urls=https://127.0.0.1:${client}`,
      `--advertise-client-urls=https://${endpoint}`,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
      `--cert-file=${certificates.file('server.crt', cert)}`,
      `--key-file=${certificates.file('server.key', key)}`,
      '--bcrypt-cost=4',
    ]
    startSource = async () => {
      server = new Child(ETCD, flags)
      await server.waitForLine(/serving client traffic/, WAIT_MS)
      return server
    }
    ;[cluster] = await Promise.all([
      TestCluster.start({ nodes: 1, sets: ['shards=0'] }),
      startSource(),
    ])
    for (const command of ['user add root:secret', 'user grant-role root root', 'auth enable']) {
      const args = [`--endpoints=https://${endpoint}`, `--cacert=${ca}`, ...command.split(' ')]
      assert.equal((await runProgram(ETCDCTL, args)).code, 0)
    }
    const user = { name: 'root', password: 'secret' }
    etcd = connect({ endpoints: [endpoint], tls: { ca: certificates.ca }, user })
    plasma = connect({ endpoints: cluster.endpoints, timeoutMs: WAIT_MS })
    sourceFlags = ['--from-etcd', endpoint, '--etcd-cacert', ca, '--etcd-user', 'root:secret']

    for (let from = 0; from < 2 * BULK_KEYS; from += 100) {
      const keys = Array.from({ length: 100 }, (_, i) => from + i)
      const names = keys.map((i) => (i % 2 === 0 ? bulkKey(i) : `kept/${i}`))
      await etcd.kv.txn({
        compare: [],
        success: names.map((key) => ({ op: 'put', key, value: key })),
      })
    }
    await etcd.kv.put(Uint8Array.of(0), Uint8Array.of(255, 0))
    await etcd.kv.put('large/1', Buffer.alloc(LARGEST_VALUE, 1))
    keyless = (await etcd.lease.grant(3600)).id
    writer = write()
  })

  after(async () => {
    isWriting = false
    await writer
    etcd?.close()
    plasma?.close()
    await Promise.all([follower?.stop(), server?.stop('SIGKILL'), cluster?.stop()])
    certificates?.remove()
  })

  it('refuses a target with other data, and a source without its password', async () => {
    const { id } = await plasma.lease.grant(600)
    await Promise.all([
      assertFails(1, /"not-empty".*0 keys and 1 leases/, ...sourceFlags),
      assertFails(1, /user name is empty.*--etcd-user/, ...sourceFlags.slice(0, -2)),
    ])
    await plasma.lease.revoke(id)
  })

  it('resumes after kill -9, although the source has been compacted', async () => {
    follower = follow()
    const describe = () => `nothing was copied:\n${follower?.output}`
    await until(WAIT_MS, describe, async () => (await revisionOf(plasma)) > 2)
    await follower.stop('SIGKILL')
    assert.match(follower.output, /users, passwords and roles are not copied/)
    await etcd.kv.delete('kept/1', { prefix: true })
    await etcd.kv.put('kept/3', 'changed')
    await compact()
    follower = follow()
    await follower.waitForLine(/"event":"synchronized"/, WAIT_MS)
    assert.match(follower.output, /"resumed":true/)
  })

  it('rejects and reports other writers, and refuses another source', async () => {
    await assert.rejects(plasma.kv.put('early', ''), /an import from etcd is in progress/)
    await follower?.waitForLine(/rejected 1 writes/, WAIT_MS)
    const other = await startEtcd()
    await assertFails(1, /"other-source"/, '--from-etcd', other.endpoint).finally(other.stop)
  })

  it('follows large revisions, across restarts of both clusters and a compaction', async () => {
    await etcd.kv.delete('bulk/', { prefix: true })
    await etcd.kv.put('large/2', Buffer.alloc(LARGEST_VALUE, 2))
    await caughtUp()
    await Promise.all([cluster.kill(0), server.stop('SIGKILL')])
    follower?.kill('SIGSTOP')
    await Promise.all([cluster.startNode(0), startSource()])
    await etcd.kv.delete('kept/5')
    await compact()
    follower?.kill('SIGCONT')
    await caughtUp()
    assert.match(follower?.output ?? '', /etcd compacted a revision/)
  })

  it('does not cut over while the source is written to', async () => {
    const flags = ['--cutover', '--timeout', '1', '--quiet-period', '20']
    await assertFails(3, /"source-busy".*last key: (live|plain)/, ...sourceFlags, ...flags)
    assert.deepEqual(await follower?.exit, { code: 0, signal: null })
  })

  it('cuts over with the same keys, revisions and leases', async () => {
    isWriting = false
    await writer
    const result = await run(...sourceFlags, '--cutover', '--quiet-period', '0.1')
    assert.equal(result.code, 0, result.stderr)
    const [original, copy] = await Promise.all([etcd.kv.get(...ALL), plasma.kv.get(...ALL)])
    assert.deepEqual(copy.kvs, original.kvs)
    assert.equal(copy.revision, original.revision + 1_000_000_000)
    const leasesOf = async ({ lease }: PlasmaClient) => {
      const ids = (await lease.list()).toSorted()
      return Promise.all(ids.map(async (id) => [id, (await lease.timeToLive(id)).grantedTtl]))
    }
    assert.deepEqual(await leasesOf(plasma), await leasesOf(etcd))
    assert.equal(await plasma.lease.keepAlive(keyless), 3600)
    await assert.rejects(plasma.kv.get('k', { revision: original.revision }), /compacted/)
    const to = (await etcd.kv.get('kept/3')).kvs[0]?.modRevision ?? 0
    const compare = [{ key: 'kept/3', target: 'mod', is: '=', to }] as const
    const swap = await plasma.kv.txn({
      compare,
      success: [{ op: 'put', key: 'kept/3', value: '' }],
    })
    assert.deepEqual([swap.succeeded, swap.revision], [true, copy.revision + 1])
    const again = await run(...sourceFlags, '--cutover')
    assert.deepEqual([again.code, JSON.parse(again.stdout).event], [0, 'finished'])
  })
})
