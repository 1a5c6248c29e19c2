/**
 * Cluster changes under a verifying workload: a killed node recovers by snapshot, a fourth node
 * joins, a node is drained and removed, and regions are split and merged.
 */

// @covers placement merges

import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { until } from '../support/cluster.ts'
import { FlareCluster, replicasOn } from '../support/flare-cluster.ts'
import { Registers } from '../support/flare-registers.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

const ROWS = IS_FULL_TIER ? 200_000 : 12_000
const REGION_MIB = IS_FULL_TIER ? 8 : 1
/** Twice the guaranteed 3 s, to allow for slow test machines. */
const PAUSE_MS = 6000
/** More entries than a region retains in its log. */
const COMPACTION_WRITES = 4000

describe('FlareDB during membership changes', {
  timeout: IS_FULL_TIER ? 1_200_000 : 240_000,
}, () => {
  let cluster: FlareCluster
  let registers: Registers
  const FOURTH = 3

  before(async () => {
    cluster = await FlareCluster.start({ regionMiB: REGION_MIB, stores: 1 })
    await cluster.fill('row', ROWS, 256)
    await cluster.waitForRegions('no region has split', (regions) => regions.length >= 3)
    const step = Math.ceil(ROWS / 64)
    const keys = Array.from({ length: 64 }, (_, i) => `row/${String(i * step).padStart(7, '0')}-r`)
    const { endpoints } = cluster.nodes
    registers = new Registers({ endpoints, keys, writers: 4, readers: 4 })
    await registers.waitForCalls(100)
    registers.takeLongestMs()
  })
  after(async () => {
    await registers?.stop(cluster.nodes.node(0).endpoint).catch(() => {})
    await cluster?.stop()
  })

  async function assertProgress(t: TestContext): Promise<void> {
    await registers.waitForCalls(100)
    const pauseMs = registers.takeLongestMs()
    t.diagnostic(`the longest call took ${pauseMs} ms; ${registers.acknowledged} writes so far`)
    assert.ok(pauseMs < PAUSE_MS, `a call took ${pauseMs} ms; ${registers.failures.slice(-3)}`)
  }

  it('a killed node recovers by snapshot', async (t) => {
    const [first] = await cluster.regions()
    const victim = await cluster.leaderOf(first?.id as bigint)
    await cluster.nodes.kill(victim)
    await assertProgress(t)
    await forceCompaction()
    await cluster.nodes.startNode(victim)
    await until(
      60_000,
      () => 'the node installed no snapshot',
      async () => (await cluster.metric(victim, 'plasma_region_snapshots_total')) > 0,
    )
    await assertProgress(t)
  })

  it('replicas are rebalanced onto a fourth node', async (t) => {
    await cluster.nodes.admit(FOURTH, { role: 'store' })
    await cluster.nodes.startNode(FOURTH)
    const all = [0, 1, 2, 3].map((node) => cluster.nameOf(node))
    await cluster.waitForBalance(all)
    await assertProgress(t)
  })

  it('a node is drained and removed', async (t) => {
    const leaving = cluster.nameOf(1)
    const drained = await cluster.flaredb('store', 'drain', leaving)
    assert.equal(drained.code, 0, drained.stderr)
    assert.equal(replicasOn(leaving, await cluster.regions()), 0)
    await assertProgress(t)
    await cluster.nodes.child(1).stop()
    await cluster.db.admin.setStore(leaving, 'gone')
    await assertProgress(t)
  })

  it('regions are split and merged manually', async (t) => {
    const before = await cluster.regions()
    const [region] = before
    // The request is rejected during an automatic split, or until the placement driver knows the
    // new leader.
    await until(
      10_000,
      () => 'the split request is rejected',
      () =>
        cluster.db.admin.split(region?.id as bigint).then(
          () => true,
          () => false,
        ),
    )
    const split = await cluster.waitForRegions(
      'the region has not split',
      ({ length }) => length > before.length,
    )
    await assertProgress(t)
    const [left, right] = split.toSorted((a, b) => Buffer.compare(a.startKey, b.startKey))
    const merged = await cluster.flaredb('region', 'merge', `${left?.id}`, `${right?.id}`)
    assert.equal(merged.code, 0, merged.stderr)
    await cluster.waitForRegions(
      'the regions have not merged',
      (current) => !current.some(({ id }) => id === left?.id),
    )
    await assertProgress(t)
  })

  it('no write is lost and the replicas are consistent', async (t) => {
    await registers.stop(cluster.nodes.node(0).endpoint)
    t.diagnostic(
      `${registers.acknowledged} writes, ${registers.reads} reads, ${registers.undetermined} undetermined`,
    )
    assert.deepEqual(registers.failures, [])
    let rows = 0
    for await (const { key } of cluster.db.namespace().scan({ prefix: 'row/', keysOnly: true })) {
      if (!Buffer.from(key).toString().endsWith('-r')) rows++
    }
    assert.equal(rows, ROWS)
    await cluster.assertConsistent()
  })

  /**
   * Forces log compaction in one region. Uses compare-and-swap, because each one gets its own log
   * entry.
   */
  async function forceCompaction(): Promise<void> {
    let remaining = COMPACTION_WRITES
    const worker = async (number: number): Promise<void> => {
      let version = 0n
      while (remaining-- > 0) {
        version = await cluster.db
          .namespace()
          .cas(`row/0000000-${number}-r`, `${remaining}`, version)
      }
    }
    await Promise.all(Array.from({ length: 32 }, (_, i) => worker(i)))
  }
})
