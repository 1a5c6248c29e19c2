/** `plasma status` on a real cluster. */

// @covers src/cli/status src/node/telemetry/*report.ts

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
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
