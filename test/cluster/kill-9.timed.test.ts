/**
 * Kills and restarts each node, then all three at once, under 200 writes per second.
 * `PLASMA_LONG=1` repeats this for a minute.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { TestCluster } from '../support/cluster.ts'
import { Load } from '../support/load.ts'

/** Twice the guaranteed 3 s, to allow for slow test machines. */
const PAUSE_MS = 2 * 3000
const MIN_DURATION_MS = process.env.PLASMA_LONG === undefined ? 0 : 60_000

describe('under kill -9 of every node in turn, and then of all at once', () => {
  let cluster: TestCluster
  let load: Load

  before(async () => {
    cluster = await TestCluster.start({ sets: ['shards=2'] })
    await cluster.leader()
    load = new Load({ endpoints: cluster.endpoints, perSecond: 200 })
    await load.waitForWrites(200)
  })
  after(async () => {
    await load?.stop()
    await cluster?.stop()
  })

  it('writes resume within seconds after a node is killed, including the leader', async () => {
    const startMs = performance.now()
    let leaders = 0
    do {
      for (const victim of [0, 1, 2]) {
        leaders += await killAndRestart(cluster, load, victim)
      }
      // All three victims may have been followers.
      if (leaders === 0) leaders += await killAndRestart(cluster, load, await cluster.leader())
    } while (performance.now() - startMs < MIN_DURATION_MS)
    assert.ok(leaders > 0, 'at least one leader died')
  })

  it('all acknowledged writes survive a full crash, with increasing revisions', async () => {
    await Promise.all([0, 1, 2].map((node) => cluster.kill(node)))
    await Promise.all([0, 1, 2].map((node) => cluster.startNode(node)))
    await load.waitForWrites(200)
    await load.stop()
    await load.verifyAt(...cluster.endpoints)
  })
})

/** Returns 1 if the victim was the leader, otherwise 0. Waits until it has caught up. */
async function killAndRestart(cluster: TestCluster, load: Load, victim: number): Promise<number> {
  const wasLeader = (await cluster.leader()) === victim
  await cluster.kill(victim)
  const pause = await load.pauseAfter(performance.now())
  assert.ok(pause < PAUSE_MS, `writes paused for ${pause} ms after node ${victim} was killed`)
  await cluster.startNode(victim)
  await cluster.waitForCatchUp()
  return wasLeader ? 1 : 0
}
