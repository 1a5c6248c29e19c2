/** `plasma backup`, `etcdctl snapshot save` and scheduled backups on a real node. */

// @covers backup

import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { connect } from '../../src/client/chainfire/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { ETCDCTL, unlessEtcd } from '../support/etcd.ts'
import { PLASMA } from '../support/program.ts'
import { startProxy } from '../support/proxy.ts'

const SETS = ['shards=1', 'backup.directory=saved', 'backup.intervalSeconds=2', 'backup.keep=1']

it('saves and verifies backups', { timeout: 180_000, skip: unlessEtcd() }, async (t) => {
  const cluster = await TestCluster.start({ nodes: 1, sets: SETS })
  t.after(() => cluster.stop())
  const { directory } = cluster
  const { endpoint } = cluster.node(0)
  const client = connect({ endpoints: [endpoint] })
  t.after(() => client.close())
  for (let i = 0; i < 8; i++) await client.kv.put(`k${i}`, 'v'.repeat(1_000_000))
  const sh = (script: string, endpoints = endpoint) => {
    const setUp = `cd ${directory}; plasma() { ${process.execPath} ${PLASMA} "$@"; }`
    const options = { env: { PLASMA_ENDPOINTS: endpoints }, timeoutMs: 60_000 }
    return runProgram('bash', ['-o', 'pipefail', '-c', `${setUp}; ${script}`], options)
  }
  const succeeds = async (script: string, endpoints?: string) => {
    const { code, stdout, stderr } = await sh(script, endpoints)
    assert.equal(code, 0, stderr)
    const summary = JSON.parse(stdout)
    assert.deepEqual([summary.groups[0].revision, summary.groups[0].keys], [9, 8])
    return summary
  }
  const fails = async (script: string, expected: number, message: RegExp) => {
    const { code, stderr } = await sh(script)
    assert.match(stderr, message)
    assert.equal(code, expected)
  }

  await succeeds('plasma flare ns create cache --mode eventual >&2 && plasma backup a')
  const save = `${ETCDCTL} --endpoints ${endpoint} snapshot save b >&2`
  const { namespaces } = await succeeds(`${save} && plasma backup verify b`)
  assert.ok(namespaces.some((each: { consistency: string }) => each.consistency === 'one-replica'))
  await succeeds('plasma backup - | plasma backup verify -', `127.0.0.1:1,${endpoint}`)
  // One endpoint never answers TLS's handshake, and the other goes silent during the download.
  const [silent, failing] = [
    await startProxy(t, endpoint),
    await startProxy(t, endpoint, { firstBytes: 1e6 }),
  ]
  silent.silence(Infinity)
  await succeeds(
    'plasma backup --force --timeout 3 a',
    `https://${silent.endpoint},${failing.endpoint}`,
  )
  assert.ok(failing.accepted > 1)
  await fails('plasma backup a', 1, /^plasma: a exists/)
  await fails('plasma backup - > /dev/full', 1, /^plasma: .*the disk is full/)
  await fails('plasma backup - | head -c 1', 1, /closed the pipe/)
  await fails('head -c 5000 a | plasma backup verify -', 1, /is truncated/)

  const saved = join(directory, 'saved')
  await until(
    30_000,
    () => 'no scheduled backup',
    () => existsSync(saved) && readdirSync(saved).some((name) => name.endsWith('Z.backup')),
  )
  await until(
    30_000,
    () => 'no age is reported',
    async () =>
      /^plasma_backup_age_seconds \d/m.test((await cluster.monitoringPage(0, '/metrics')).body),
  )

  // The reader of the pipe holds the backup up until the node is gone.
  const kill = `{ head -c 1; kill -9 ${cluster.ready(0).pid}; cat; } > /dev/null`
  await fails(`plasma backup - | ${kill}`, 5, /backup from .* failed after .*node is running/)
  await fails('plasma backup --force a', 5, /failed: .*node is running/)
  assert.deepEqual(readdirSync(directory).sort(), ['a', 'b', 'data', 'n1.yaml', 'saved'])
})
