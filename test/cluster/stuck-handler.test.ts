/** Users' code that loops, exits or throws outside its handler, on the worker threads of real nodes. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/connect.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { durable, local } from '../support/faulty-actors.ts'

const LIMIT_MS = 1000

test('misbehaving actor code is named, and costs the cluster at most one thread', async (t) => {
  const file = join(import.meta.dirname, '../support/faulty-actors.ts')
  const sets = ['shards=1', `actors=[${file}]`, `limits.handlerTimeoutMs=${LIMIT_MS}`]
  const cluster = await TestCluster.start({ sets })
  t.after(() => cluster.stop())
  const client = connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  const logged = (text: string): string[] =>
    [0, 1, 2].flatMap((i) => cluster.child(i).lines.filter((line) => line.includes(text)))

  const actor = client.actor(durable, 'a')
  assert.equal(await actor.add(1), 1)
  await assert.rejects(actor.add(-5), /handler add of durable\/a did not return within 1000 ms/)
  assert.equal(await actor.add(1), 2)
  assert.match(logged('handler stopped').join(), /"kind":"durable","key":"a","handler":"add"/)
  const pages = await Promise.all([0, 1, 2].map((i) => cluster.monitoringPage(i, '/metrics')))
  const metrics = pages.map(({ body }) => body).join()
  assert.match(metrics, /stopped_handlers_total\{kind="durable",key="a",handler="add"\} 1/)

  const n1 = cluster.child(0)
  const viaN1 = connect({ endpoints: [cluster.node(0).endpoint], timeoutMs: 60_000 })
  t.after(() => viaN1.close())
  const onN1 = viaN1.actors.local(local, 'n1', 'b')
  await onN1.stray()
  await n1.waitForLine(/"handler":"stray".*from a promise/, 10_000)
  await n1.waitForLine(/"handler":"stray".*from a timer/, 10_000)

  const paused = onN1.pause()
  const isPaused = (): boolean => readFileSync(`/proc/${n1.pid}/stat`, 'utf8').includes(') T ')
  await until(10_000, () => 'the handler did not pause its process', isPaused)
  await sleep(1.5 * LIMIT_MS)
  n1.process.kill('SIGCONT')
  await paused

  await assert.rejects(onN1.exit(), { code: 'undetermined' })
  await assert.rejects(onN1.exit(), /handler exit of local\/b ended its thread on n1/)
  assert.deepEqual([logged('handler stopped').length, logged('shard crashed')], [2, []])
})
