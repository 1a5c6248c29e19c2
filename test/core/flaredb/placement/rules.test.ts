/** The scheduling rules on model clusters: convergence, limits, balance and explanations. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { type NodeName, peerId } from '../../../../src/base/ids.ts'
import { voterStores } from '../../../../src/core/flaredb/placement/cluster-view.ts'
import { storeOf } from '../../../../src/core/flaredb/placement/heartbeats.ts'
import { nextMoveStep, reasonToCancel } from '../../../../src/core/flaredb/placement/move.ts'
import { regionHealth } from '../../../../src/core/flaredb/placement/region-health.ts'
import { explain } from '../../../../src/core/flaredb/placement/rules.ts'
import { LIMITS, ModelCluster, type ModelRegion, type ModelStore } from './model-cluster.ts'

const settings = fc.record({
  zones: fc.array(fc.constantFrom('a', 'b', 'c', undefined), { minLength: 3, maxLength: 6 }),
  regions: fc.array(
    fc.record({
      on: fc.uniqueArray(fc.nat({ max: 2 }), { minLength: 1, maxLength: 3 }),
      mib: fc.constantFrom(0, 0, 10, 64, 200),
    }),
    { minLength: 1, maxLength: 25 },
  ),
  /** Indexes of stores. */
  drained: fc.uniqueArray(fc.nat({ max: 5 }), { maxLength: 1 }),
  dead: fc.uniqueArray(fc.nat({ max: 5 }), { maxLength: 1 }),
})

function clusterOf({ zones, regions }: typeof settings extends fc.Arbitrary<infer T> ? T : never) {
  const cluster = new ModelCluster()
  const names = zones.map((zone, i) => cluster.store(`n${i + 1}`, zone))
  regions.forEach(({ on, mib }, i) => {
    cluster.region(
      i + 1,
      on.map((index) => names[index] as NodeName),
      mib * 1024 * 1024,
    )
  })
  cluster.sendHeartbeats()
  return { cluster, names }
}

/** Asserts that the move limits hold, and that every region has a voter and distinct stores. */
function assertLimits(cluster: ModelCluster): void {
  const { moves } = cluster.state
  assert.ok(moves.size <= LIMITS.maxMoves)
  for (const { name, alive } of cluster.stores.values()) {
    assert.ok(
      !alive || cluster.view.load(name).moves <= LIMITS.maxMovesPerStore,
      `${name} is part of too many moves`,
    )
  }
  for (const { descriptor } of cluster.regions.values()) {
    const voters = descriptor.peers.filter(({ role }) => role === 'voter')
    assert.ok(voters.length >= 1)
    const stores = new Set(descriptor.peers.map(({ store }) => store))
    assert.equal(stores.size, descriptor.peers.length, 'two replicas on one store')
  }
}

test('scheduling converges from any state, within its limits, and leaves no learners', () => {
  fc.assert(
    fc.property(settings, (scenario) => {
      const { cluster, names } = clusterOf(scenario)
      cluster.round()
      for (const index of scenario.drained) {
        const record = cluster.state.stores.get(names[index] as NodeName)
        if (record)
          cluster.state.put({
            type: 'store',
            id: record.name,
            value: { ...record, state: 'draining' },
          })
      }
      let rounds = 0
      let idleRounds = 0
      while (idleRounds < 3) {
        const decisions = cluster.round()
        assertLimits(cluster)
        idleRounds = decisions.length === 0 && cluster.state.moves.size === 0 ? idleRounds + 1 : 0
        rounds += 1
        assert.ok(
          rounds < 2000,
          `scheduling does not converge: ${JSON.stringify(decisions.map(({ rule, operator }) => [rule, operator.reason]))}`,
        )
      }
      for (const { descriptor } of cluster.regions.values()) {
        assert.ok(descriptor.peers.every(({ role }) => role === 'voter'))
      }
    }),
    { numRuns: 150 },
  )
})

test('replicas and leaders end up balanced, and the replicas of each region in different zones', () => {
  const cluster = new ModelCluster()
  const names = ['a', 'a', 'b', 'b', 'c'].map((zone, i) => cluster.store(`n${i + 1}`, zone))
  const [n1, n2, n3] = names as [NodeName, NodeName, NodeName]
  for (let i = 1; i <= 30; i++) cluster.region(i, [n1, n2, n3])
  for (let i = 0; i < 500; i++) cluster.round()
  const view = cluster.view
  for (const region of cluster.state.regions.all()) {
    const stores = voterStores(view, region.descriptor)
    assert.equal(
      new Set(stores.map(({ labels }) => labels[0]?.value)).size,
      3,
      'two replicas share a zone',
    )
  }
  const leaders = names.map((name) => view.load(name).leaders)
  assert.ok(Math.max(...leaders) - Math.min(...leaders) <= 2, `leaders ${leaders}`)
  // The only store of zone c has a replica of every region. The other zones split theirs.
  const peers = names.map((name) => view.load(name).peers)
  assert.equal(peers[4], 30)
  assert.ok(Math.abs((peers[0] as number) - (peers[1] as number)) <= 1, `peers ${peers}`)
  assert.ok(Math.abs((peers[2] as number) - (peers[3] as number)) <= 1, `peers ${peers}`)
})

test('balancing never increases the variance of store scores', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3', 'n4'].map((name) => cluster.store(name))
  const [n1, n2, n3] = names as [NodeName, NodeName, NodeName]
  const MIB = 1024 * 1024
  for (let i = 1; i <= 20; i++) cluster.region(i, [n1, n2, n3], (i % 4) * 40 * MIB)
  const squares = () => names.reduce((sum, name) => sum + cluster.view.load(name).score ** 2, 0)
  cluster.sendHeartbeats()
  let before = squares()
  for (let i = 0; i < 300; i++) {
    const decisions = cluster.round()
    if (cluster.state.moves.size > 0) continue
    const after = squares()
    assert.ok(
      after <= before + 1e-6,
      `round ${i}: ${after} after ${before}, ${decisions.map(({ rule }) => rule)}`,
    )
    before = after
  }
  const scores = names.map((name) => cluster.view.load(name).score)
  assert.ok(Math.max(...scores) - Math.min(...scores) <= 4.5, `${scores}`)
})

test('fluctuating region sizes cause no moves between balanced stores', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => cluster.store(name))
  const MIB = 1024 * 1024
  for (let i = 1; i <= 21; i++) cluster.region(i, names.slice(0, 3), 40 * MIB)
  for (let i = 0; i < 300; i++) cluster.round()
  const moved: string[] = []
  for (let i = 0; i < 300; i++) {
    for (const [id, region] of cluster.regions) {
      const bytes = 40 * MIB + (((id * 7919 + i * 104_729) % 11) - 5) * MIB
      cluster.regions.set(id, { ...region, bytes })
    }
    for (const { rule, operator } of cluster.round()) moved.push(`${rule}: ${operator.reason}`)
  }
  assert.deepEqual(moved, [])
})

test('moves in progress count, so an empty store is not assigned more than its share', () => {
  const cluster = new ModelCluster({ maxMoves: 1000, maxMovesPerStore: 1000 })
  const names = ['n1', 'n2', 'n3', 'n4'].map((name) => cluster.store(name))
  for (let i = 1; i <= 40; i++) cluster.region(i, names.slice(0, 3))
  const decisions = cluster.round().filter(({ operator }) => operator.type === 'move')
  assert.equal(decisions.length, 30)
})

test('the replicas of a dead store are replaced as fast as the other stores can take them', () => {
  const cluster = new ModelCluster()
  const names = Array.from({ length: 20 }, (_, i) => cluster.store(`n${i + 1}`))
  const [first, second, dead] = names as [NodeName, NodeName, NodeName]
  for (let i = 1; i <= 10; i++) cluster.region(i, [first, second, dead])
  cluster.sendHeartbeats()
  ;(cluster.stores.get(dead) as ModelStore).alive = false
  cluster.nowMs += LIMITS.deadMs + 1
  assert.equal(cluster.round().filter(({ rule }) => rule === 'replace-lost').length, 10)
})

/** Scenarios for a region on n1, n2 and n3, with the expected explanation and final placement. */
const TABLE: readonly {
  readonly when: string
  readonly change: (cluster: ModelCluster) => void
  readonly rule: string
  readonly reason: RegExp
  readonly finalStores?: readonly string[]
}[] = [
  {
    when: 'the cluster is healthy',
    change: () => {},
    rule: 'enough-replicas',
    reason: /^it has 3 replicas, as configured$/,
    finalStores: ['n1', 'n2', 'n3'],
  },
  {
    when: 'a store is silent but not dead',
    change: (cluster) => {
      kill(cluster, 'n3')
      cluster.nowMs += LIMITS.silentMs
    },
    rule: 'balance-replicas',
    reason: /^not all of its replicas are live$/,
    finalStores: ['n1', 'n2', 'n3'],
  },
  {
    when: 'a store is dead',
    change: (cluster) => {
      kill(cluster, 'n3')
      cluster.nowMs += LIMITS.deadMs
    },
    rule: 'replace-lost',
    reason: /^store n3 has sent no heartbeat for 30 minutes$/,
    finalStores: ['n1', 'n2', 'n4'],
  },
  {
    when: 'a store lost its disk',
    change: (cluster) => {
      const store = cluster.stores.get('n3' as NodeName) as ModelStore
      store.incarnation = 'n3-2'
    },
    rule: 'replace-lost',
    reason: /^store n3 lost its disk$/,
  },
  {
    when: 'a store is draining',
    change: (cluster) => {
      const record = cluster.state.stores.get('n2' as NodeName)
      if (record)
        cluster.state.put({
          type: 'store',
          id: record.name,
          value: { ...record, state: 'draining' },
        })
    },
    rule: 'drain',
    reason: /^store n2 is draining$/,
    finalStores: ['n1', 'n3', 'n4'],
  },
  {
    when: 'two of three stores are dead',
    change: (cluster) => {
      kill(cluster, 'n2')
      kill(cluster, 'n3')
      cluster.nowMs += LIMITS.deadMs
    },
    rule: 'replace-lost',
    reason: /needs a quorum and only 1 of 3 voters are live; see plasma flare recover$/,
    finalStores: ['n1', 'n2', 'n3'],
  },
]

function kill(cluster: ModelCluster, name: string): void {
  const store = cluster.stores.get(name as NodeName) as ModelStore
  store.alive = false
}

for (const { when, change, rule, reason, finalStores } of TABLE) {
  test(`${rule} explains its decision when ${when}`, () => {
    const cluster = new ModelCluster()
    const names = ['n1', 'n2', 'n3', 'n4'].map((name) => cluster.store(name))
    // n4 is as full as the others, so that balancing moves nothing.
    const id = cluster.region(1, names.slice(0, 3))
    cluster.region(2, names.slice(1))
    cluster.region(3, [names[3], names[0], names[1]] as NodeName[])
    cluster.region(4, [names[2], names[3], names[0]] as NodeName[])
    cluster.round()
    change(cluster)
    cluster.sendHeartbeats()
    const explanation = explain(cluster.info(id), cluster.view).find((other) => other.rule === rule)
    assert.match(explanation?.reason ?? '', reason)
    for (let i = 0; i < 40; i++) cluster.round()
    const { descriptor } = cluster.regions.get(id) as ModelRegion
    assert.ok(
      descriptor.peers.every((peer) => peer.incarnation !== 'n3-1' || finalStores?.includes('n3')),
    )
    if (finalStores)
      assert.deepEqual(descriptor.peers.map(({ store }) => store).sort(), finalStores)
  })
}

test('a store that lost its disk receives a new replica if no other store can', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3'].map((name) => cluster.store(name))
  const id = cluster.region(1, names)
  cluster.round()
  const wiped = cluster.stores.get('n3' as NodeName) as ModelStore
  wiped.incarnation = 'n3-2'
  for (let i = 0; i < 20; i++) cluster.round()
  const { descriptor } = cluster.regions.get(id) as ModelRegion
  const replacement = descriptor.peers.find(({ store }) => store === 'n3')
  assert.equal(replacement?.incarnation, 'n3-2')
  assert.equal(descriptor.peers.length, 3)
  assert.ok(storeOf(cluster.state, replacement))
})

test('a draining store loses its leaders even if its replicas cannot be moved', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3'].map((name) => cluster.store(name))
  const id = cluster.region(1, names)
  cluster.round()
  const record = cluster.state.stores.get('n1' as NodeName)
  if (record)
    cluster.state.put({ type: 'store', id: record.name, value: { ...record, state: 'draining' } })
  cluster.round()
  assert.notEqual(cluster.regions.get(id)?.leader, 'n1')
  const explanations = explain(cluster.info(id), cluster.view)
  const drain = explanations.find(({ rule }) => rule === 'drain')
  assert.match(drain?.reason ?? '', /no other store can accept a replica/)
})

test('a region with too many replicas loses those that are down, and the gauges count it meanwhile', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => cluster.store(name))
  const region = cluster.region(1, names)
  const silence = (...down: string[]) => {
    for (const store of cluster.stores.values()) store.alive = !down.includes(store.name)
    cluster.nowMs += 20_000
    cluster.sendHeartbeats()
    return Object.values(regionHealth(cluster.view))
  }
  assert.deepEqual(silence(), [0, 0])
  assert.deepEqual(silence('n3', 'n4', 'n5'), [1, 1])
  silence('n4', 'n5')
  for (let i = 0; i < 20; i++) cluster.round()
  assert.deepEqual(
    cluster.info(region).descriptor.peers.map(({ store }) => store),
    ['n1', 'n2', 'n3'],
  )
  assert.deepEqual(silence('n3'), [0, 1])
})

test('a removal that was planned before two replicas failed does not cost the majority', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => cluster.store(name))
  const region = cluster.region(1, names)
  cluster.sendHeartbeats()
  const { descriptor } = cluster.info(region)
  const caughtUp = descriptor.peers.slice(1, 3).map(({ peer }) => peer)
  const move = { region, rule: '', reason: '', add: undefined, remove: caughtUp[0], sinceMs: 0 }
  assert.equal(
    nextMoveStep(move, { descriptor, leader: names[0] as NodeName, joint: false, caughtUp }).step,
    'blocked',
  )
  for (const store of cluster.stores.values()) store.alive = store.name < 'n4'
  cluster.nowMs += 20_000
  cluster.sendHeartbeats()
  assert.match(
    `${reasonToCancel(move, cluster.info(region), cluster.view, 0)}`,
    /needs this replica/,
  )
})

test('a move is cancelled once its target is silent, long before that counts as dead', () => {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3'].map((name) => cluster.store(name))
  const region = cluster.region(1, names)
  const target = cluster.stores.get(cluster.store('n4')) as ModelStore
  cluster.sendHeartbeats()
  const add = { peer: peerId(99), store: target.name, incarnation: target.incarnation }
  const move = { region, rule: '', reason: '', add, remove: undefined, sinceMs: 0 }
  const reason = () => reasonToCancel(move, cluster.info(region), cluster.view, 0)
  assert.equal(reason(), undefined)
  target.alive = false
  cluster.nowMs += LIMITS.silentMs
  cluster.sendHeartbeats()
  assert.equal(reason(), 'store n4 sends no heartbeats')
})

test('no leader moves to a full store, whether for balance or for the preferred zone', () => {
  for (const leaderZone of [undefined, 'c']) {
    const cluster = new ModelCluster({ leaderZone })
    const names = ['a', 'b', 'c'].map((zone) => cluster.store(zone, zone))
    for (let id = 1; id <= 6; id++) cluster.region(id, names)
    const leadersOnC = (isFull: boolean): number => {
      for (const store of cluster.stores.values()) store.isFull = isFull && store.name === 'c'
      for (let round = 0; round < 100; round++) cluster.round()
      return [...cluster.regions.values()].filter(({ leader }) => leader === 'c').length
    }
    assert.deepEqual([leadersOnC(true), leadersOnC(false)], [0, leaderZone ? 6 : 2])
  }
})
