/** What `acknowledged` means, as the kernel saw it: a majority had the put on disk before its answer. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { Strace, type SyncCall, unlessTraceable } from '../support/strace.ts'

const PUTS = 100
const WARM_UP = 20
const MAJORITY = 2

interface Span {
  readonly sentMs: number
  readonly answeredMs: number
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
      await cluster.caughtUp()
      await restOfStart()
      const traces = await Promise.all(
        cluster.nodes.map((_, i) => Strace.attach(cluster.child(i).pid)),
      )
      for (let i = 0; i < PUTS; i++) {
        const sentMs = wallMs()
        await client.kv.put('key', `value ${i}`)
        puts.push({ sentMs, answeredMs: wallMs() })
      }
      await cluster.caughtUp()
      calls = await Promise.all(traces.map((trace) => trace.detach()))
      client.close()
    })
    after(() => cluster?.stop())

    it('syncs on a majority between a put’s arrival and its answer', () => {
      for (const [i, { sentMs, answeredMs }] of puts.entries()) {
        const synced = calls.filter((ofNode) =>
          ofNode.some(({ beganMs, endedMs }) => beganMs > sentMs && endedMs < answeredMs),
        )
        assert.ok(synced.length >= MAJORITY, `put ${i} was on ${synced.length} disks when answered`)
      }
    })

    it('syncs no more than once on each node for each put', () => {
      const counts = calls.map((ofNode) => ofNode.length)
      // Fewer on a follower that came late, and took two of them at once.
      for (const count of counts) {
        assert.ok(count <= PUTS, `syncs per node for ${PUTS} puts: ${counts}`)
      }
    })

    /** Nodes write of themselves when they start; their group goes quiet after it. */
    async function restOfStart(): Promise<void> {
      await until(
        30_000,
        () => 'group `system` is not quiet',
        async () => {
          const nodes = await Promise.all(cluster.nodes.map((_, i) => cluster.status(i)))
          const groups = nodes.flatMap(
            (node) => node?.shards.flatMap((shard) => shard.groups) ?? [],
          )
          const own = groups.filter(({ group }) => group === 'system')
          return own.length === cluster.nodes.length && own.every(({ quiescent }) => quiescent)
        },
      )
    }
  })
}

const wallMs = (): number => performance.timeOrigin + performance.now()
