/** The deletion of rows that belong to a region's former mode. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RowCleaner } from '../../../../src/actors/flaredb/region/mode-conversion.ts'
import type { Replica } from '../../../../src/actors/flaredb/region/replica.ts'
import { NamespaceKeys } from '../../../../src/actors/flaredb/rows/keyspace.ts'
import type { Page, StoreOp } from '../../../../src/storage/store.ts'
import { bytesOf, descriptorOf } from '../../../core/flaredb/region/region-fixture.ts'

test('the cleaner does not delete rows while a snapshot is being installed', () => {
  const descriptor = descriptorOf()
  const scans: ((page: Page) => void)[] = []
  const written: StoreOp[] = []
  const replica = {
    context: {
      scan: (_range: unknown, _limit: unknown, onPage: (page: Page) => void) => scans.push(onPage),
      writeLazily: (ops: readonly StoreOp[]) => written.push(...ops),
    },
    state: { mode: { mode: 'eventual', epoch: 3, sealed: false } },
    data: new NamespaceKeys(descriptor.namespace),
    descriptor,
    isEventual: true,
    intact: true,
  }
  const cleaner = new RowCleaner(replica as unknown as Replica)
  const deliver = (key: string) =>
    scans.shift()?.({ rows: [[bytesOf(key), bytesOf('value')]], more: true })
  cleaner.start()
  deliver('old')
  // The snapshot may be from a later period in strong mode, so its versions are live.
  replica.intact = false
  deliver('installed')
  assert.deepEqual(written, [{ type: 'delete', key: bytesOf('old') }])
  assert.equal(cleaner.clean, false)
})
