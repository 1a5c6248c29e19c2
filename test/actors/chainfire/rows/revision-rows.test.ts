/** Packing of versions into rows, and their physical compaction. */

import assert from 'node:assert/strict'
import { describe, it, test } from 'node:test'
import fc from 'fast-check'
import {
  RevisionRow,
  RevisionRows,
  readRevisions,
  revisionKey,
} from '../../../../src/actors/chainfire/rows.ts'
import { groupId } from '../../../../src/base/ids.ts'
import type {
  KeyValue,
  StoredVersion,
  VersionWrite,
} from '../../../../src/core/chainfire/kv/types.ts'
import { compareRevisions, type RevisionId } from '../../../../src/core/chainfire/mvcc/key-index.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { CorruptRecord } from '../../../../src/storage/record.ts'
import { commit, scan } from '../../../contracts/store.ts'
import { MemoryStore } from '../../../support/memory-store.ts'

const keys = new GroupKeys(groupId('chainfire'))
const KEY = Uint8Array.of(0, 1, 255)

function put(main: number, sub = 0, bytes = 2): VersionWrite {
  const kv: KeyValue = {
    key: KEY,
    value: new Uint8Array(bytes).fill(main),
    createRevision: 2,
    modRevision: main,
    version: 4,
    lease: -5n,
  }
  return { row: 'put', revisionId: { main, sub }, kv }
}
const tombstone = (main: number, sub = 0): VersionWrite => ({
  row: 'tombstone',
  revisionId: { main, sub },
  key: KEY,
})
const puts = (from: number, to: number, bytes = 2): VersionWrite[] =>
  Array.from({ length: to - from + 1 }, (_, i) => put(from + i, 0, bytes))
const nameOf = ({ main, sub }: RevisionId): string => `${main}.${sub}`

/** A revisions table in a memory store. */
class Table {
  readonly store = new MemoryStore()
  rows = new RevisionRows(keys)

  append(...versions: VersionWrite[]): Promise<void> {
    return commit(this.store, this.rows.append(versions))
  }

  /** Returns the stored versions of each row. */
  async content(): Promise<string[][]> {
    const { rows } = await scan(this.store, keys.section('R'))
    return rows.map((row) =>
      readRevisions(keys, ...row).map(({ revisionId }) => nameOf(revisionId)),
    )
  }

  find(revision: RevisionId): KeyValue {
    const key = this.rows.keyOf(revision)
    return new RevisionRow(keys, key, this.store.get(key)).find(revision)
  }

  /**
   * Runs one compaction step over about `versions` versions. Returns false if no row has dead
   * versions.
   */
  async compact(versions: number, live: ReadonlySet<string>): Promise<boolean> {
    const compactable = this.rows.compactable(versions)
    const found = compactable
      .filter(({ dead }) => !dead)
      .map(({ first }) => this.store.get(revisionKey(keys, first.main, first.sub)))
    await commit(
      this.store,
      this.rows.compact(compactable, found, ({ revisionId }) => live.has(nameOf(revisionId))),
    )
    return compactable.length > 0
  }

  async reload(): Promise<StoredVersion[]> {
    this.rows = new RevisionRows(keys)
    const { rows } = await scan(this.store, keys.section('R'))
    return rows.flatMap((row) => this.rows.load(row))
  }
}

describe('the revisions table', () => {
  it('packs versions that are written together into one row, and reads them back', async () => {
    const table = new Table()
    await table.append(put(7), put(7, 1), tombstone(8))
    assert.deepEqual(await table.content(), [['7.0', '7.1', '8.0']])
    const [first, second, third] = await table.reload()
    const { kv } = put(7) as Extract<VersionWrite, { row: 'put' }>
    // `deepEqual` compares prototypes, so each `TransientPair` is first copied into a plain object.
    assert.deepEqual(
      { ...first, kv: { ...first?.kv } },
      { revisionId: { main: 7, sub: 0 }, key: KEY, kv },
    )
    assert.deepEqual([second?.revisionId.sub, { ...second?.kv }], [1, kv])
    assert.deepEqual(third, { revisionId: { main: 8, sub: 0 }, key: KEY, kv: undefined })
    assert.deepEqual({ ...table.find({ main: 7, sub: 1 }) }, kv)
  })

  it('starts a new row when one is full, even within a revision', async () => {
    const table = new Table()
    await table.append(put(2, 0, 1500), put(2, 1, 1500), put(2, 2, 100), put(3, 0, 80_000), put(4))
    assert.deepEqual(await table.content(), [['2.0'], ['2.1', '2.2'], ['3.0'], ['4.0']])
    assert.equal(table.find({ main: 2, sub: 2 }).value.length, 100)
    assert.equal(table.find({ main: 3, sub: 0 }).value.length, 80_000)
  })

  it('returns the rows of a revision range, including one that starts before it', async () => {
    const table = new Table()
    await table.append(...puts(2, 5))
    await table.append(...puts(6, 9))
    await table.append(...puts(10, 12))
    const { rows } = await scan(table.store, table.rows.range(8, 9))
    assert.deepEqual(
      rows.map((row) => readRevisions(keys, ...row).length),
      [4],
    )
    const all = await scan(table.store, table.rows.range(0, 12))
    assert.equal(all.rows.length, 3)
  })

  it('reports a tombstone or a missing version as corruption', async () => {
    const table = new Table()
    await table.append(tombstone(7))
    assert.throws(() => table.find({ main: 7, sub: 0 }), CorruptRecord)
    assert.throws(() => table.find({ main: 9, sub: 0 }), /version 9\.0 is missing/)
    await commit(table.store, [{ type: 'delete', key: revisionKey(keys, 7, 0) }])
    assert.throws(() => table.find({ main: 7, sub: 0 }), /row of revision 7 is missing/)
  })
})

test('compacts rows in order for any set of dead versions, and a restart loads the same rows', async () => {
  const batches = fc.array(fc.tuple(fc.integer({ min: 1, max: 9 }), fc.constantFrom(2, 300)), {
    maxLength: 8,
  })
  const program = fc.array(
    fc.tuple(batches, fc.array(fc.nat(99)), fc.integer({ min: 1, max: 9 })),
    {
      maxLength: 4,
    },
  )
  await fc.assert(
    fc.asyncProperty(program, async (rounds) => {
      const table = new Table()
      const live = new Map<string, RevisionId>()
      let main = 1
      for (const [appended, deadIndexes, step] of rounds) {
        for (const [count, bytes] of appended) {
          const versions = puts(main + 1, main + count, bytes)
          for (const { revisionId } of versions) live.set(nameOf(revisionId), revisionId)
          await table.append(...versions)
          main += count
        }
        const dead = new Set(deadIndexes.map((n) => [...live.keys()][n]))
        const versions = [...dead].flatMap((name) => live.get(name ?? '') ?? [])
        table.rows.markDead(versions)
        for (const revision of versions) live.delete(nameOf(revision))
        while (await table.compact(step, new Set(live.keys()))) {
          // The remaining dead versions are all after the compacted rows.
          const remaining = (await table.content()).flat()
          const removed = versions.filter((revision) => !remaining.includes(nameOf(revision)))
          const kept = versions.filter((revision) => remaining.includes(nameOf(revision)))
          assert.ok(removed.every((a) => kept.every((b) => compareRevisions(a, b) < 0)))
        }
        assert.deepEqual((await table.content()).flat(), [...live.keys()])
        for (let done = false; !done; ) {
          done = table.rows.removeEmptyRows(step)
          if (step > 1) {
            await table.append(put(++main))
            live.set(`${main}.0`, { main, sub: 0 })
          }
          for (const revision of live.values())
            assert.equal(table.find(revision).modRevision, revision.main)
        }
        if (step % 2 === 0) {
          const found = await table.reload()
          assert.deepEqual(
            found.map(({ revisionId }) => nameOf(revisionId)),
            [...live.keys()],
          )
        }
      }
    }),
    { numRuns: 200 },
  )
})

test('limits the bytes rewritten in one step, but not the rows deleted', () => {
  const compactableWith = (dead: number): number => {
    const rows = new RevisionRows(keys)
    for (let main = 2; main < 2000; main += 2) {
      const versions = puts(main, main + 1, 900)
      rows.append(versions)
      rows.markDead(versions.slice(0, dead).map(({ revisionId }) => revisionId))
    }
    return rows.compactable(5000).length
  }
  assert.equal(compactableWith(1), Math.ceil(2 ** 20 / 1891))
  assert.equal(compactableWith(2), 999)
})
