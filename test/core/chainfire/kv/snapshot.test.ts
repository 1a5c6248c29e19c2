/** Snapshots that are sent while the store changes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KvRestore } from '../../../../src/core/chainfire/kv/machine.ts'
import { TestStore } from './store.ts'

test('a lease that ends after it was sent is restored once', () => {
  const store = new TestStore()
  for (const id of [1n, 2n]) store.apply({ op: 'lease-grant', id, ttl: 60 })
  const { meta, leases } = store.machine.snapshot()
  const restore = new KvRestore(meta)
  for (const lease of leases) {
    restore.addLease(lease)
    store.apply({ op: 'lease-revoke', id: lease.id, term: 0, grantIndex: 0 })
  }
  assert.deepEqual(
    [...restore.finish().leases()].map(({ id }) => id),
    [1n, 2n],
  )
})
