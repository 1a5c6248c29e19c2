import { revisionKey } from '../../../../src/actors/chainfire/rows/keys.ts'
import assert from 'node:assert/strict'
import { describe, it, test } from 'node:test'
import fc from 'fast-check'
import { pairAmong, readRevisions } from '../../../../src/actors/chainfire/rows/revision-block.ts'
import { RevisionRows } from '../../../../src/actors/chainfire/rows/revision-rows.ts'
import { groupId } from '../../../../src/base/ids.ts'
import type { VersionWrite } from '../../../../src/core/chainfire/kv/applied.ts'
import type { HistoryRow } from '../../../../src/core/chainfire/kv/machine.ts'
import type { KeyValue } from '../../../../src/core/chainfire/kv/types.ts'
import { compareRevisions, type RevisionId } from '../../../../src/core/chainfire/mvcc/revision.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { MemoryStore } from '../../../../src/storage/memory/memory-store.ts'
import { CorruptRecord } from '../../../../src/storage/record.ts'
import { commit, scan } from '../../../contracts/store.ts'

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
  return { row: 'put', at: { main, sub }, kv }
}
const deleted = (main: number, sub = 0): VersionWrite => ({
  row: 'tombstone',
  at: { main, sub },
  key: KEY,
})
const puts = (from: number, to: number, bytes = 2): VersionWrite[] =>
  Array.from({ length: to - from + 1 }, (_, i) => put(from + i, 0, bytes))
const nameOf = ({ main, sub }: RevisionId): string => `${main}.${sub}`

/** A store and the revisions table in it. */
class Table {
  readonly store = new MemoryStore()
  rows = new RevisionRows(keys)

  append(...versions: VersionWrite[]): Promise<void> {
    return commit(this.store, this.rows.append(versions))
  }

  /** What lies there, row by row. */
  async content(): Promise<string[][]> {
    const { rows } = await scan(this.store, keys.section('R'))
    return rows.map((row) => readRevisions(keys, ...row).map(({ at }) => nameOf(at)))
  }

  find(at: RevisionId): KeyValue {
    const key = this.rows.keyOf(at)
    return pairAmong(readRevisions(keys, key, this.store.get(key)), at)
  }

  /** Clears as many rows as hold so many versions; false when none is due. */
  async clear(versions: number, living: ReadonlySet<string>): Promise<boolean> {
    const due = this.rows.due(versions)
    const found = due
      .filter(({ dead }) => !dead)
      .map(({ first }) => this.store.get(revisionKey(keys, first.main, first.sub)))
    await commit(
      this.store,
      this.rows.clear(due, found, ({ at }) => living.has(nameOf(at))),
    )
    return due.length > 0
  }

  async restarted(): Promise<HistoryRow[]> {
    this.rows = new RevisionRows(keys)
    const { rows } = await scan(this.store, keys.section('R'))
    return rows.flatMap((row) => this.rows.found(row))
  }
}

describe('the revisions table', () => {
  it('keeps versions written together in one row, and reads them back whole', async () => {
    const table = new Table()
    await table.append(put(7), put(7, 1), deleted(8))
    assert.deepEqual(await table.content(), [['7.0', '7.1', '8.0']])
    const [first, second, third] = await table.restarted()
    const { kv } = put(7) as Extract<VersionWrite, { row: 'put' }>
    assert.deepEqual(first, { at: { main: 7, sub: 0 }, key: KEY, kv })
    assert.deepEqual([second?.at.sub, second?.kv], [1, kv])
    assert.deepEqual(third, { at: { main: 8, sub: 0 }, key: KEY, kv: undefined })
    assert.deepEqual(table.find({ main: 7, sub: 1 }), kv)
  })

  it('begins another row when one is full, also within one revision', async () => {
    const table = new Table()
    await table.append(
      put(2, 0, 20_000),
      put(2, 1, 20_000),
      put(2, 2, 100),
      put(3, 0, 80_000),
      put(4),
    )
    assert.deepEqual(await table.content(), [['2.0'], ['2.1', '2.2'], ['3.0'], ['4.0']])
    assert.equal(table.find({ main: 2, sub: 2 }).value.length, 100)
    assert.equal(table.find({ main: 3, sub: 0 }).value.length, 80_000)
  })

  it('gives the rows between two revisions, the one that reaches over the first included', async () => {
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

  it('never takes a tombstone for a pair, and names what is missing', async () => {
    const table = new Table()
    await table.append(deleted(7))
    assert.throws(() => table.find({ main: 7, sub: 0 }), CorruptRecord)
    assert.throws(() => table.find({ main: 9, sub: 0 }), /version 9\.0 is missing/)
    await commit(table.store, [{ type: 'delete', key: revisionKey(keys, 7, 0) }])
    assert.throws(() => table.find({ main: 7, sub: 0 }), /versions from revision 7 are missing/)
  })
})

test('rows lose their dead versions in order, whatever dies, and a restart finds the same ones', async () => {
  const batches = fc.array(fc.tuple(fc.integer({ min: 1, max: 9 }), fc.constantFrom(2, 3000)), {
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
      const living = new Map<string, RevisionId>()
      let main = 1
      for (const [appended, dying, step] of rounds) {
        for (const [count, bytes] of appended) {
          const versions = puts(main + 1, main + count, bytes)
          for (const { at } of versions) living.set(nameOf(at), at)
          await table.append(...versions)
          main += count
        }
        const dead = new Set(dying.map((n) => [...living.keys()][n]))
        const versions = [...dead].flatMap((name) => living.get(name ?? '') ?? [])
        table.rows.died(versions)
        for (const at of versions) living.delete(nameOf(at))
        while (await table.clear(step, new Set(living.keys()))) {
          // Whatever is left of the dead lies behind what was cleared.
          const left = (await table.content()).flat()
          const gone = versions.filter((at) => !left.includes(nameOf(at)))
          const kept = versions.filter((at) => left.includes(nameOf(at)))
          assert.ok(gone.every((a) => kept.every((b) => compareRevisions(a, b) < 0)))
        }
        assert.deepEqual((await table.content()).flat(), [...living.keys()])
        for (const at of living.values()) assert.equal(table.find(at).modRevision, at.main)
        if (step % 2 === 0) {
          const found = await table.restarted()
          assert.deepEqual(
            found.map(({ at }) => nameOf(at)),
            [...living.keys()],
          )
        }
      }
    }),
    { numRuns: 200 },
  )
})

test('few rows are written anew in one go, and many are dropped', () => {
  const dueWith = (dead: number): number => {
    const rows = new RevisionRows(keys)
    for (let main = 2; main < 600; main += 2) {
      const versions = puts(main, main + 1)
      rows.append(versions)
      rows.died(versions.slice(0, dead).map(({ at }) => at))
    }
    return rows.due(1000).length
  }
  assert.equal(dueWith(1), 64)
  assert.equal(dueWith(2), 299)
})
