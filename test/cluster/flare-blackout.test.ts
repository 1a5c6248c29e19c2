/** Kills all nodes while regions split and move. Acknowledged writes must survive. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { FlareCluster, replicasOn } from '../support/flare-cluster.ts'
import { Registers } from '../support/flare-registers.ts'

const LONG = process.env.PLASMA_LONG === '1'
const ROUNDS = LONG ? 10 : 1
const ROWS = 6000

describe('all nodes killed at once', { timeout: LONG ? 1_800_000 : 240_000 }, () => {
  let cluster: FlareCluster
  const allNodes = [0, 1, 2, 3]

  before(async () => {
    cluster = await FlareCluster.start({ regionMiB: 1, stores: 1 })
    await cluster.fill('row', ROWS, 256)
  })
  after(async () => {
    await cluster?.stop()
  })

  for (let round = 1; round <= ROUNDS; round++) {
    it(`during splits and moves, round ${round}`, async (t) => {
      const keys = Array.from(
        { length: 32 },
        (_, i) => `row/${String(i * 180).padStart(7, '0')}-${round}`,
      )
      const { endpoints } = cluster.nodes
      const registers = new Registers({ endpoints, keys, writers: 4, readers: 2 })
      await registers.waitForCalls(50)
      if (round === 1) {
        await cluster.nodes.admit(3, { role: 'store' })
        await cluster.nodes.startNode(3)
      } else await cluster.db.admin.setStore(cluster.nameOf(round % 3), 'draining')
      // Cause splits while replicas move to the fourth node or off a draining one.
      const before = await cluster.regions()
      let filling = true
      const filled = cluster.fill(`more-${round}`, 12_000, 256).catch((error) => {
        if (filling) throw error
      })
      await cluster.waitForRegions('no replica is moving', (current) =>
        current.some(({ doing }) => doing !== ''),
      )
      await cluster.waitForRegions('no region has split', ({ length }) => length > before.length)
      filling = false
      await Promise.all(allNodes.map((node) => cluster.nodes.kill(node)))
      await Promise.all(allNodes.map((node) => cluster.nodes.startNode(node)))
      await filled
      await registers.waitForCalls(50, 60_000)
      await registers.stop(cluster.nodes.node(0).endpoint)
      t.diagnostic(
        `${registers.acknowledged} writes, ${registers.undetermined} undetermined, ${registers.reads} reads`,
      )
      if (round > 1) await cluster.db.admin.setStore(cluster.nameOf(round % 3), 'up')
    })
  }

  it('all moves finish and the replicas are consistent', async (t) => {
    const regions = await cluster.waitForBalance(allNodes.map((node) => cluster.nameOf(node)))
    const counts = allNodes.map((node) => replicasOn(cluster.nameOf(node), regions))
    t.diagnostic(`${regions.length} regions, replicas ${counts.join(', ')}`)
    let rows = 0
    for await (const { key } of cluster.db.namespace().scan({ prefix: 'row/', keysOnly: true })) {
      if (Buffer.from(key).toString().length === 'row/0000000'.length) rows++
    }
    assert.equal(rows, ROWS)
    await cluster.assertConsistent()
  })
})
