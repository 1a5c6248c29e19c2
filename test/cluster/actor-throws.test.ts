/** Makes each kind of actor throw during a turn, on worker shards and under load. */

// @covers runtime src/node/debug

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type TestCluster, until } from '../support/cluster.ts'
import type { Load } from '../support/load.ts'
import { type LoadedCluster, startLoadedCluster } from '../support/loaded-cluster.ts'

/** The actor kinds of the supervision tree. */
const KINDS = [
  'failure-detector',
  'watch-server',
  'watch-hub',
  'lease-expirer',
  'raft-group',
] as const

describe('an actor that throws under load is restarted', () => {
  let loaded: LoadedCluster
  let cluster: TestCluster
  let load: Load

  before(async () => {
    // An actor throws on its next input, and a watch server without watchers has only this timer.
    loaded = await startLoadedCluster(100, 'limits.watchProgressMs=1000')
    ;({ cluster, load } = loaded)
  })
  after(() => loaded?.stop())

  for (const kind of KINDS) {
    it(`${kind}, at the leader and at a follower`, async () => {
      const leader = await cluster.leader()
      for (const node of [leader, (leader + 1) % 3]) {
        const shard = await cluster.shardOf(node, 'chainfire')
        const key =
          kind === 'failure-detector' || kind === 'watch-server' ? String(shard) : 'chainfire'
        await cluster.fault(node, 'throw-in-actor', { kind, key })
        const crashPattern = new RegExp(`${kind}/${key}.*actor crashed`)
        await cluster.child(node).waitForLine(crashPattern, 10_000)
        await until(
          20_000,
          () => `${kind} on node ${node} was not restarted`,
          async () => (await stoppedActors(cluster, node)).length === 0,
        )
        await load.waitForWrites(50)
      }
      await cluster.waitForCatchUp()
    })
  }

  it('and no acknowledged write is lost', async () => {
    await load.stop()
    await load.verifyAt(...cluster.endpoints)
    assert.deepEqual(
      (await Promise.all([0, 1, 2].map((node) => stoppedActors(cluster, node)))).flat(),
      [],
    )
  })
})

/** Returns the actors of a node that are not running. */
async function stoppedActors(cluster: TestCluster, node: number): Promise<readonly string[]> {
  const status = await cluster.status(node)
  return status?.shards.flatMap(({ fallen: stopped }) => stopped) ?? ['the node does not respond']
}
