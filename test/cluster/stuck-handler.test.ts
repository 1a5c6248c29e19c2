/** Users' code that loops, exits, fills the heap or throws outside its handler, on real nodes. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/connect.ts'
import { chainfireOf, TestCluster, until } from '../support/cluster.ts'
import { durable, faulty } from '../support/faulty-actors.ts'

const LIMIT_MS = 1500

test('misbehaving actor code is named, causes no election, and ends no watch', async (t) => {
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=256`
  const file = join(import.meta.dirname, '../support/faulty-actors.ts')
  const sets = ['userThreads=1', `actors=[${file}]`, `limits.handlerTimeoutMs=${LIMIT_MS}`]
  // A loaded machine must not cause an election. The restart of a leader's thread still would.
  const cluster = await TestCluster.start({ sets: [...sets, 'raft.electionTicks=30'] })
  t.after(() => cluster.stop())
  const leader = await cluster.leader()
  const { endpoint } = cluster.node(leader)
  const client = connect({ endpoints: [endpoint], timeoutMs: 60_000 })
  t.after(() => client.close())
  const misbehaving = client.actor(faulty, 'b')
  const logged = (text: RegExp): string[] =>
    [0, 1, 2].flatMap((i) => cluster.child(i).lines.filter((line) => text.test(line)))
  const term = async () => chainfireOf(await cluster.status(leader))?.term
  const untilLogged = (line: RegExp): Promise<void> =>
    until(
      30_000,
      () => `no node has logged ${line}`,
      async () => logged(line).length > 0,
    )

  const termBefore = await term()
  // The client library would hide a broken stream by resuming it.
  const stream = await fetch(`http://${endpoint}/v3/watch`, {
    method: 'POST',
    body: JSON.stringify({ create_request: { key: btoa('watched') } }),
  })
  const watch = stream.body?.pipeThrough(new TextDecoderStream()).getReader()
  assert.match((await watch?.read())?.value ?? '', /"created":true/)

  const actor = client.actor(durable, 'a')
  assert.equal(await actor.add(1), 1)
  await assert.rejects(actor.add(-5), /handler add of durable\/a did not return within 1500 ms/)
  await untilLogged(/"kind":"durable","key":"a","handler":"add".*handler stopped/)
  assert.equal(await actor.add(1), 2)
  const pages = await Promise.all([0, 1, 2].map((i) => cluster.monitoringPage(i, '/metrics')))
  assert.match(
    pages.map(({ body }) => body).join(),
    /stopped_handlers_total\{kind="durable",handler="add"\} 1/,
  )

  await assert.rejects(misbehaving.exit(), /handler exit of faulty\/b ended its thread on n/)
  await untilLogged(/"handler":"exit".*handler stopped/)

  while (logged(/heap was nearly full/).length === 0) await misbehaving.leak()

  await client.kv.put('watched', 'x')
  assert.match((await watch?.read())?.value ?? '', /"events"/)
  await watch?.cancel()
  assert.equal(await term(), termBefore)

  await misbehaving.stray()
  await untilLogged(/"handler":"stray".*from a promise/)
  await untilLogged(/"handler":"stray".*from a timer/)

  // A pause of the whole process is not the handler's fault.
  const paused = misbehaving.pause(join(cluster.directory, 'paused'))
  const children = [0, 1, 2].map((i) => cluster.child(i))
  const isPaused = (): boolean =>
    children.some(({ pid }) => readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') T '))
  await until(10_000, () => 'the handler did not pause its process', isPaused)
  await sleep(1.2 * LIMIT_MS)
  for (const child of children) child.process.kill('SIGCONT')
  await paused
  assert.deepEqual(logged(/"handler":"pause".*handler stopped/), [])
})
