import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it, test } from 'node:test'
import fc from 'fast-check'
import { groupId } from '../../src/base/ids.ts'
import type { VersionWrite } from '../../src/core/kv/applied.ts'
import { CompressedPair } from '../../src/core/kv/compressed-value.ts'
import type { HistoryRow } from '../../src/core/kv/machine.ts'
import type { KeyValue } from '../../src/core/kv/types.ts'
import { compareRevisions, type RevisionId } from '../../src/core/mvcc/revision.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { loggedRow, putsOf } from '../../src/storage/logged-row.ts'
import { MemoryStore } from '../../src/storage/memory/memory-store.ts'
import { CorruptRecord, sealRecord } from '../../src/storage/record.ts'
import { pairAmong, readRevisions } from '../../src/storage/revision-block.ts'
import { RevisionRows } from '../../src/storage/revision-rows.ts'
import { carried, commandsOf, passenger } from '../../src/wire/command-bundle.ts'
import type { CompressedPuts } from '../../src/wire/compressed-puts.ts'
import { commit, scan } from '../contracts/store.ts'
import { put as putCommand } from '../support/requests.ts'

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
    const { rows } = await scan(this.store, keys.room('R'))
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
      .map(({ first }) => this.store.get(keys.revision(first.main, first.sub)))
    await commit(
      this.store,
      this.rows.clear(due, found, ({ at }) => living.has(nameOf(at))),
    )
    return due.length > 0
  }

  async restarted(): Promise<HistoryRow[]> {
    this.rows = new RevisionRows(keys)
    const { rows } = await scan(this.store, keys.room('R'))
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
    await commit(table.store, [{ type: 'delete', key: keys.revision(7, 0) }])
    assert.throws(() => table.find({ main: 7, sub: 0 }), /versions from revision 7 are missing/)
  })

  it('long rows lie compressed, where that makes them shorter', async () => {
    const table = new Table()
    await table.append(put(2, 0, 7000))
    assert.ok((table.store.get(keys.revision(2, 0)) as Uint8Array).length < 200)
    assert.equal(table.find({ main: 2, sub: 0 }).value.length, 7000)
  })
})

describe('versions that a compressed command wrote', () => {
  const puts = Array.from({ length: 20 }, (_, i) => ({
    key: new TextEncoder().encode(`key/${i % 7}`),
    value: new TextEncoder().encode(randomBytes(300).toString('hex')),
    lease: i % 5 === 0 ? -7n : 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  }))
  const command = carried(puts)

  /** As the machine writes them. */
  const versions = commandsOf(command).map((it, i): VersionWrite => {
    assert.ok(it.op === 'put' && it.request.compressed !== undefined)
    const { key, lease, compressed } = it.request
    const rest = { key, lease, createRevision: 5, modRevision: 10 + i, version: 300 + i }
    const kv = new CompressedPair(compressed, rest)
    return { row: 'put', at: { main: 10 + i, sub: 0 }, kv }
  })

  it('lie in a row as the log has them, and are read back whole', async () => {
    const table = new Table()
    await table.append(put(9), ...versions, put(30))
    assert.deepEqual(
      (await table.content()).map((row) => row.length),
      [1, 20, 1],
    )
    const row = table.store.get(keys.revision(10, 0)) as Uint8Array
    assert.ok(Buffer.from(row).includes(Buffer.from(command)))
    for (const [i, { at }] of versions.entries()) {
      const { key, value, lease } = puts[i] as (typeof puts)[number]
      const counts = { createRevision: 5, modRevision: 10 + i, version: 300 + i }
      assert.deepEqual(table.find(at), { key, value, lease, ...counts })
    }
    assert.deepEqual(table.find({ main: 9, sub: 0 }).modRevision, 9)
    assert.equal((await table.restarted()).length, 22)
  })

  it('lose the dead ones like others', async () => {
    const table = new Table()
    await table.append(...versions)
    table.rows.died(versions.slice(1).map(({ at }) => at))
    await table.clear(100, new Set(['10.0']))
    assert.deepEqual(await table.content(), [['10.0']])
    const row = table.store.get(keys.revision(10, 0)) as Uint8Array
    assert.ok(row.length < command.length / 2)
  })

  it('share no row with what is no part of it', async () => {
    const table = new Table()
    const [first, ...others] = versions as [VersionWrite, ...VersionWrite[]]
    await table.append(put(9), first, put(10, 1), ...others)
    const sizes = (await table.content()).map((row) => row.length)
    assert.deepEqual(sizes, [1, 1, 1, 19])
    assert.equal(table.find({ main: 29, sub: 0 }).version, 319)
  })

  it('are damaged if they point behind it', () => {
    const first = versions[0] as VersionWrite
    const [heads] = loggedRow(putsOf(first) as CompressedPuts, versions)
    const other = carried([passenger(putCommand('k', 'v'.repeat(5000)))])
    const key = keys.revision(10, 0)
    const row = sealRecord(key, heads as Uint8Array, other)
    assert.throws(() => readRevisions(keys, key, row), CorruptRecord)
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
