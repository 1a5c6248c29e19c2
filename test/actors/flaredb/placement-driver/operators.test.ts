/** The placement driver with real regions: scheduled and manual operators, and driver failover. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { SYSTEM } from '../../../../src/actors/chainfire/system/names.ts'
import { FLARE_OPTIONS } from '../../../../src/actors/flaredb/options.ts'
import { ModeChange } from '../../../../src/actors/flaredb/region/mode-change.ts'
import { Splits } from '../../../../src/actors/flaredb/region/splits.ts'
import { storeActor } from '../../../../src/actors/flaredb/store/protocol.ts'
import { type NodeName, nodeName } from '../../../../src/base/ids.ts'
import type { RegionAction, RegionView } from '../../../../src/core/flaredb/placement/types.ts'
import { type RegionId, regionId } from '../../../../src/core/flaredb/region/types.ts'
import { RegionCluster, rowsOf } from '../../../support/region-cluster.ts'
import { bytes } from '../../../support/requests.ts'
import { DriverClient, errorOf } from './client.ts'

const N4 = nodeName('n4')
const CREATE_TEST = { kind: 'create-namespace', name: 'test', mode: 'strong' } as const

function setUp(nodes = 3) {
  const placement = { ...FLARE_OPTIONS.placement, warmUpMs: 2000, deadMs: 20_000 }
  const flare = { ...FLARE_OPTIONS, placement }
  const cluster = new RegionCluster({ nodes, driver: true, workers: 1, flare })
  return { cluster, driver: new AdminClient(cluster) }
}

class AdminClient extends DriverClient {
  readonly #cluster: RegionCluster

  constructor(cluster: RegionCluster) {
    super(cluster)
    this.#cluster = cluster
  }

  async regions(): Promise<readonly RegionView[]> {
    const page = { namespace: undefined, from: regionId(0), limit: 1000 }
    return (await this.call({ kind: 'list-regions', ...page })).regions
  }

  async region(id: RegionId): Promise<RegionView> {
    const region = (await this.regions()).find(({ descriptor }) => descriptor.id === id)
    assert.ok(region, `region ${id} is known`)
    return region
  }

  async stores() {
    return (await this.call({ kind: 'list-stores' })).stores
  }

  async storesOf(id: RegionId): Promise<NodeName[]> {
    return (await this.region(id)).descriptor.peers.map(({ store }) => store)
  }

  split(region: RegionId, ...keys: string[]): Promise<void> {
    return this.call(operator(region, { action: 'split', keys: keys.map(bytes) }))
  }

  /** Whether no operator is running and all peers are voters. */
  async isSettled(): Promise<boolean> {
    return (await this.regions()).every(
      ({ operation, descriptor }) =>
        operation === undefined && descriptor.peers.every(({ role }) => role === 'voter'),
    )
  }

  async until(description: string, condition: () => Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; waitedMs < 120_000; waitedMs += 500) {
      if (await condition()) return
      await this.#cluster.world.advance(500)
    }
    assert.fail(`timed out until ${description}: ${inspect(await this.regions(), { depth: 4 })}`)
  }
}

const operator = (region: RegionId, action: RegionAction) =>
  ({ kind: 'add-operator', region, action }) as const

async function putKeys(cluster: RegionCluster, count: number, value: string): Promise<void> {
  for (let i = 0; i < count; i++) await cluster.putAnywhere(`key${i}`, value)
}

test('a new cluster of one or three nodes accepts writes within a second', async () => {
  for (const nodes of [1, 3]) {
    const { cluster, driver } = setUp(nodes)
    await driver.call(CREATE_TEST)
    await cluster.putAnywhere('a', '1')
    const elapsedMs = cluster.world.clock.monotonicMs()
    assert.ok(elapsedMs <= 1000, `${nodes} nodes: ${elapsedMs} ms`)
  }
})

test('the driver learns the leader of a split-off region before the next periodic heartbeat', async () => {
  const { cluster, driver } = setUp()
  const { clock } = cluster.world
  const { id } = await cluster.bootstrapByDriver()
  await putKeys(cluster, 20, 'value')
  // Periodic heartbeats are sent on full seconds.
  await cluster.world.advance(1050 - (clock.monotonicMs() % 1000))
  const splitMs = clock.monotonicMs()
  await driver.split(id, 'key15')
  const withLeader = async () => (await driver.regions()).filter(({ leader }) => leader)
  while ((await withLeader()).length < 2) await cluster.world.advance(20)
  const elapsedMs = clock.monotonicMs() - splitMs
  assert.ok(elapsedMs < 500, `${elapsedMs} ms`)
})

test('an administrator can split a region, transfer its leader and have it explained', async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await putKeys(cluster, 20, 'value')
  await driver.split(id, 'key15')
  await driver.until('two regions exist', async () => (await driver.regions()).length === 2)
  let to = nodeName('')
  // The leader balancer may have started a transfer that the driver has not seen complete.
  await driver.until('the transfer is accepted', async () => {
    const leaders = (await driver.regions()).map(({ leader }) => leader)
    // The balancer has no reason to undo a transfer to a store without leaders.
    to = cluster.names.find((node) => !leaders.includes(node)) as NodeName
    const result = await driver.ask(operator(id, { action: 'transfer', to }))
    if (!result.ok) assert.equal(errorOf(result).reason, 'busy')
    return result.ok
  })
  await driver.until('the target leads', async () => (await driver.region(id)).leader === to)
  const { verdicts } = await driver.call({ kind: 'explain-region', region: id })
  const replicaChecker = verdicts.find(({ rule }) => rule === 'enough-replicas')
  assert.match(replicaChecker?.reason ?? '', /3 replicas, as configured/)
  assert.ok(verdicts.every(({ acts }) => !acts))
  const moved = await driver.ask(operator(id, { action: 'move', from: to, to: nodeName('n9') }))
  assert.match(errorOf(moved).text, /n9 cannot accept a replica; no other store can either/)
  await putKeys(cluster, 20, 'again')
})

test('a step that a region refuses or does not answer is explained in a sentence', async (t) => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await putKeys(cluster, 20, 'value')
  const refusalOfSplit = async () =>
    errorOf(await driver.ask(operator(id, { action: 'split', keys: [bytes('key15')] }))).text

  const split = t.mock.method(Splits.prototype, 'executeStep', () => 'transferring')
  assert.match(await refusalOfSplit(), /now: its leader is handing over to another replica/)

  t.mock.method(ModeChange.prototype, 'executeStep', () => 'not-leader')
  const [{ namespace } = assert.fail()] = (
    await driver.call({ kind: 'list-namespaces', name: undefined })
  ).namespaces
  const { name } = namespace
  await driver.call({ kind: 'set-namespace-mode', name, mode: 'eventual' })
  await driver.until('the change of mode says why it waits', async () => {
    const { namespaces } = await driver.call({ kind: 'list-namespaces', name })
    return /cannot seal yet: its leader has just changed/.test(namespaces[0]?.operation ?? '')
  })

  split.mock.restore()
  const { leader = assert.fail() } = await driver.region(id)
  const driverNode = await cluster.leader(20_000, SYSTEM)
  const to = cluster.names.find((node) => node !== driverNode) as NodeName
  if (leader !== to) await driver.call(operator(id, { action: 'transfer', to }))
  await driver.until('the target leads', async () => (await driver.region(id)).leader === to)
  cluster.crash(to)
  assert.match(await refusalOfSplit(), /now: its leader('s node is unreachable| has not replied)/)
})

test("a manual split succeeds once a new driver has learned the region's leader", async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  cluster.crash(await cluster.leader(20_000, SYSTEM))
  await driver.split(id, 'key15')
})

test('a new store receives replicas, and loses them again when it is drained', async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await putKeys(cluster, 40, 'x')
  await driver.split(id, 'key1', 'key2', 'key3')
  await driver.until('four regions exist', async () => (await driver.regions()).length === 4)
  cluster.start(N4)
  await driver.until('n4 has its share', async () => {
    const load = (await driver.stores()).find(({ name }) => name === N4)?.load
    return (load?.peers ?? 0) >= 3 && (await driver.isSettled())
  })
  for (const { descriptor } of await driver.regions()) assert.equal(descriptor.peers.length, 3)
  await driver.call({ kind: 'set-store-state', name: N4, state: 'draining' })
  await driver.until('n4 is empty', async () => {
    const peers = (await driver.regions()).flatMap(({ descriptor }) => descriptor.peers)
    return peers.every(({ store }) => store !== N4) && (await driver.isSettled())
  })
  await driver.call({ kind: 'set-store-state', name: N4, state: 'gone' })
  await putKeys(cluster, 40, 'y')
})

test('the replicas of a store that lost its disk are recreated', async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await cluster.putAnywhere('a', '1')
  const wiped = cluster.names.at(-1) as NodeName
  cluster.wipe(wiped)
  cluster.start(wiped, { incarnation: 'second', rejoin: true })
  await driver.until('the new incarnation has a replica', async () => {
    const { peers } = (await driver.region(id)).descriptor
    const peer = peers.find(({ store }) => store === wiped)
    return peer?.incarnation === 'second' && peers.length === 3 && (await driver.isSettled())
  })
  await cluster.putAnywhere('a', '2')
})

test('a store exits when its data directory has been replaced by another', async () => {
  const { cluster } = setUp()
  await cluster.bootstrapByDriver()
  for (const incarnation of ['first', 'second', 'first']) {
    cluster.start(N4, { incarnation })
    await cluster.world.advance(3000)
    if (incarnation === 'second') assert.ok(!cluster.node(N4).fatalReason)
    cluster.wipe(N4)
  }
  assert.match(cluster.node(N4).fatalReason, /another data directory, which replaced/)
})

test('the replicas of a store that stays down are moved to another store', async () => {
  const { cluster, driver } = setUp()
  cluster.start(N4)
  const { id } = await cluster.bootstrapByDriver()
  await cluster.putAnywhere('a', '1')
  const before = (await driver.storesOf(id)).sort()
  const leader = await cluster.leader(20_000, SYSTEM)
  const victim = before.find((node) => node !== leader && node !== N4) as NodeName
  cluster.crash(victim)
  await driver.until('the replica is replaced', async () => {
    const stores = await driver.storesOf(id)
    return !stores.includes(victim) && stores.length === 3 && (await driver.isSettled())
  })
  const listed = (await driver.stores()).find(({ name }) => name === victim)
  assert.equal(listed?.load.peers, 0, 'the list does not repeat the last heartbeat of the store')
  await cluster.putAnywhere('a', '2')
})

test('a new driver completes a move that its predecessor started', async () => {
  for (const crashAfterMs of [0, 60, 250, 500, 900]) {
    const { cluster, driver } = setUp()
    const { id } = await cluster.bootstrapByDriver()
    cluster.start(N4)
    await cluster.putAnywhere('a', '1')
    await driver.until('n4 is registered', async () => (await driver.stores()).length === 4)
    const from = (await driver.storesOf(id))[0] as NodeName
    await driver.call(operator(id, { action: 'move', from, to: N4 }))
    await cluster.world.advance(crashAfterMs)
    const leader = await cluster.leader(20_000, SYSTEM)
    cluster.crash(leader)
    await cluster.world.advance(4000)
    cluster.start(leader)
    await driver.until(`the move ends after a crash at ${crashAfterMs} ms`, async () => {
      const stores = await driver.storesOf(id)
      return stores.length === 3 && stores.includes(N4) && (await driver.isSettled())
    })
    await cluster.putAnywhere('a', '2')
  }
})

test("the removal of a leader's replica is cancelled if no other voter becomes fit to lead", async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await cluster.putAnywhere('a', '1')
  const { leader = assert.fail() } = await driver.region(id)
  for (const store of cluster.names
    .filter((name) => name !== leader)
    .map((n) => cluster.store(n))) {
    const stats = store.stats()
    store.stats = () => ({ ...stats, freeBytes: 1024 * 1024 })
  }
  await cluster.world.advance(15_000)
  await driver.call(operator(id, { action: 'remove', from: leader }))
  await cluster.world.advance(5000)
  assert.equal(await driver.isSettled(), false)
  await driver.until('the move is cancelled', () => driver.isSettled())
  assert.equal((await driver.storesOf(id)).length, 3)
})

test('creating a namespace is atomic when the driver crashes', async () => {
  for (const crashAfterMs of [0, 1, 2, 5, 20]) {
    const { cluster, driver } = setUp()
    await driver.until('all stores register', async () => (await driver.stores()).length === 3)
    const leader = await cluster.leader(20_000, SYSTEM)
    const follower = cluster.names.find((node) => node !== leader) as NodeName
    const pending = driver.askOnce(CREATE_TEST, follower)
    await cluster.world.advance(crashAfterMs)
    cluster.crash(leader)
    const first = await pending
    if (!first.ok) errorOf(first)
    cluster.start(leader)
    const second = await driver.ask(CREATE_TEST)
    if (first.ok || !second.ok) assert.equal(errorOf(second).reason, 'exists')
    const { namespaces } = await driver.call({ kind: 'list-namespaces', name: 'test' })
    assert.equal(namespaces.length, 1)
    await cluster.putAnywhere('a', '1')
  }
})

test('dropping a namespace deletes its data on every store and frees its name', async () => {
  const { cluster, driver } = setUp()
  const { id } = await cluster.bootstrapByDriver()
  await putKeys(cluster, 20, 'x')
  await driver.split(id, 'key1')
  await driver.until('two regions exist', async () => (await driver.regions()).length === 2)
  await driver.call({ kind: 'drop-namespace', name: 'test', unlessLimited: false })
  await driver.until('all peers are destroyed', async () =>
    cluster.names.every((node) => {
      const store = cluster.node(node).shard(0).inspectActor(storeActor, node)
      return (store as { readonly peers: readonly object[] }).peers.length === 0
    }),
  )
  assert.deepEqual(await driver.regions(), [])
  for (const node of cluster.names) assert.deepEqual(await rowsOf(cluster, node), [])
  assert.equal((await driver.call(CREATE_TEST)).namespace.id, 2)
  await cluster.putAnywhere('key', 'y')
})
