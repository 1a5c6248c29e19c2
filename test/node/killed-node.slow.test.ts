/** What a node that was killed leaves on its disk. */

// @covers src/node/{offline,new-cluster}/** src/cli/offline src/storage/level/open.ts src/node/start.ts

import assert from 'node:assert/strict'
import { cpSync, globSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { groupId } from '../../src/base/ids.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import { connect } from '../../src/client/connect.ts'
import { rowsIn } from '../../src/node/offline/stopped-node.ts'
import { SHARD_ROWS } from '../../src/storage/keyspace.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import { openWholeStore } from '../../src/storage/level/open.ts'
import { contains } from '../../src/storage/store.ts'
import { Child } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { collect } from '../support/collect.ts'
import { PLASMA } from '../support/program.ts'

const ALL_KEYS = { from: Uint8Array.of(0), to: Uint8Array.of(0xff, 0xff) }

/** Leaves out the rows that only say which segment files have the logs. */
async function contentsOf(data: string) {
  const options = { directory: join(data, 'store'), sync: false }
  const level = await openLevelStore(options)
  const rows = await collect(rowsIn(level, ALL_KEYS)).finally(() => level.close())
  const { store, close } = await openWholeStore({ ...options, log: NOOP_LOG })
  const logs = ['system', 'chainfire', 'region-1'].map((name) =>
    structuredClone(store.readLog(groupId(name), 0, Number.POSITIVE_INFINITY)),
  )
  await close()
  return { rows: rows.filter(([key]) => !contains(SHARD_ROWS, key)), logs }
}

test('a dry run of plasma recover changes no row and no log entry', async (t) => {
  const cluster = await TestCluster.start({ nodes: 1, sets: ['shards=2'] })
  t.after(() => cluster.stop())
  const client = connect({ endpoints: cluster.endpoints })
  await client.kv.put('key', 'value').finally(() => client.close())
  await cluster.run(['flare', 'put', 'key', 'value'])
  await cluster.kill(0)
  const { data, file } = cluster.node(0)
  const copy = join(cluster.directory, 'copy')
  cpSync(data, copy, { recursive: true })
  await cluster.run(['recover', '--force-new-cluster', '-c', file, '--dry-run'])
  const before = await contentsOf(copy)
  assert.ok(before.rows.length > 0 && before.logs.every(({ entries }) => entries.length > 0))
  assert.deepEqual(await contentsOf(data), before)
})

test('a node saves its compiled code at its start, so that a crash does not lose it', async (t) => {
  const cluster = await TestCluster.create({ nodes: 1 })
  const cache = join(cluster.directory, 'cache')
  const env = {
    XDG_CACHE_HOME: cache,
    NODE_COMPILE_CACHE: undefined,
    NODE_DISABLE_COMPILE_CACHE: undefined,
  }
  const args = [PLASMA, 'node', '-c', cluster.node(0).file, '--set', 'shards=0']
  const node = new Child(process.execPath, args, { env, exitWithParent: true })
  t.after(() => cluster.stop())
  await node.waitUntilReady().finally(() => node.stop('SIGKILL'))
  assert.ok(globSync('plasma/*/*', { cwd: cache }).length > 0)
})
