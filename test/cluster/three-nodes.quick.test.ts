/** Smoke test of three processes with real links and disks. */

// @covers raft runtime chainfire src/{base,net,rpc,storage}/** src/node/*.ts src/node/telemetry

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { textOf } from '../../src/client/values.ts'
import { TestCluster, until } from '../support/cluster.ts'

describe('three nodes', () => {
  let cluster: TestCluster
  let clients: PlasmaClient[]

  before(async () => {
    cluster = await TestCluster.start()
    await cluster.leader()
    clients = cluster.endpoints.map((endpoint) => connect({ endpoints: [endpoint] }))
  })
  after(async () => {
    for (const client of clients) client.close()
    await cluster.stop()
  })

  const client = (i: number): PlasmaClient => clients[i] as PlasmaClient
  const read = async (i: number, key: string): Promise<string | undefined> => {
    const { kvs } = await client(i).kv.get(key)
    return kvs[0] && textOf(kvs[0].value)
  }

  it('warns at startup that access is open', () => {
    assert.match(cluster.child(0).output, /access is open; any client that can reach a port/)
  })

  it('a put through any node is visible on every node', async () => {
    for (const writer of [0, 1, 2]) {
      await client(writer).kv.put('greeting', `from ${writer}`)
      for (const reader of [0, 1, 2]) assert.equal(await read(reader, 'greeting'), `from ${writer}`)
    }
  })

  it('a watch on one node receives writes made through another', async () => {
    const stop = new AbortController()
    const events = client(2).watch('watched', { signal: stop.signal })
    const created = (await events.next()).value
    assert.ok(created?.created)
    await client(0).kv.put('watched', 'x')
    const batch = (await events.next()).value
    assert.deepEqual(
      batch?.events.map(({ kv }) => textOf(kv.value)),
      ['x'],
    )
    stop.abort()
    await events.return()
  })

  it('every node lists all members with their client URLs', async () => {
    const urls = cluster.endpoints.map((endpoint) => `http://${endpoint}`).sort()
    for (const nodeClient of clients) {
      const members = await nodeClient.cluster.members()
      assert.deepEqual(members.flatMap(({ clientURLs }) => clientURLs).sort(), urls)
    }
  })

  it('every node measures the round-trip time to each peer', async () => {
    for (const { name, http } of cluster.nodes) {
      const peers = cluster.nodes.map((node) => node.name).filter((peer) => peer !== name)
      const metricPattern = (peer: string) =>
        `etcd_network_peer_round_trip_time_seconds_count{To="${peer}"} [1-9]`
      await until(
        10_000,
        () => `${name} reports no round-trip time`,
        async () => {
          const text = await (await fetch(`http://${http}/metrics`)).text()
          return peers.every((peer) => new RegExp(metricPattern(peer)).test(text))
        },
      )
    }
  })

  it('every thread reports the lag of its event loop', async () => {
    await until(
      10_000,
      () => 'a thread reports no lag',
      async () => {
        const { body } = await cluster.monitoringPage(0, '/metrics')
        const count = (name: string) => body.split(`\n${name}{shard=`).length - 1
        const threads = count('plasma_shard_turns_total')
        return threads > 0 && count('plasma_event_loop_lag_seconds_count') === threads
      },
    )
  })

  it('a graceful stop exits with code 0, and the node restarts with its data', async () => {
    assert.deepEqual(await cluster.child(1).stop('SIGTERM'), { code: 0, signal: null })
    await cluster.startNode(1)
    await cluster.leader()
    assert.equal(await read(1, 'greeting'), 'from 2')
  })
})
