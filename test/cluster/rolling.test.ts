/** During a rolling restart, clients of the other nodes see only a pause. */

import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/chainfire/index.ts'
import { TestCluster, until } from '../support/cluster.ts'

const WRITES = 300
/** Concurrent writers per node. */
const WRITERS = 16

let cluster: TestCluster
let clients: readonly PlasmaClient[]

before(async () => {
  cluster = await TestCluster.start()
  await cluster.leader()
  clients = cluster.endpoints.map((endpoint) => connect({ endpoints: [endpoint] }))
})
after(async () => {
  for (const client of clients ?? []) client.close()
  await cluster?.stop()
})

it('no write at another node fails when the leader is stopped', async () => {
  for (let round = 0; round < 3; round++) {
    const leader = await cluster.leader()
    const others = [0, 1, 2].filter((node) => node !== leader)
    let written = 0
    let stopped = false
    const write = async (node: number): Promise<void> => {
      const last = () => stopped && written >= WRITES
      while (!last()) {
        await clients[node]?.kv.put(`round/${round}/${node}`, String(written))
        written++
      }
    }
    const writers = Promise.all(
      others.flatMap((node) => Array.from({ length: WRITERS }, () => write(node))),
    )
    writers.catch(() => {})
    await until(
      10_000,
      () => 'nothing is written',
      async () => written >= WRITES,
    )
    assert.deepEqual(await cluster.child(leader).stop(), { code: 0, signal: null })
    written = 0
    stopped = true
    await writers
    await cluster.startNode(leader)
  }
})
