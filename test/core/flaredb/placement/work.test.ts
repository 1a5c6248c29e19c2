/** Leaders are placed by their work, from reports that are noisy and late. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Randomness } from '../../../../sim/engine/world/random.ts'
import type { NodeName } from '../../../../src/base/ids.ts'
import { explain } from '../../../../src/core/flaredb/placement/rules.ts'
import { ModelCluster, type ModelRegion } from './model-cluster.ts'

/** Three stores, of which the first leads all regions. */
function createCluster(work: readonly number[]) {
  const cluster = new ModelCluster()
  const names = ['n1', 'n2', 'n3'].map((name) => cluster.store(name))
  for (const i of work.keys()) cluster.region(i + 1, names)
  const regions = [...cluster.regions.values()]
  const run = (rounds: number, report = (busyMs: number, _region: ModelRegion) => busyMs) => {
    const before = cluster.transfers
    for (let round = 0; round < rounds; round++) {
      for (const [i, region] of regions.entries()) region.busyMs = report(work[i] ?? 0, region)
      cluster.round()
    }
    return cluster.transfers - before
  }
  const workOf = (name: NodeName) =>
    regions.reduce((sum, { leader }, i) => sum + (leader === name ? (work[i] ?? 0) : 0), 0)
  return { cluster, regions, run, loads: () => names.map(workOf) }
}

test('work is balanced without oscillation, although reports are noisy and late', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = new Randomness(seed).stream('work', '')
    const work = Array.from({ length: random.between(2, 20) }, () =>
      random.pick([0, 0, 10, 20, 60, 130, 180, 240]),
    )
    const { cluster, run, loads } = createCluster(work)
    cluster.electionMs = () => random.below(4) * 1000
    // As in a region: the mean of the leader's last five measurements. Some reports are lost.
    const measured = new Map<string, number[]>()
    const report = (busyMs: number, { descriptor, term }: ModelRegion): number => {
      const id = `${descriptor.id} ${term}`
      const earlier = measured.get(id)
      const recent = [(busyMs * random.between(80, 120)) / 100, ...(earlier ?? [])].slice(0, 5)
      measured.set(id, recent)
      if (earlier === undefined || random.below(10) === 0) return 0
      return Math.round(recent.reduce((sum, each) => sum + each) / recent.length)
    }
    // Before its first report, a region may be moved once for the number of leaders.
    const transfers = run(60, report)
    assert.ok(transfers <= 2 * work.length, `seed ${seed}: ${transfers} transfers of ${work}`)
    const gap = Math.max(...loads()) - Math.min(...loads())
    assert.ok(gap <= 1.5 * Math.max(...work) + 150, `seed ${seed}: ${loads()} of ${work}`)
    const late = run(100, report)
    assert.ok(late <= 2, `seed ${seed}: ${late} late transfers of ${work}`)
  }
})

test('transfers count before they are reported, so no store gets more than its share', () => {
  const { cluster, run, loads } = createCluster(Array(6).fill(240))
  cluster.electionMs = () => 3000
  assert.equal(run(30), 4)
  assert.deepEqual(loads(), [480, 480, 480])
})

test('one busy region stays where it is', () => {
  assert.equal(createCluster([1000]).run(30), 0)
})

test('the number of leaders does not undo the balance of work, even during a pause', () => {
  const { run, loads } = createCluster([900, 900, 100, 100, 100, 100, 100, 100])
  run(30)
  assert.deepEqual(loads().sort(), [600, 900, 900])
  assert.equal(run(40, () => 0) + run(30), 0)
  assert.ok(run(80, () => 0) > 0)
})

test('a draining store loses its busy leaders too', () => {
  const { cluster, regions, run } = createCluster([500])
  run(1)
  const record = cluster.state.stores.get('n1' as NodeName)
  assert.ok(record)
  cluster.state.put({ type: 'store', id: record.name, value: { ...record, state: 'draining' } })
  run(1)
  assert.notEqual(regions[0]?.leader, 'n1')
})

test('a region with work is not merged', () => {
  const { cluster, run } = createCluster([100])
  const reason = () => {
    const [region] = cluster.state.regions.all()
    return region && explain(region, cluster.view).find(({ rule }) => rule === 'merge')?.reason
  }
  run(1)
  cluster.nowMs += cluster.limits.merge.cooldownMs
  run(1, () => 5)
  assert.match(reason() ?? '', /no adjacent region/)
  run(1)
  assert.match(reason() ?? '', /hot/)
})
