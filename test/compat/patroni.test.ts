/** Patroni runs a replicated PostgreSQL on a three-node cluster, through the JSON gateway. */

// @covers src/rpc/json src/api/chainfire/json-routes.ts

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster, until } from '../support/cluster.ts'
import { unlessInstalled } from '../support/etcd.ts'
import { PATRONI, Patroni, POSTGRES } from '../support/patroni.ts'

const WAIT_MS = 90_000
/** Patroni logs this after each renewal of its lease. */
const RENEWED = /the leader with the lock/

const skip = unlessInstalled(PATRONI, POSTGRES)

test("Patroni keeps its primary when Plasma's leader dies, and fails over", { skip }, async (t) => {
  const cluster = await TestCluster.start({ sets: ['shards=0'] })
  const databases: Patroni[] = []
  t.after(() => Promise.all([cluster.stop(), ...databases.map((database) => database.kill())]))
  const logs = () => databases.map(({ child }) => child.lines.slice(-40).join('\n')).join('\n\n')
  const eventually = (database: Patroni, statement: string, expected: string) =>
    until(WAIT_MS, logs, async () => (await database.sql(statement)) === expected)

  // Patroni is connected to the node that will be killed, and must discover the others.
  const leader = await cluster.leader()
  await cluster.waitForLinks()
  const etcd3 = { hosts: [cluster.node(leader).endpoint] }
  const primary = await Patroni.start('pg1', etcd3)
  databases.push(primary)
  await primary.child.waitForLine(/trying to bootstrap a new cluster/, WAIT_MS)
  const replica = await Patroni.start('pg2', etcd3)
  databases.push(replica)
  await primary.child.waitForLine(RENEWED, WAIT_MS)
  await replica.child.waitForLine(/following a leader/, WAIT_MS)
  assert.equal(await primary.sql('create table t (n int); insert into t values (1)'), '')
  await eventually(replica, 'select sum(n) from t', '1')

  const startTime = await primary.sql('select pg_postmaster_start_time()')
  await cluster.kill(leader)
  const since = primary.child.lines.length
  const renewals = () => primary.child.lines.slice(since).filter((line) => RENEWED.test(line))
  await until(WAIT_MS, logs, () => renewals().length >= 3)
  assert.doesNotMatch(primary.child.output, /demot/i)
  assert.equal(await primary.sql('select pg_postmaster_start_time()'), startTime)
  assert.equal(await primary.sql('insert into t values (2)'), '')
  await eventually(replica, 'select sum(n), pg_is_in_recovery() from t', '3|t')

  await primary.kill()
  await replica.child.waitForLine(/promoted self to leader/, WAIT_MS)
  await eventually(replica, 'select pg_is_in_recovery()', 'f')
  assert.equal(await replica.sql('insert into t values (4)'), '')
  assert.equal(await replica.sql('select sum(n) from t'), '7')
})
