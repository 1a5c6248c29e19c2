/** The deletion of rows that belong to a region's former mode. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RowCleaner } from '../../../../src/actors/flaredb/region/mode-conversion.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import type { RegionDescriptor } from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf, descriptorOf, metaOf } from '../../../core/flaredb/region/region-fixture.ts'
import { ScriptedReplica } from '../../../support/scripted-replica.ts'

const MODE = { mode: 'eventual', epoch: 3, sealed: false } as const
const stateOf = (descriptor: RegionDescriptor) =>
  new RegionReplica({ ...metaOf(descriptor), mode: MODE }, [], [])

function startCleaner() {
  const replica = new ScriptedReplica(stateOf(descriptorOf()))
  const { scans, written } = replica.context
  replica.context.whenAllDurable = (callback) => callback()
  const cleaner = new RowCleaner(replica)
  const deliver = (key: string) =>
    scans.shift()?.onPage({ rows: [[bytesOf(key), bytesOf('value')]], more: true })
  cleaner.start()
  return { cleaner, replica, scans, written, deliver }
}

test("after a split, the cleaner leaves the children's rows alone", () => {
  const { cleaner, replica, scans, written, deliver } = startCleaner()
  replica.state = stateOf(descriptorOf({ from: bytesOf('m') }))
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
  replica.isInstalling = true
  deliver('installed')
  assert.deepEqual(written, [{ type: 'delete', key: bytesOf('old'), frees: 8 }])
  assert.equal(cleaner.clean, false)
})
