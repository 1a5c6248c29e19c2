/** `plasma status` on a real cluster. */

// @covers src/cli/status src/node/telemetry/*report.ts

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { connect } from '../../src/client/index.ts'
import { order } from '../durable/support/inspected-actors.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

it('shows nodes and groups as tables and JSON, and reports a node that is down', async (t) => {
  const cluster = await TestCluster.start({ sets: ['unsafe.noSync=true'] })
  t.after(() => cluster.stop())
  const status = (...args: readonly string[]) =>
    runProgram(process.execPath, [PLASMA, 'status', cluster.directory, ...args], {
      timeoutMs: 30_000,
    })
  await cluster.leader()
  const table = await status()
  assert.equal(table.code, 0, table.stderr)
  for (const word of ['n1', 'n2', 'n3', 'leader', 'chainfire', 'unsafe.noSync is on']) {
    assert.ok(table.stdout.includes(word), `${word} is not in\n${table.stdout}`)
  }
  const json = JSON.parse((await status('--json')).stdout)
  assert.deepEqual(
    json.map(({ report }: { report: { node: string } }) => report.node),
    ['n1', 'n2', 'n3'],
  )
  await cluster.kill(0)
  const degraded = await status()
  assert.equal(degraded.code, 1)
  assert.match(degraded.stdout, /n1 .*down/)
})

it('says that a node with IAM is running, but has no majority', async (t) => {
  const iam = await startIamCluster({ nodes: 2, sets: ['shards=0', 'iam.maxStaleness=5'] })
  const { cluster } = iam
  t.after(() => cluster.stop())
  const token = await createFirstAdministrator(iam)
  let output = ''
  const shows = (pattern: RegExp, PLASMA_TOKEN = token) =>
    until(
      30_000,
      () => output,
      async () => {
        const args = [PLASMA, 'status', cluster.directory]
        const options = { env: { PLASMA_TOKEN }, timeoutMs: 30_000 }
        output = (await runProgram(process.execPath, args, options)).stdout
        return pattern.test(output)
      },
    )
  await cluster.kill(1)
  await shows(/n1 +running.*n2 +down.*n1: it is running, but has no contact with a majority/s)
  // For a while after its start, a node lets the request wait instead.
  await cluster.kill(0)
  cluster.launch(0)
  await shows(/n1 +running.*n1: it is running, .* waiting for a majority/s)
  await shows(/n1 +(follower|(pre-?)?candidate)/, '')
})

it('lets ok-to-stop keep asking until its timeout, if it is told to wait', async () => {
  const args = [PLASMA, 'ok-to-stop', 'n1', '--at', '127.0.0.1:1', '--wait', '--timeout', '3']
  const { code, stderr } = await runProgram(process.execPath, args, { timeoutMs: 30_000 })
  assert.equal(code, 5)
  assert.match(stderr, /waiting: no node has answered/)
})

it('counts a node as stopped while it only finishes its effects', async (t) => {
  const actors = JSON.stringify([
    join(import.meta.dirname, '../durable/support/inspected-actors.ts'),
  ])
  const sets = [`actors=${actors}`, 'limits.stopEffectsMs=60000']
  const cluster = await TestCluster.start({ nodes: 1, sets })
  t.after(() => cluster.stop())
  const client = connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  t.after(() => client.close())
  const expectSpareNodes = (count: number) =>
    until(
      15_000,
      () => `spareNodes is not ${count}`,
      async () =>
        JSON.parse((await cluster.monitoringPage(0, '/tolerance')).body).spareNodes === count,
    )
  const run = client.workflow(order, 'slow')
  await run.start({ failures: 0, delayMs: 60_000 })
  await run.approve(true)
  await until(
    30_000,
    () => 'the effect has not begun',
    async () => JSON.stringify(await run.status()).includes('charge'),
  )
  await expectSpareNodes(0)
  cluster.child(0).kill('SIGTERM')
  await expectSpareNodes(-1)
  await cluster.kill(0)
})
