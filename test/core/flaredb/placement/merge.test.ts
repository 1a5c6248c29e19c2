/** The merge rule, and the steps of a merge. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { recordLoad } from '../../../../src/core/flaredb/placement/heartbeats.ts'
import {
  type MergeRegionStatus,
  nextMergeStep,
} from '../../../../src/core/flaredb/placement/merge.ts'
import type { MergeRecord } from '../../../../src/core/flaredb/placement/records.ts'
import { explain } from '../../../../src/core/flaredb/placement/rules.ts'
import { type RegionDescriptor, regionId } from '../../../../src/core/flaredb/region/types.ts'
import { LIMITS, ModelCluster, NAMESPACE } from './model-cluster.ts'

const MIB = 1024 * 1024
const merge = { ...LIMITS.merge, cooldownMs: 5000 }

function clusterOf(sizes: readonly number[], limits = merge): ModelCluster {
  const cluster = new ModelCluster({ merge: limits })
  const stores = ['n1', 'n2', 'n3'].map((name) => cluster.store(name))
  sizes.forEach((mib, i) => {
    cluster.region(i + 1, [...stores.slice(i % 3), ...stores.slice(0, i % 3)], mib * MIB)
  })
  cluster.round()
  return cluster
}

/** Runs the scheduler, and returns the merges that it started as `[source, target]`. */
function mergesOf(cluster: ModelCluster): readonly (readonly [number, number])[] {
  for (let i = 0; i < 20; i++) cluster.round()
  return [...cluster.state.merges.values()].map(({ source, target }) => [source, target])
}

test('small adjacent regions merge, the smaller into the larger, one merge per region', () => {
  assert.deepEqual(mergesOf(clusterOf([3, 5, 40, 1])), [[1, 2]])
  assert.deepEqual(mergesOf(clusterOf([5, 3])), [[2, 1]])
  assert.deepEqual(
    mergesOf(clusterOf([0, 0])),
    [[2, 1]],
    'the newer of two equal regions is the source',
  )
  assert.deepEqual(mergesOf(clusterOf([40, 3, 40])), [], 'no adjacent region is small')
  assert.deepEqual(mergesOf(clusterOf([7])), [])
})

test('nothing is merged if merging is disabled, and the explanation names the option', () => {
  const cluster = clusterOf([1, 1], { ...merge, enabled: false })
  assert.deepEqual(mergesOf(cluster), [])
  const explanations = explain(cluster.info(regionId(1)), cluster.view)
  assert.match(explanations.find(({ rule }) => rule === 'merge')?.reason ?? '', /flare\.merge/)
})

test('a region that split recently or has a replica down is not merged', () => {
  const cluster = clusterOf([1, 1])
  const region = cluster.regions.get(regionId(1))
  const store = cluster.stores.get(nodeName('n2'))
  assert.ok(region && store)
  store.alive = false
  for (let version = 2; version < 20; version++) {
    region.descriptor = { ...region.descriptor, epoch: { version, confVer: 1 } }
    cluster.round()
  }
  assert.equal(cluster.state.merges.size, 0)
  assert.deepEqual(mergesOf(cluster), [])
  store.alive = true
  assert.equal(mergesOf(cluster).length, 1)
})

test('a hot region is not merged until the cooldown has passed', () => {
  const cluster = clusterOf([1, 1])
  const { descriptor } = cluster.info(regionId(2))
  const report = {
    descriptor,
    term: 1,
    bytes: MIB,
    keys: 0,
    reads: 300,
    busyMs: 0,
    oldestLock: undefined,
  }
  for (let i = 0; i < 10; i++) {
    recordLoad(cluster.state, { ...report, writes: 300 }, merge, cluster.nowMs)
    cluster.round()
  }
  assert.equal(cluster.state.merges.size, 0)
  recordLoad(cluster.state, { ...report, writes: 100 }, merge, cluster.nowMs)
  for (let i = 0; i < 3; i++) cluster.round()
  assert.equal(cluster.state.merges.size, 0)
  assert.equal(mergesOf(cluster).length, 1)
})

const peersOf = (first: number, stores = ['n1', 'n2', 'n3']): RegionDescriptor['peers'] =>
  stores.map((name, i) => ({
    peer: peerId(first + i),
    store: nodeName(name),
    incarnation: name,
    role: 'voter',
  }))

const SOURCE: RegionDescriptor = {
  id: regionId(8),
  namespace: NAMESPACE,
  from: Uint8Array.of(1),
  to: Uint8Array.of(5),
  epoch: { version: 4, confVer: 2 },
  peers: peersOf(80),
}
const TARGET: RegionDescriptor = {
  ...SOURCE,
  id: regionId(7),
  from: Uint8Array.of(5),
  to: Uint8Array.of(9),
  epoch: { version: 3, confVer: 5 },
  peers: peersOf(70),
}
const SEALED = { ...SOURCE, epoch: { version: 5, confVer: 3 } }
const RECORD: MergeRecord = {
  source: SOURCE.id,
  target: TARGET.id,
  rule: 'operator',
  reason: '',
  sinceMs: 0,
  cleanup: undefined,
}

const side = (
  descriptor: RegionDescriptor,
  overrides: Partial<MergeRegionStatus> = {},
): MergeRegionStatus => ({
  descriptor,
  changing: false,
  allLive: true,
  needsRepair: false,
  mergeTarget: undefined,
  sealedEverywhere: false,
  mergedSource: undefined,
  ...overrides,
})

const step = (
  source: MergeRegionStatus | undefined,
  target: MergeRegionStatus | undefined,
  timedOut = false,
  modeChanging = false,
) => {
  const next = nextMergeStep(RECORD, { source, target, timedOut, modeChanging })
  if (next.step !== 'send') return next.step
  return `${next.recipient}: ${next.operatorStep.type} at ${next.epoch.version}.${next.epoch.confVer}`
}

test('the next step of a merge follows from the status of both regions', () => {
  const sealed = side(SEALED, { mergeTarget: TARGET })
  const everywhere = side(SEALED, { mergeTarget: TARGET, sealedEverywhere: true })
  const moved = side({ ...TARGET, epoch: { version: 4, confVer: 5 } })
  const behind = side({ ...TARGET, epoch: { version: 2, confVer: 5 } })
  const table: readonly (readonly [string, string])[] = [
    [step(side(SOURCE), side(TARGET)), 'source: prepare-merge at 4.2'],
    [step(side(SOURCE, { allLive: false }), side(TARGET)), 'wait'],
    [step(side(SOURCE, { allLive: false, needsRepair: true }), side(TARGET)), 'cancel'],
    [step(side(SOURCE), side(TARGET, { changing: true })), 'wait'],
    [step(sealed, side(TARGET)), 'wait'],
    [step(everywhere, side(TARGET)), 'target: commit-merge at 3.5'],
    [step(everywhere, side(TARGET), true), 'target: commit-merge at 3.5'],
    [step(sealed, side(TARGET), true), 'target: refuse-merge at 3.5'],
    [step(everywhere, side(TARGET), false, true), 'target: refuse-merge at 3.5'],
    [step(side(SOURCE), side(TARGET), false, true), 'cancel'],
    [step(sealed, moved), 'source: rollback-merge at 5.3'],
    [step(everywhere, moved), 'source: rollback-merge at 5.3'],
    // A target status that is older than the seal is stale, and decides nothing.
    [step(sealed, behind), 'wait'],
    [step(sealed, undefined, true), 'wait'],
    [step(undefined, side(TARGET)), 'wait'],
    [
      step(
        sealed,
        side({ ...TARGET, epoch: { version: 6, confVer: 5 } }, { mergedSource: SEALED }),
      ),
      'committed',
    ],
    [step(undefined, side(TARGET, { mergedSource: SEALED })), 'committed'],
  ]
  for (const [index, [actual, expected]] of table.entries())
    assert.equal(actual, expected, `row ${index}`)
})

test('the replicas of the source are first moved to the stores of the target', () => {
  const misplaced = side({ ...SOURCE, peers: peersOf(80, ['n1', 'n2', 'n4']) })
  const next = nextMergeStep(RECORD, {
    source: misplaced,
    target: side(TARGET),
    timedOut: false,
    modeChanging: false,
  })
  assert.ok(next.step === 'move')
  assert.equal(next.to?.store, 'n3')
  assert.equal(next.remove?.store, 'n4')
})
