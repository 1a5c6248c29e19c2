import assert from 'node:assert/strict'
import { it } from 'node:test'
import { kvOp, RevisionRows, readMeta } from '../../../../src/actors/chainfire/rows.ts'
import { groupId } from '../../../../src/base/ids.ts'
import type { ImportStep, KeyValue } from '../../../../src/core/chainfire/kv/types.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { bytes, errorOf, opPut, resultOf, TestStore, txn } from './store.ts'

const SOURCE = 2n ** 64n - 1n
const KEYS = new GroupKeys(groupId('chainfire'))

type Copy = ImportStep & { type: 'copy' }

const pair = (key: string, modRevision: number, overrides: Partial<KeyValue> = {}): KeyValue => ({
  key: bytes(key),
  value: bytes(`${key}@${modRevision}`),
  createRevision: 2,
  modRevision,
  version: 7,
  lease: 0n,
  ...overrides,
})
const deletion = (key: string, revision: number) => pair(key, revision, { version: 0 })

const send = (store: TestStore, step: ImportStep) => store.apply({ op: 'import', step })
const stateOf = (store: TestStore) =>
  resultOf(send(store, { type: 'status' }).result, 'import').state
const start = (store: TestStore, run = 1n, previousRun = 0n, source = SOURCE) =>
  errorOf(send(store, { type: 'start', source, run, previousRun }))
const nextOf = (store: TestStore) => {
  const { run = 0n, sequence = 0 } = stateOf(store) ?? {}
  return { run, sequence: sequence + 1 }
}
const copy = (store: TestStore, revision: number, fields: Partial<Copy> = {}) => {
  const lists = { leases: [], changes: [], endedLeases: [] }
  const step = { ...nextOf(store), ...lists, revision, verifiedRevision: 0, ...fields }
  return errorOf(send(store, { type: 'copy', ...step }))
}
const end = (store: TestStore, revision: number) =>
  errorOf(send(store, { type: 'end', ...nextOf(store), revision, phase: 'finished' }))

function started(): TestStore {
  const store = new TestStore()
  assert.equal(start(store), undefined)
  return store
}

it('keeps the revisions and versions of pairs, and compacts all earlier revisions', () => {
  const store = started()
  const changes = [pair('a', 5), pair('b', 5), pair('c', 90, { createRevision: 80 })]
  copy(store, 100, { changes })
  assert.deepEqual(store.range('a', '\0').kvs, changes)
  assert.equal(store.tryRange('a', '', { revision: 99 }), 'compacted')
  assert.equal(end(store, 100), 'import-invalid')
  end(store, 1100)
  assert.equal(store.tryRange('a', '', { revision: 100 }), 'compacted')
  store.put('a', 'new')
  assert.deepEqual(store.get('a'), pair('a', 1101, { value: bytes('new'), version: 8 }))
  store.machine.checkInvariants()
})

it('starts only in an empty store, and rejects other writes until the end', () => {
  const [withKey, withLease] = [new TestStore(), new TestStore()]
  withKey.put('a')
  withLease.grant(1n)
  assert.deepEqual([start(withKey), start(withLease)], ['import-not-empty', 'import-not-empty'])
  const store = started()
  copy(store, 5, { leases: [{ id: 1n, ttl: 5 }], changes: [pair('a', 5)] })
  const errors = [
    errorOf(store.put('a')),
    errorOf(store.del('a')),
    errorOf(store.apply({ op: 'txn', request: txn([], [opPut('a')]) })),
    store.grant(2n),
    errorOf(store.revoke(1n)),
  ]
  assert.deepEqual(errors, Array(5).fill('import-running'))
  assert.equal(stateOf(store)?.rejectedWrites, 5)
  end(store, 6)
  assert.equal(errorOf(store.put('a')), undefined)
  assert.equal(copy(store, 10), 'import-invalid')
})

it('applies each step of the last run once', () => {
  const store = started()
  copy(store, 4, { changes: [pair('a', 5)] })
  copy(store, 4, { changes: [deletion('a', 5)] })
  assert.equal(copy(store, 4, { changes: [pair('a', 5)], sequence: 1 }), undefined)
  assert.equal(start(store), undefined)
  assert.equal(start(store, 2n, 1n, 3n), 'import-other-source')
  assert.equal(start(store, 2n, 1n), undefined)
  assert.equal(start(store, 3n, 1n), 'import-superseded')
  assert.equal(copy(store, 9, { run: 1n, sequence: 3 }), 'import-superseded')
  assert.equal(copy(store, 9, { sequence: 2 }), 'import-invalid')
  copy(store, 5)
  assert.deepEqual([store.machine.revision, store.keys('a', '\0')], [5, []])
})

it('shows a revision at once, also after a compaction and a restart', () => {
  let store = started()
  copy(store, 7, { changes: [pair('a', 3), pair('b', 3), deletion('a', 8), deletion('x', 8)] })
  store.compactPhysically()
  store = store.restarted()
  assert.deepEqual(store.keys('a', '\0'), ['a', 'b'])
  copy(store, 8, { changes: [deletion('b', 8), pair('c', 8)] })
  assert.deepEqual(store.keys('a', '\0'), ['c'])
  assert.deepEqual(
    store.history(8, 8).map(({ revisionId }) => revisionId.sub),
    [0, 1, 2],
  )
})

it('changes the TTL of a lease, and removes a lease only without keys', () => {
  const store = started()
  const leases = [1n, -2n].map((id) => ({ id, ttl: 5 }))
  copy(store, 2, { leases, changes: [pair('a', 2, { lease: 1n })] })
  copy(store, 2, { leases: [{ id: 1n, ttl: 9 }], endedLeases: [1n, -2n, 3n] })
  const restarted = store.restarted()
  assert.deepEqual(
    [...restarted.machine.leases()].map(({ id, ttl }) => [id, ttl]),
    [[1n, 9]],
  )
  assert.deepEqual(restarted.leaseKeys(1n), [bytes('a')])
})

it('rejects a step that would damage the store, and changes nothing', () => {
  const store = started()
  copy(store, 10)
  const invalid: Partial<Copy>[] = [
    { revision: 9 },
    { revision: Number.MAX_SAFE_INTEGER },
    { verifiedRevision: 21 },
    { leases: [{ id: 0n, ttl: 5 }] },
    { leases: [{ id: 1n, ttl: 0 }] },
    ...[
      pair('b', 10),
      pair('b', 11),
      pair('b', 22),
      pair('', 15),
      pair('b', 15, { lease: 1n }),
      pair('b', 15, { createRevision: 0 }),
      pair('b', 15, { createRevision: 16 }),
    ].map((kv) => ({ changes: [pair('a', 12), kv] })),
  ]
  for (const fields of invalid) assert.equal(copy(store, 20, fields), 'import-invalid')
  assert.equal(copy(store, 20, { changes: [pair('a', 10)] }), 'import-invalid')
  assert.deepEqual([store.machine.revision, store.rows.size, store.leases.size], [10, 0, 0])
})

it('stores its state beside alarms, and revisions that are far apart', () => {
  const store = started()
  const changes = [pair('a', 2), pair('b', 2 ** 32 + 2)]
  const writes = changes.map((kv) => {
    return { row: 'put', revisionId: { main: kv.modRevision, sub: 0 }, kv } as const
  })
  const loaded = new RevisionRows(KEYS)
  const versions = new RevisionRows(KEYS)
    .append(writes)
    .flatMap((op) => (op.type === 'put' ? loaded.load([op.key, op.value]) : []))
  assert.deepEqual(
    versions.map(({ kv }) => kv?.modRevision),
    [2, 2 ** 32 + 2],
  )
  copy(store, 4, { changes: [pair('a', 5)], verifiedRevision: 3 })
  const meta = { ...store.machine.meta(), alarms: [{ type: 'CORRUPT', member: 1n }] } as const
  const op = kvOp(KEYS, { row: 'meta', meta })
  assert.deepEqual(op.type === 'put' && readMeta(KEYS, op.value), meta)
})
