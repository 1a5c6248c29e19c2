/** Large values survive a crash of the whole cluster. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { TestCluster } from '../support/cluster.ts'

const NODES = [0, 1, 2]

test('large values written concurrently through all nodes survive kill -9 of all', async (t) => {
  const cluster = await TestCluster.start()
  t.after(() => cluster.stop())
  const kvAt = (node: number) => {
    const client = connect({ endpoints: [cluster.node(node).endpoint], timeoutMs: 20_000 })
    t.after(() => client.close())
    return client.kv
  }
  const values = Array.from({ length: 60 }, (_, i) =>
    Buffer.from(randomBytes(10_000 + i * i * 45).toString('hex')),
  )
  await cluster.leader()
  const writers = NODES.map(kvAt)
  await Promise.all(values.map((value, i) => writers[i % NODES.length]?.put(`k${i}`, value)))

  await Promise.all(NODES.map((node) => cluster.kill(node)))
  await Promise.all(NODES.map((node) => cluster.startNode(node)))
  await cluster.leader()
  for (const reader of NODES.map(kvAt)) {
    for (const [i, value] of values.entries()) {
      const [found] = (await reader.get(`k${i}`)).kvs
      assert.ok(found && value.equals(found.value), `k${i}`)
    }
  }
})
