/** Who holds the safe point back for the sake of locks: old ones, leaders that are not heard, gaps. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { NodeName } from '../../../../src/base/ids.ts'
import { explainLocks, lockFloor } from '../../../../src/core/flaredb/placement/lock-floor.ts'
import { takeLeft } from '../../../../src/core/flaredb/placement/reports.ts'
import { composeTs, MAX_TS, NO_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import type { RegionId } from '../../../../src/core/flaredb/region/types.ts'
import { ModelCluster, type ModelRegion } from './cluster.ts'

const OLD = composeTs(1000, 0)
const YOUNG = composeTs(2000, 0)

class Locked {
  readonly cluster = new ModelCluster()
  readonly names: readonly NodeName[]
  readonly ids: readonly [RegionId, RegionId]

  constructor() {
    this.names = ['n1', 'n2', 'n3'].map((name) => this.cluster.store(name))
    const [n1, n2, n3] = this.names as [NodeName, NodeName, NodeName]
    this.ids = [this.cluster.region(1, [n1, n2, n3]), this.cluster.region(2, [n2, n1, n3])]
    const last = this.region(1)
    last.descriptor = { ...last.descriptor, to: EMPTY }
    this.cluster.beat()
  }

  region(at: 0 | 1): ModelRegion {
    return this.cluster.regions.get(this.ids[at]) as ModelRegion
  }

  floor() {
    this.cluster.beat()
    return this.floorAsHeard()
  }

  floorAsHeard() {
    const { oldest, silent } = lockFloor(this.cluster.view)
    return [oldest, silent]
  }

  why(at: 0 | 1): string {
    return explainLocks(this.cluster.seen(this.ids[at]), this.cluster.view).reason
  }
}

describe('The floor of the safe point', () => {
  it('is the oldest lock of all regions', () => {
    const locked = new Locked()
    assert.deepEqual(locked.floor(), [MAX_TS, 0])
    locked.region(0).oldestLock = YOUNG
    locked.region(1).oldestLock = OLD
    assert.deepEqual(locked.floor(), [OLD, 0])
    assert.match(
      locked.why(1),
      /stays below its oldest lock, of a transaction begun 1970-01-01T00:00:01/,
    )
  })

  it('is not known while a leader has not looked, or its store is silent, until another leads', () => {
    const locked = new Locked()
    locked.region(0).oldestLock = NO_TS
    assert.deepEqual(locked.floor(), [NO_TS, 1])
    delete locked.region(0).oldestLock
    assert.deepEqual(locked.floor(), [MAX_TS, 0])
    const [n1, n2] = locked.names as [NodeName, NodeName]
    const { cluster } = locked
    const store = cluster.stores.get(n1)
    if (store) store.alive = false
    cluster.nowMs += cluster.limits.silentMs
    assert.deepEqual(locked.floor(), [NO_TS, 1])
    assert.equal(locked.why(0), 'the safe point waits: store n1, which led it, is silent')
    Object.assign(locked.region(0), { leader: n2, term: 2 })
    assert.deepEqual(locked.floor(), [MAX_TS, 0])
  })

  it('is not known of a region that its leader has left, until somebody leads it', () => {
    const locked = new Locked()
    const { cluster, ids } = locked
    const [n1, n2] = locked.names as [NodeName, NodeName]
    takeLeft(cluster.picture, n2, [ids[0]])
    assert.deepEqual(
      locked.floorAsHeard(),
      [MAX_TS, 0],
      'who does not lead it has nothing to leave',
    )
    takeLeft(cluster.picture, n1, [ids[0]])
    assert.deepEqual(locked.floorAsHeard(), [NO_TS, 1])
    assert.deepEqual(locked.floor(), [MAX_TS, 0])
  })

  it('is not known while the children of a split have not been heard of', () => {
    const locked = new Locked()
    const parent = locked.region(1)
    const { from, epoch } = parent.descriptor
    const cut = Uint8Array.of(...from, 7)
    parent.descriptor = { ...parent.descriptor, from: cut, epoch: { ...epoch, version: 2 } }
    assert.deepEqual(locked.floor(), [NO_TS, 1])
  })
})
