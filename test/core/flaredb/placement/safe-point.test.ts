/** Old locks, missing heartbeats and unreported ranges hold back the GC safe point. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { NodeName } from '../../../../src/base/ids.ts'
import { applyStepDowns } from '../../../../src/core/flaredb/placement/heartbeats.ts'
import { explainLocks, LockFloors } from '../../../../src/core/flaredb/placement/safe-point.ts'
import { composeTs, MAX_TS, NO_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import type { RegionId } from '../../../../src/core/flaredb/region/types.ts'
import { ModelCluster, type ModelRegion } from './model-cluster.ts'

const OLD = composeTs(1000, 0)
const YOUNG = composeTs(2000, 0)

class TwoRegions {
  readonly cluster = new ModelCluster()
  readonly names: readonly NodeName[]
  readonly ids: readonly [RegionId, RegionId]

  constructor() {
    this.names = ['n1', 'n2', 'n3'].map((name) => this.cluster.store(name))
    const [n1, n2, n3] = this.names as [NodeName, NodeName, NodeName]
    this.ids = [this.cluster.region(1, [n1, n2, n3]), this.cluster.region(2, [n2, n1, n3])]
    const last = this.region(1)
    last.descriptor = { ...last.descriptor, to: EMPTY }
    this.cluster.sendHeartbeats()
  }

  region(index: 0 | 1): ModelRegion {
    return this.cluster.regions.get(this.ids[index]) as ModelRegion
  }

  floor() {
    this.cluster.sendHeartbeats()
    return this.floorWithoutHeartbeats()
  }

  floorWithoutHeartbeats() {
    const { oldest, unknown } = new LockFloors().update(this.cluster.view, YOUNG)
    return [oldest, unknown]
  }

  explanation(index: 0 | 1): string {
    return explainLocks(this.cluster.info(this.ids[index]), this.cluster.view).reason
  }
}

describe('the lock floor', () => {
  it('is the oldest lock of all regions', () => {
    const fixture = new TwoRegions()
    assert.deepEqual(fixture.floor(), [MAX_TS, 0])
    fixture.region(0).oldestLock = YOUNG
    fixture.region(1).oldestLock = OLD
    assert.deepEqual(fixture.floor(), [OLD, 0])
    assert.match(
      fixture.explanation(1),
      /stays below its oldest lock, whose transaction started at 1970-01-01T00:00:01/,
    )
  })

  it('is unknown until a leader has scanned its locks, and while its store is silent', () => {
    const fixture = new TwoRegions()
    fixture.region(0).oldestLock = NO_TS
    assert.deepEqual(fixture.floor(), [NO_TS, 1])
    delete fixture.region(0).oldestLock
    assert.deepEqual(fixture.floor(), [MAX_TS, 0])
    const [n1, n2] = fixture.names as [NodeName, NodeName]
    const { cluster } = fixture
    const store = cluster.stores.get(n1)
    if (store) store.alive = false
    cluster.nowMs += cluster.limits.silentMs
    assert.deepEqual(fixture.floor(), [NO_TS, 1])
    assert.equal(
      fixture.explanation(0),
      'the safe point is blocked: its last leader, store n1, is silent',
    )
    Object.assign(fixture.region(0), { leader: n2, term: 2 })
    assert.deepEqual(fixture.floor(), [MAX_TS, 0])
  })

  it('is unknown after a leader has stepped down, until the next heartbeat', () => {
    const fixture = new TwoRegions()
    const { cluster, ids } = fixture
    const [n1, n2] = fixture.names as [NodeName, NodeName]
    applyStepDowns(cluster.state, n2, [ids[0]])
    assert.deepEqual(
      fixture.floorWithoutHeartbeats(),
      [MAX_TS, 0],
      'a store that was not the leader has no effect',
    )
    applyStepDowns(cluster.state, n1, [ids[0]])
    assert.deepEqual(fixture.floorWithoutHeartbeats(), [NO_TS, 1])
    assert.deepEqual(fixture.floor(), [MAX_TS, 0])
  })

  it('stays where a namespace last allowed the safe point to be, while its reports are incomplete', () => {
    const fixture = new TwoRegions()
    const floors = new LockFloors()
    const floorAt = (ms: number) => {
      fixture.cluster.sendHeartbeats()
      return floors.update(fixture.cluster.view, composeTs(ms, 0)).oldest
    }
    assert.equal(floorAt(2000), MAX_TS)
    fixture.region(0).oldestLock = NO_TS
    assert.deepEqual([floorAt(3000), floorAt(4000)], [YOUNG, YOUNG])
    fixture.region(1).oldestLock = OLD
    assert.equal(floorAt(5000), OLD)
  })

  it('is unknown until the children of a split have been reported', () => {
    const fixture = new TwoRegions()
    const parent = fixture.region(1)
    const { from, epoch } = parent.descriptor
    const splitKey = Uint8Array.of(...from, 7)
    parent.descriptor = { ...parent.descriptor, from: splitKey, epoch: { ...epoch, version: 2 } }
    assert.deepEqual(fixture.floor(), [NO_TS, 1])
  })
})
