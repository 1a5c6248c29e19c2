/** Users' code that loops, exits, fills the heap or throws outside its handler, on real nodes. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/connect.ts'
import { chainfireOf, TestCluster, until } from '../support/cluster.ts'
import { durable, local } from '../support/faulty-actors.ts'

const LIMIT_MS = 1500

test('misbehaving actor code is named, causes no election, and ends no watch', async (t) => {
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=256`
  const file = join(import.meta.dirname, '../support/faulty-actors.ts')
  const sets = ['userThreads=1', `actors=[${file}]`, `limits.handlerTimeoutMs=${LIMIT_MS}`]
  // A loaded machine must not cause an election. The restart of a leader's thread still would.
  const cluster = await TestCluster.start({ sets: [...sets, 'raft.electionTicks=30'] })
  t.after(() => cluster.stop())
  const leader = await cluster.leader()
  const child = cluster.child(leader)
  const { name, endpoint } = cluster.node(leader)
  const client = connect({ endpoints: [endpoint], timeoutMs: 60_000 })
  t.after(() => client.close())
  const onLeader = client.actors.local(local, name, 'b')
  const logged = (text: string): string[] =>
    [0, 1, 2].flatMap((i) => cluster.child(i).lines.filter((line) => line.includes(text)))
  const term = async () => chainfireOf(await cluster.status(leader))?.term
  const replacedAfter = async (line: RegExp): Promise<void> => {
    await child.waitForLine(line, 30_000)
    const isUp = async () => (await cluster.status(leader))?.shards.at(-1)?.fallen.length === 0
    await until(30_000, () => 'the user thread was not replaced', isUp)
  }

  const termBefore = await term()
  // The client library would hide a broken stream by resuming it.
  const stream = await fetch(`http://${endpoint}/v3/watch`, {
    method: 'POST',
    body: JSON.stringify({ create_request: { key: btoa('watched') } }),
  })
  const watch = stream.body?.pipeThrough(new TextDecoderStream()).getReader()
  assert.match((await watch?.read())?.value ?? '', /"created":true/)

  const lost = [assert.rejects(onLeader.loop(), { code: 'undetermined' })]
  await replacedAfter(/"kind":"local","key":"b","handler":"loop".*handler stopped/)
  await assert.rejects(onLeader.loop(), /handler loop of local\/b did not return within 1500 ms/)
  const { body } = await cluster.monitoringPage(leader, '/metrics')
  assert.match(body, /stopped_handlers_total\{kind="local",handler="loop"\} 1/)

  lost.push(assert.rejects(onLeader.exit(), { code: 'undetermined' }))
  await replacedAfter(/"handler":"exit".*handler stopped/)
  await assert.rejects(onLeader.exit(), /handler exit of local\/b ended its thread on n/)

  const leak = async (): Promise<void> => {
    while (logged('heap was nearly full').length === 0) await onLeader.leak()
  }
  // The last call is lost with the thread.
  leak().catch(() => {})
  await replacedAfter(/heap was nearly full/)

  const actor = client.actor(durable, 'a')
  assert.equal(await actor.add(1), 1)
  await assert.rejects(actor.add(-5), /handler add of durable\/a did not return within 1500 ms/)
  assert.equal(await actor.add(1), 2)

  await client.kv.put('watched', 'x')
  assert.match((await watch?.read())?.value ?? '', /"events"/)
  await watch?.cancel()
  assert.equal(await term(), termBefore)
  await Promise.all(lost)

  await onLeader.stray()
  await child.waitForLine(/"handler":"stray".*from a promise/, 10_000)
  await child.waitForLine(/"handler":"stray".*from a timer/, 10_000)

  // A pause of the whole process is not the handler's fault.
  const paused = onLeader.pause()
  const isPaused = (): boolean => readFileSync(`/proc/${child.pid}/stat`, 'utf8').includes(') T ')
  await until(10_000, () => 'the handler did not pause its process', isPaused)
  await sleep(1.2 * LIMIT_MS)
  child.process.kill('SIGCONT')
  await paused
})
