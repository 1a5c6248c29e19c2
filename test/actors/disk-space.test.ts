/** Whatever deletes data tells the store how much, without waiting for further writes. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { regionActor } from '../../src/actors/flaredb/region/protocol.ts'
import type { NodeName } from '../../src/base/ids.ts'
import { EventualCluster } from '../support/eventual-cluster.ts'
import { FlareWorld, putOf } from '../support/flare-world.ts'
import { InlineCluster } from '../support/inline-cluster.ts'
import { FIRST, RegionCluster } from '../support/region-cluster.ts'
import { put } from '../support/requests.ts'

const VALUE = 'x'.repeat(200_000)
const KEYS = [...'abcdefghij']
const BYTES = KEYS.length * VALUE.length

/** Asserts that the batches which follow `remove` free roughly the values of `KEYS`. */
async function assertFreed(cluster: InlineCluster, remove: () => Promise<unknown>): Promise<void> {
  let freed = 0
  cluster.onCommit = (_, ops) => {
    for (const { frees = 0 } of ops) freed += frees
    return true
  }
  await remove()
  await cluster.world.advance(5000)
  assert.ok(freed > 0.6 * BYTES && freed < 1.1 * BYTES, `${freed} of ${BYTES} bytes were freed`)
}

it('a compaction of Chainfire', async () => {
  const cluster = new InlineCluster({ nodes: 1 })
  const router = cluster.router(await cluster.leader())
  for (const value of [...KEYS.map(() => VALUE), ''])
    await cluster.resolve(router.write(put('key', value)))
  const revision = KEYS.length + 2
  await assertFreed(cluster, () => cluster.resolve(router.write({ op: 'compact', revision })))
})

it("FlareDB's garbage collection", async () => {
  const cluster = new RegionCluster({ nodes: 1 })
  await cluster.bootstrap()
  const region = regionActor.ref(await cluster.waitForServing(), String(FIRST))
  for (const value of [VALUE, '']) for (const key of KEYS) await cluster.put(key, value)
  await assertFreed(cluster, async () =>
    cluster.send(region, { kind: 'safe-point', safePoint: await cluster.timestamp() }),
  )
})

it('deletes in an eventual namespace, however often they are repeated', async () => {
  const cluster = await EventualCluster.create({ nodes: 1 })
  const node = cluster.names[0] as NodeName
  for (const key of KEYS) await cluster.writeAt(node, [[key, VALUE]])
  await assertFreed(cluster, async () => {
    for (const key of [...KEYS, ...KEYS]) await cluster.writeAt(node, [[key, undefined]])
  })
})

it('dropping a namespace', async () => {
  const world = new FlareWorld({ nodes: 1 })
  await world.cluster.bootstrapByDriver()
  await world.value(world.flare().createNamespace('big', 'strong'))
  for (const key of KEYS)
    await world.value(world.flare().write('big', putOf(key, VALUE), undefined))
  await assertFreed(world.cluster, () => world.value(world.flare().dropNamespace('big', false)))
})
