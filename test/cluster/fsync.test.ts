/** Verifies with strace that a majority of nodes fsync each put before it is acknowledged. */

// @covers src/storage src/actors/raft-peer runtime

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { Strace, type SyncCall, unlessTraceable } from '../support/strace.ts'

const PUTS = 100
const WARM_UP = 20
const MAJORITY = 2
/** The age at which lazy writes get a batch of their own. */
const LAZY_MS = 100

interface Span {
  readonly sentMs: number
  readonly ackedMs: number
}

for (const shards of [0, 2]) {
  describe(`one client puts at the leader, under strace, with ${shards} workers`, {
    skip: unlessTraceable(),
  }, () => {
    let cluster: TestCluster
    const puts: Span[] = []
    let calls: readonly (readonly SyncCall[])[]

    before(async () => {
      cluster = await TestCluster.start({ sets: [`shards=${shards}`] })
      const leader = await cluster.leader()
      const client = connect({ endpoints: [cluster.node(leader).endpoint] })
      for (let i = 0; i < WARM_UP; i++) await client.kv.put('warm', `${i}`)
      await cluster.waitForCatchUp()
      await waitForQuiescence()
      const traces = await Promise.all(
        cluster.nodes.map((_, i) => Strace.attach(cluster.child(i).pid)),
      )
      for (let i = 0; i < PUTS; i++) {
        const sentMs = wallMs()
        await client.kv.put('key', `value ${i}`)
        puts.push({ sentMs, ackedMs: wallMs() })
      }
      await cluster.waitForCatchUp()
      calls = await Promise.all(traces.map((trace) => trace.detach()))
      client.close()
    })
    after(() => cluster?.stop())

    it("a majority syncs between each put's request and its response", () => {
      for (const [i, { sentMs, ackedMs }] of puts.entries()) {
        const synced = calls.filter((nodeCalls) =>
          nodeCalls.some(({ startedMs, endedMs }) => startedMs > sentMs && endedMs < ackedMs),
        )
        assert.ok(
          synced.length >= MAJORITY,
          `put ${i} was durable on only ${synced.length} nodes when acknowledged`,
        )
      }
    })

    it('each node syncs at most once per put, and its applied state once per interval', () => {
      const elapsedMs =
        Math.max(...calls.flat().map(({ endedMs }) => endedMs)) - (puts[0] as Span).sentMs
      const lazyBatches = 1 + Math.ceil(elapsedMs / LAZY_MS)
      const counts = calls.map((nodeCalls) => nodeCalls.length)
      // A lagging follower may sync two puts at once.
      for (const count of counts) {
        assert.ok(count <= PUTS + lazyBatches, `syncs per node for ${PUTS} puts: ${counts}`)
      }
    })

    /** Nodes register in the system group at startup. Waits until those writes are finished. */
    async function waitForQuiescence(): Promise<void> {
      await until(
        30_000,
        () => 'the system group is not quiescent',
        async () => {
          const nodes = await Promise.all(cluster.nodes.map((_, i) => cluster.status(i)))
          const groups = nodes.flatMap(
            (node) => node?.shards.flatMap((shard) => shard.groups) ?? [],
          )
          const systemGroups = groups.filter(({ group }) => group === 'system')
          return (
            systemGroups.length === cluster.nodes.length &&
            systemGroups.every(({ quiescent }) => quiescent)
          )
        },
      )
    }
  })
}

const wallMs = (): number => performance.timeOrigin + performance.now()
