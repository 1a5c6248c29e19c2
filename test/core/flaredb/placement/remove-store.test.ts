/** The removal of a store whose node leaves the cluster. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type NodeName, nodeName } from '../../../../src/base/ids.ts'
import { applyStoreHeartbeat } from '../../../../src/core/flaredb/placement/heartbeats.ts'
import { removeStore } from '../../../../src/core/flaredb/placement/remove-store.ts'
import { LIMITS, LOAD, ModelCluster, type ModelStore } from './model-cluster.ts'

const N3 = nodeName('n3')

/** One region on the first three stores. */
function setUp(stores: number, down = '') {
  const cluster = new ModelCluster()
  const names = Array.from({ length: stores }, (_, i) => cluster.store(`n${i + 1}`))
  const id = cluster.region(1, names.slice(0, 3))
  cluster.sendHeartbeats()
  const setAlive = (name: string, alive: boolean): void => {
    const store = cluster.stores.get(name as NodeName) as ModelStore
    store.alive = alive
  }
  if (down !== '') setAlive(down, false)
  cluster.nowMs += LIMITS.silentMs
  /** Returns the region's stores and the state of n3. */
  const removeN3 = (): string => {
    for (let round = 0; round < 10; round++) {
      removeStore(cluster.view, N3, '')
      cluster.round()
    }
    const stores = cluster.info(id).descriptor.peers.map(({ store }) => store)
    return `${stores.sort().join(' ')}, ${cluster.state.stores.get(N3)?.state}`
  }
  return { cluster, setAlive, removeN3 }
}

test('regions lose a replica if no store is left to take it, whether the leaving one runs or not', () => {
  assert.equal(setUp(3).removeN3(), 'n1 n2, gone')
  assert.equal(setUp(3, 'n3').removeN3(), 'n1 n2, gone')
})

test('a replica waits for a store that is silent', () => {
  const { setAlive, removeN3 } = setUp(4, 'n4')
  assert.equal(removeN3(), 'n1 n2 n3, draining')
  setAlive('n4', true)
  assert.equal(removeN3(), 'n1 n2 n4, gone')
})

test('a replica is kept while the others would have no quorum', () => {
  assert.equal(setUp(3, 'n2').removeN3(), 'n1 n2 n3, draining')
})

test('a running store becomes a tombstone only once it has destroyed its peers', () => {
  const { cluster } = setUp(4)
  const name = nodeName('n4')
  const stateAfter = (peers: number) => {
    const heartbeat = { name, incarnation: 'n4-1', labels: [], load: { ...LOAD, peers } }
    applyStoreHeartbeat(cluster.state, heartbeat, cluster.nowMs)
    removeStore(cluster.view, name, 'n4-1')
    return cluster.state.stores.get(name)?.state
  }
  assert.deepEqual([stateAfter(1), stateAfter(0)], ['draining', 'gone'])
})

test('a store that is removed before it has registered cannot register later', () => {
  const { cluster } = setUp(3)
  const name = nodeName('n4')
  removeStore(cluster.view, name, 'n4-1')
  const heartbeat = { name, incarnation: 'n4-1', labels: [], load: LOAD }
  assert.equal(applyStoreHeartbeat(cluster.state, heartbeat, cluster.nowMs), 'gone')
})

test('the tombstone of an earlier data directory does not let a removed store register', () => {
  const { cluster, removeN3 } = setUp(3)
  removeN3()
  const former = cluster.state.stores.get(N3)?.incarnation as string
  removeStore(cluster.view, N3, 'n3-2')
  const register = (incarnation: string) =>
    applyStoreHeartbeat(cluster.state, { name: N3, incarnation, labels: [], load: LOAD }, 0)
  assert.deepEqual([register('n3-2'), register(former)], ['gone', 'former-incarnation'])
})
