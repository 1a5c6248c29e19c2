/**
 * All traffic between nodes uses the links: there are no TCP connections, all bytes are counted,
 * and blocking a link stops replication.
 */

// @covers src/net src/node/cluster/links.ts

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { chainfireOf, TestCluster } from '../support/cluster.ts'
import { Load } from '../support/load.ts'
import { tcpConnections } from '../support/sockets.ts'

const PUTS = 300
const VALUE_BYTES = 4000
/** Twice the guaranteed 5 s for reconnecting. */
const HEALED_MS = 2 * 5000

describe('the links of three nodes under load', () => {
  let cluster: TestCluster
  let load: Load
  let leader: number
  let follower: number

  before(async () => {
    cluster = await TestCluster.start({ sets: ['debug.faults=true'] })
    leader = await cluster.leader()
    follower = (leader + 1) % 3
    load = new Load({ endpoints: cluster.endpoints, perSecond: 100 })
    await load.waitForWrites(100)
  })
  after(async () => {
    await load?.stop()
    await cluster?.stop()
  })

  it('do not use TCP', async () => {
    await load.waitForWrites(100)
    const connectionsByNode = cluster.nodes.map((_, i) => tcpConnections(cluster.child(i).pid))
    const testPorts = new Set(tcpConnections(process.pid).map(({ localPort }) => localPort))
    for (const [node, connections] of connectionsByNode.entries()) {
      const toTest = connections.filter(({ remotePort }) => testPorts.has(remotePort))
      assert.ok(toTest.length > 0, `the test's own connection is visible on node ${node}`)
      for (const other of connectionsByNode.filter((_, i) => i !== node)) {
        const ports = new Set(other.map(({ localPort }) => localPort))
        const interNode = connections.filter(({ remotePort }) => ports.has(remotePort))
        assert.deepEqual(interNode, [], `node ${node} has a TCP connection to another`)
      }
    }
  })

  it('count the bytes that were replicated', async () => {
    await load.stop()
    await cluster.waitForCatchUp()
    const client = connect({ endpoints: [cluster.node(leader).endpoint] })
    const before = await bytesByFollower(cluster, leader)
    // Random values, because the links compress frames.
    for (let i = 0; i < PUTS; i++) await client.kv.put('replicated', randomBytes(VALUE_BYTES))
    await cluster.waitForCatchUp()
    const after = await bytesByFollower(cluster, leader)
    client.close()
    const payload = PUTS * VALUE_BYTES
    for (const name of before.keys()) {
      const transferred = (after.get(name) ?? Number.NaN) - (before.get(name) ?? Number.NaN)
      assert.ok(transferred >= payload, `${transferred} bytes to ${name} for ${payload} replicated`)
      assert.ok(
        transferred <= 1.5 * payload,
        `${transferred} bytes to ${name} for ${payload} replicated`,
      )
    }
  })

  it('replicate nothing while blocked, and everything once healed', async () => {
    const { name } = cluster.node(follower)
    await cluster.fault(leader, 'block-link', { peer: name, blocked: true })
    const behind = await revisionOf(cluster, follower)
    const blockedLoad = new Load({
      endpoints: [cluster.node(leader).endpoint],
      perSecond: 100,
      prefix: 'blocked/',
    })
    await blockedLoad.waitForWrites(200)
    assert.equal(await revisionOf(cluster, follower), behind)
    assert.ok((await revisionOf(cluster, leader)) >= behind + 200)
    await cluster.fault(leader, 'block-link', { peer: name, blocked: false })
    await cluster.waitForCatchUp(HEALED_MS)
    await blockedLoad.stop()
    await blockedLoad.verifyAt(cluster.node(follower).endpoint)
  })
})

/**
 * Returns, per follower, the smaller of the leader's sent bytes and the follower's received bytes.
 */
async function bytesByFollower(cluster: TestCluster, leader: number): Promise<Map<string, number>> {
  const sent = (await cluster.status(leader))?.links ?? []
  const counted = new Map<string, number>()
  for (const [i, { name }] of cluster.nodes.entries()) {
    if (i === leader) continue
    const inbound = (await cluster.status(i))?.links.find(
      (link) => link.name === cluster.node(leader).name,
    )
    const outbound = sent.find((link) => link.name === name)
    counted.set(name, Math.min(inbound?.receivedBytes ?? 0, outbound?.sentBytes ?? 0))
  }
  return counted
}

async function revisionOf(cluster: TestCluster, node: number): Promise<number> {
  return chainfireOf(await cluster.status(node))?.revision ?? Number.NaN
}
