/** Encoding of leases, the applied state and batches of writes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  kvOp,
  kvOps,
  RevisionRows,
  readLease,
  readMeta,
  revisionKey,
} from '../../../../src/actors/chainfire/rows.ts'
import { groupId } from '../../../../src/base/ids.ts'
import type { KvWrite, VersionWrite } from '../../../../src/core/chainfire/kv/types.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import type { Row, Store } from '../../../../src/storage/store.ts'
import { commit, scan } from '../../../contracts/store.ts'
import { MemoryStore } from '../../../support/memory-store.ts'

const keys = new GroupKeys(groupId('chainfire'))

async function storeWith(writes: readonly Exclude<KvWrite, VersionWrite>[]): Promise<Store> {
  const store = new MemoryStore()
  await commit(
    store,
    writes.map((write) => kvOp(keys, write)),
  )
  return store
}

const leases = async (store: Store): Promise<readonly Row[]> =>
  (await scan(store, keys.section('e'))).rows

describe("Chainfire's rows on disk", () => {
  it('a revoked lease deletes its row', async () => {
    const store = await storeWith([
      { row: 'lease', lease: { id: 1n, grantIndex: 3, ttl: 2, remaining: 0, owner: '' } },
      { row: 'lease-drop', id: 1n },
    ])
    assert.equal((await leases(store)).length, 0)
  })

  it('a batch of writes produces one operation per row, with the applied state last', () => {
    const version = (main: number): VersionWrite => ({
      row: 'tombstone',
      revisionId: { main, sub: 0 },
      key: Uint8Array.of(1),
    })
    const meta = {
      appliedIndex: 3,
      appliedTerm: 2,
      revision: 3,
      compactRevision: 1,
      finishedCompactRevision: 1,
      hash: 0,
      authEpoch: 0,
      alarms: [],
    }
    const writes: KvWrite[] = [version(2), version(3), { row: 'meta', meta }]
    const ops = kvOps(keys, new RevisionRows(keys), writes)
    assert.deepEqual(
      ops.map(({ key }) => key),
      [revisionKey(keys, 2, 0), keys.applied()],
    )
  })

  it('leases round-trip with any 64-bit ID', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
        fc.maxSafeNat(),
        async (id, ttl) => {
          const lease = { id, grantIndex: 2 ** 50, ttl, remaining: 1, owner: 'acme/bank acme/shop' }
          const [row] = await leases(await storeWith([{ row: 'lease', lease }]))
          assert.deepEqual(readLease(keys, row!), lease)
        },
      ),
    )
  })

  it('the applied state round-trips, including that of an uncompacted store', async () => {
    const meta = {
      appliedIndex: 10,
      appliedTerm: 2,
      revision: 8,
      compactRevision: -1,
      finishedCompactRevision: -1,
      hash: 123,
      authEpoch: 4,
      alarms: [
        { type: 'CORRUPT', member: 2n ** 64n - 1n },
        { type: 'NOSPACE', member: 0n },
      ],
    } as const
    const store = await storeWith([{ row: 'meta', meta }])
    assert.deepEqual(readMeta(keys, store.get(keys.applied())!), meta)
  })
})
