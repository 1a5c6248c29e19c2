/** The disk format of a strong region: storage keys, versions, locks and replica state. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  descriptorKey,
  lockedKeyOf,
  NamespaceKeys,
  versionOf,
} from '../../../../src/actors/flaredb/rows/keyspace.ts'
import {
  readLockRow,
  readReplicaMeta,
  readSession,
  readVersionRow,
  regionOp,
  replicaOps,
} from '../../../../src/actors/flaredb/rows/region.ts'
import {
  peerMarkerOp,
  peerMarkerRange,
  readPeerMarker,
} from '../../../../src/actors/flaredb/rows/store.ts'
import { compareBytes, copyBytes, EMPTY } from '../../../../src/base/bytes.ts'
import { groupId, nodeName, peerId } from '../../../../src/base/ids.ts'
import type {
  ReplicaMeta,
  SessionRecord,
} from '../../../../src/core/flaredb/region/replica-state.ts'
import type { LockRow, RegionWrite, VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import { MAX_TS } from '../../../../src/core/flaredb/region/timestamps.ts'
import {
  namespaceId,
  type RegionDescriptor,
  regionId,
  type Timestamp,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { CorruptRecord } from '../../../../src/storage/record.ts'
import { commit, scan } from '../../../contracts/store.ts'
import { MemoryStore } from '../../../support/memory-store.ts'

const namespace = new NamespaceKeys(namespaceId(0x01ff00))
const group = new GroupKeys(groupId('region-9'))

/** Favors 0x00 and 0xff, which exercise escaping. */
const key = fc
  .array(fc.oneof(fc.constantFrom(0, 1, 0xff), fc.nat(255)), { maxLength: 8 })
  .map((bytes) => Uint8Array.from(bytes))
const ts = fc.bigInt({ min: 0n, max: MAX_TS }).map(timestamp)

const row = (change: Partial<VersionRow>): VersionRow => ({
  key: Uint8Array.of(0, 1, 255),
  commitTs: timestamp(2n ** 63n + 5n),
  startTs: timestamp(77n),
  kind: 'put',
  overlapped: true,
  isPrimary: true,
  expiryMs: 12_345,
  value: Uint8Array.of(9, 8),
  ...change,
})

const lock: LockRow = {
  key: Uint8Array.of(0),
  primary: Uint8Array.of(1, 0, 2),
  primaryNamespace: namespaceId(4),
  startTs: timestamp(3n),
  ttlMs: 3000,
  minCommitTs: timestamp(4n),
  action: 'delete',
  value: EMPTY,
}

describe('The storage keys of a namespace', () => {
  it('sort by key, newest version first', () => {
    const byKeyThenNewest = (a: readonly [Uint8Array, Timestamp], b: typeof a): number =>
      compareBytes(a[0], b[0]) || (a[1] > b[1] ? -1 : a[1] < b[1] ? 1 : 0)
    fc.assert(
      fc.property(fc.tuple(key, ts), fc.tuple(key, ts), (a, b) => {
        const disk = compareBytes(namespace.version(...a), namespace.version(...b))
        assert.equal(Math.sign(disk), Math.sign(byKeyThenNewest(a, b)))
        const locks = compareBytes(namespace.lock(a[0]), namespace.lock(b[0]))
        assert.equal(Math.sign(locks), Math.sign(compareBytes(a[0], b[0])))
      }),
    )
  })

  it('decode to their key and timestamp', () => {
    fc.assert(
      fc.property(key, ts, (item, version) => {
        assert.deepEqual(versionOf(namespace.version(item, version)), {
          key: item,
          commitTs: version,
        })
        assert.deepEqual(lockedKeyOf(namespace.lock(item)), item)
      }),
    )
  })

  it('of a range cover exactly the versions of its keys', () => {
    fc.assert(
      fc.property(key, key, key, ts, (item, from, to, version) => {
        const open = to.length === 0
        const inside = compareBytes(item, from) >= 0 && (open || compareBytes(item, to) < 0)
        for (const [storageKey, range] of [
          [namespace.version(item, version), namespace.versions({ from, to })],
          [namespace.lock(item), namespace.locks({ from, to })],
        ] as const) {
          const found =
            compareBytes(storageKey, range.from) >= 0 && compareBytes(storageKey, range.to) < 0
          assert.equal(found, inside)
        }
      }),
    )
  })

  it('never overlap another namespace', () => {
    const other = new NamespaceKeys(namespaceId(0x01ff01))
    const { from, to } = namespace.versions({ from: EMPTY, to: EMPTY })
    for (const version of [timestamp(0n), MAX_TS]) {
      const foreign = other.version(EMPTY, version)
      assert.ok(compareBytes(foreign, from) < 0 || compareBytes(foreign, to) >= 0)
    }
  })
})

describe("A region's rows on disk", () => {
  const storeWith = async (writes: readonly RegionWrite[]): Promise<MemoryStore> => {
    const store = new MemoryStore()
    for (const write of writes) await commit(store, [regionOp(namespace, write)])
    return store
  }
  const everything = { from: EMPTY, to: EMPTY }

  it('round-trip as versions and locks, and can be deleted', async () => {
    const rows = [
      row({}),
      row({ kind: 'rollback', commitTs: timestamp(9n), startTs: timestamp(9n) }),
    ]
    const writes: RegionWrite[] = rows.map((version) => ({ row: 'version', version }))
    const store = await storeWith([...writes, { row: 'lock', lock }])
    const found = await scan(store, namespace.versions(everything))
    assert.deepEqual(found.rows.map(readVersionRow), rows)
    const locks = await scan(store, namespace.locks(everything))
    assert.deepEqual(locks.rows.map(readLockRow), [lock])
    const { commitTs: at } = rows[0] as VersionRow
    const drop: RegionWrite = { row: 'drop', key: row({}).key, commitTs: at }
    await commit(store, [regionOp(namespace, drop)])
    await commit(store, [regionOp(namespace, { row: 'unlock', key: lock.key })])
    assert.equal((await scan(store, namespace.versions(everything))).rows.length, 1)
    assert.equal((await scan(store, namespace.locks(everything))).rows.length, 0)
  })

  it('are reported as corrupt if a bit flips', async () => {
    const store = await storeWith([{ row: 'version', version: row({}) }])
    const [found] = (await scan(store, namespace.versions(everything))).rows
    assert.ok(found)
    for (let offset = 0; offset < found[1].length; offset++) {
      const bad = copyBytes(found[1])
      bad[offset] = (bad[offset] as number) ^ 0x10
      assert.throws(() => readVersionRow([found[0], bad]), CorruptRecord)
    }
    const otherKey = namespace.version(Uint8Array.of(5), timestamp(1n))
    assert.throws(() => readVersionRow([otherKey, found[1]]), /corrupt record under d/)
    assert.throws(() => versionOf(otherKey.subarray(0, 12)), /malformed data key/)
  })

  it("store the replica's state and sessions", async () => {
    const neighbor: RegionDescriptor = {
      id: regionId(8),
      namespace: namespaceId(3),
      from: Uint8Array.of(7),
      to: EMPTY,
      epoch: { version: 5, confVer: 1 },
      peers: [],
      recoveredMs: undefined,
    }
    const meta: ReplicaMeta = {
      descriptor: {
        id: regionId(9),
        namespace: namespaceId(3),
        from: EMPTY,
        to: Uint8Array.of(7),
        epoch: { version: 3, confVer: 2 },
        peers: [{ peer: peerId(4), store: nodeName('n1'), incarnation: 'ab', role: 'voter' }],
        recoveredMs: undefined,
      },
      mode: { mode: 'eventual', epoch: 4, sealed: true },
      conversionTs: timestamp(77n),
      watermarks: { low: { timeMs: 5, reason: 'a message' }, floors: [1, 2] },
      announced: [{ peer: peerId(5), store: nodeName('n2'), incarnation: 'cd', role: 'learner' }],
      mergeTarget: neighbor,
      mergedSource: neighbor,
      appliedIndex: 17,
      appliedTerm: 6,
      size: { rows: 5, bytes: 600 },
      driverEpoch: 2,
      safePoint: timestamp(8n),
      maxCommitTs: timestamp(MAX_TS - 1n),
      evictedSession: timestamp(1n),
    }
    const session: SessionRecord = {
      session: timestamp(2n ** 63n + 1n),
      usedAt: 4,
      ackedBelow: 2,
      results: [[3, timestamp(MAX_TS)]],
      batchResults: [{ sequence: 4, span: { from: 1, to: 3 }, version: timestamp(9n) }],
    }
    const store = new MemoryStore()
    const sessions = { changed: [session], evicted: [] }
    await commit(store, replicaOps(group, { meta, descriptorChanged: true, sessions }))
    const later = { ...meta, appliedIndex: 18 }
    const evictions = { changed: [], evicted: [timestamp(5n)] }
    await commit(
      store,
      replicaOps(group, { meta: later, descriptorChanged: false, sessions: evictions }),
    )
    const [applied, descriptorRow] = [store.get(group.applied()), store.get(descriptorKey(group))]
    assert.ok(applied && descriptorRow)
    assert.deepEqual(readReplicaMeta(group, applied, descriptorRow), later)
    const rows = await scan(store, group.section('s'))
    assert.deepEqual(rows.rows.map(readSession), [session])
    assert.throws(() => readReplicaMeta(group, descriptorRow, applied), CorruptRecord)
  })

  it('record which regions have or had a local peer', async () => {
    const markers = [
      { region: regionId(9), peer: peerId(4), alive: true, absorbed: false },
      { region: regionId(10), peer: peerId(2), alive: false, absorbed: false },
      { region: regionId(11), peer: peerId(3), alive: false, absorbed: true },
    ]
    const store = new MemoryStore()
    await commit(store, markers.map(peerMarkerOp))
    const { rows } = await scan(store, peerMarkerRange())
    const found = rows.map(readPeerMarker).sort((a, b) => a.region - b.region)
    assert.deepEqual(found, markers)
  })
})
