/** What the benchmark reports of a node whose process ends. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CostMeter } from '../../bench/costs.ts'
import { NodeProcess } from '../../bench/node-process.ts'
import { LocalCluster } from '../../src/local/cluster.ts'
import { until } from '../support/cluster.ts'

const skip = process.platform !== 'linux'

test('a row has no costs if a node has ended, even if no sum has fallen', { skip }, async () => {
  async function writtenBytes(pidAfter: number | undefined) {
    let written = 10
    const node = {
      pid: 1 as number | undefined,
      threadMicros: () => new Map<string, number>(),
      writtenBytes: () => written,
    }
    const metrics = async () => ''
    const meter = new CostMeter({ isPlasma: true, metrics, nodes: [node], processes: [node] })
    await meter.startRound()
    written = 30
    node.pid = pidAfter
    await meter.endRound(1)
    return meter.costs?.writtenBytes
  }
  assert.equal(await writtenBytes(1), 20)
  assert.equal(await writtenBytes(2), undefined)
  assert.equal(await writtenBytes(undefined), undefined)
})

test('a node that exits by itself keeps its CPU time', { skip }, async (t) => {
  const local = await LocalCluster.create({ name: 'bench', nodes: 1 })
  t.after(() => local.stop())
  const busy = ['sh', '-c', 'while :; do :; done']
  const node = new NodeProcess(local, local.nodes[0] ?? assert.fail(), busy)
  const waitFor = (condition: () => boolean) => until(30_000, () => `${condition}`, condition)
  node.start()
  await waitFor(() => node.cpuSeconds() > 0)
  for (const child of local.processes.values()) await child.stop('SIGKILL')
  assert.ok(node.cpuSeconds() > 0)
})
