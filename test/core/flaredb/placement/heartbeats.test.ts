/** Region heartbeats that arrive late or out of order during splits and membership changes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { compareBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { applyRegionHeartbeat } from '../../../../src/core/flaredb/placement/heartbeats.ts'
import type { RegionReport } from '../../../../src/core/flaredb/placement/types.ts'
import { isNewerEpoch, overlaps } from '../../../../src/core/flaredb/region/descriptor.ts'
import {
  namespaceId,
  type RegionDescriptor,
  regionId,
} from '../../../../src/core/flaredb/region/types.ts'
import { ModelCluster, NAMESPACE } from './model-cluster.ts'

const STATS = { bytes: 0, keys: 0, writes: 0, reads: 0, busyMs: 0, oldestLock: undefined }
const first: RegionDescriptor = {
  id: regionId(1),
  namespace: NAMESPACE,
  from: EMPTY,
  to: EMPTY,
  epoch: { version: 1, confVer: 1 },
  peers: [{ peer: peerId(1), store: nodeName('n1'), incarnation: 'n1-1', role: 'voter' }],
}

/** A split at a key, or a membership change. */
const event = fc.record({
  region: fc.nat({ max: 20 }),
  splitAt: fc.option(fc.integer({ min: 1, max: 254 })),
})

/** Returns every descriptor that ever existed, in order, and the final ones. */
function historyOf(events: readonly { region: number; splitAt: number | null }[]) {
  const all: RegionDescriptor[] = [first]
  let current: RegionDescriptor[] = [first]
  let ids = 2
  for (const { region, splitAt } of events) {
    const before = current[region % current.length] as RegionDescriptor
    const key = splitAt === null ? undefined : Uint8Array.of(splitAt)
    const inside =
      key !== undefined &&
      compareBytes(key, before.from) > 0 &&
      (before.to.length === 0 || compareBytes(key, before.to) < 0)
    const { version, confVer } = before.epoch
    const after: RegionDescriptor[] = inside
      ? [
          { ...before, id: regionId(ids++), to: key, epoch: { version: version + 1, confVer } },
          { ...before, from: key, epoch: { version: version + 1, confVer } },
        ]
      : [{ ...before, epoch: { version, confVer: confVer + 1 } }]
    all.push(...after)
    current = [...current.filter((other) => other !== before), ...after]
  }
  return { all, now: current }
}

test('heartbeats in any order never regress an epoch or cause an overlap, and the latest ones win', () => {
  fc.assert(
    fc.property(
      fc.array(event, { maxLength: 30 }),
      fc.array(fc.nat({ max: 200 }), { maxLength: 100 }),
      (events, order) => {
        const cluster = new ModelCluster()
        const { state } = cluster
        const { all, now: current } = historyOf(events)
        const report = (descriptor: RegionDescriptor): RegionReport => ({
          descriptor,
          term: 1,
          ...STATS,
        })
        const versions = new Map<number, number>()
        for (const index of order) {
          const reported = all[index % all.length] as RegionDescriptor
          const before = state.regions.get(reported.id)?.descriptor.epoch
          applyRegionHeartbeat(state, nodeName('n1'), report(reported), 0)
          const after = state.regions.get(reported.id)?.descriptor.epoch
          if (before && after) assert.ok(!isNewerEpoch(before, after), 'the epoch regressed')
          assertNoOverlap(cluster)
          assertVersionsIncrease(cluster, versions)
        }
        for (const descriptor of current)
          applyRegionHeartbeat(state, nodeName('n1'), report(descriptor), 1)
        const known = state.regions.inNamespace(NAMESPACE).map(({ descriptor }) => descriptor)
        assert.deepEqual(
          known,
          [...current].sort((a, b) => compareBytes(a.from, b.from)),
        )
      },
    ),
    { numRuns: 300 },
  )
})

/** Asserts that the version of the region that contains a key never decreases. */
function assertVersionsIncrease({ state }: ModelCluster, versions: Map<number, number>): void {
  for (let key = 0; key < 256; key += 5) {
    const [found] = state.regions.from(NAMESPACE, Uint8Array.of(key), 1)
    if (found === undefined || compareBytes(found.descriptor.from, Uint8Array.of(key)) > 0) continue
    const { version } = found.descriptor.epoch
    assert.ok(version >= (versions.get(key) ?? 0), `key ${key} regressed to version ${version}`)
    versions.set(key, version)
  }
}

function assertNoOverlap({ state }: ModelCluster): void {
  const known = state.regions.inNamespace(NAMESPACE)
  assert.equal(known.length, state.regions.size)
  for (const [i, { descriptor }] of known.entries()) {
    for (const other of known.slice(i + 1)) {
      assert.ok(!overlaps(descriptor, other.descriptor), 'two regions overlap')
    }
  }
}

test('a heartbeat from an older term is stale, and one from a dropped namespace is flagged', () => {
  const { state } = new ModelCluster()
  const reported = (from: string, term: number, overrides: Partial<RegionDescriptor> = {}) =>
    applyRegionHeartbeat(
      state,
      nodeName(from),
      { descriptor: { ...first, ...overrides }, term, ...STATS },
      0,
    )
  assert.equal(reported('n1', 5), 'applied')
  assert.equal(reported('n2', 4), 'stale')
  assert.equal(state.regions.get(first.id)?.leader, 'n1')
  assert.equal(reported('n2', 6), 'applied')
  assert.equal(state.regions.get(first.id)?.leader, 'n2')
  assert.equal(reported('n3', 9, { id: regionId(9), namespace: namespaceId(77) }), 'dropped')
})

test('descriptor changes are persisted, including the deletion of overlapped regions', () => {
  const { state } = new ModelCluster()
  state.takeChanges()
  applyRegionHeartbeat(state, nodeName('n1'), { descriptor: first, term: 1, ...STATS }, 0)
  const wide = { ...first, id: regionId(2), epoch: { version: 2, confVer: 1 } }
  applyRegionHeartbeat(state, nodeName('n1'), { descriptor: wide, term: 1, ...STATS }, 0)
  assert.deepEqual(state.takeChanges(), [
    { type: 'region', id: 1, value: first },
    { type: 'region', id: 1, value: undefined },
    { type: 'region', id: 2, value: wide },
  ])
  applyRegionHeartbeat(state, nodeName('n1'), { descriptor: wide, term: 2, ...STATS }, 0)
  assert.deepEqual(state.takeChanges(), [], 'statistics and terms are not persisted')
})

test('a scan starts at the region that contains the key, or at the first one after a gap', () => {
  const { state } = new ModelCluster()
  const part = (id: number, from: number, to: number): RegionDescriptor => ({
    ...first,
    id: regionId(id),
    from: Uint8Array.of(from),
    to: Uint8Array.of(to),
  })
  for (const descriptor of [part(1, 10, 20), part(2, 20, 30), part(3, 40, 50)]) {
    applyRegionHeartbeat(state, nodeName('n1'), { descriptor, term: 1, ...STATS }, 0)
  }
  const from = (key: number, limit = 9) =>
    state.regions.from(NAMESPACE, Uint8Array.of(key), limit).map(({ descriptor }) => descriptor.id)
  assert.deepEqual(from(0), [1, 2, 3])
  assert.deepEqual(from(10), [1, 2, 3])
  assert.deepEqual(from(19), [1, 2, 3])
  assert.deepEqual(from(20, 1), [2])
  assert.deepEqual(from(35), [3])
  assert.deepEqual(from(50), [])
})
