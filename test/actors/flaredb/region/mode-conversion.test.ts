/** The deletion of rows that belong to a region's former mode. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RowCleaner } from '../../../../src/actors/flaredb/region/mode-conversion.ts'
import type { Replica } from '../../../../src/actors/flaredb/region/replica.ts'
import { NamespaceKeys } from '../../../../src/actors/flaredb/rows/keyspace.ts'
import type { KeyRange, Page, StoreOp } from '../../../../src/storage/store.ts'
import { bytesOf, descriptorOf } from '../../../core/flaredb/region/region-fixture.ts'

function startCleaner() {
  const descriptor = descriptorOf()
  const scans: { readonly range: KeyRange; readonly onPage: (page: Page) => void }[] = []
  const written: StoreOp[] = []
  const replica = {
    context: {
      scan: (range: KeyRange, _limit: unknown, onPage: (page: Page) => void) =>
        scans.push({ range, onPage }),
      writeLazily: (ops: readonly StoreOp[]) => written.push(...ops),
      whenAllDurable: (callback: () => void) => callback(),
    },
    state: { mode: { mode: 'eventual', epoch: 3, sealed: false } },
    data: new NamespaceKeys(descriptor.namespace),
    descriptor,
    isEventual: true,
    intact: true,
  }
  const cleaner = new RowCleaner(replica as unknown as Replica)
  const deliver = (key: string) =>
    scans.shift()?.onPage({ rows: [[bytesOf(key), bytesOf('value')]], more: true })
  cleaner.start()
  return { cleaner, replica, scans, written, deliver }
}

test("after a split, the cleaner leaves the children's rows alone", () => {
  const { cleaner, replica, scans, written, deliver } = startCleaner()
  replica.descriptor = descriptorOf({ from: bytesOf('m') })
  cleaner.onSplit()
  deliver('of a child')
  assert.deepEqual(written, [])
  assert.deepEqual(
    scans.map(({ range }) => range),
    [replica.data.versions(replica.descriptor)],
  )
})

test('the cleaner does not delete rows while a snapshot is being installed', () => {
  const { cleaner, replica, written, deliver } = startCleaner()
  deliver('old')
  // The snapshot may be from a later period in strong mode, so its versions are live.
  replica.intact = false
  deliver('installed')
  assert.deepEqual(written, [{ type: 'delete', key: bytesOf('old'), frees: 8 }])
  assert.equal(cleaner.clean, false)
})
