/** The Raft log on disk: packing of entries into rows, truncation, compaction and corruption. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { groupId, peerId } from '../../src/base/ids.ts'
import type { Entry, SnapshotMeta } from '../../src/core/raft/types.ts'
import { GroupKeys } from '../../src/storage/keyspace.ts'
import { LogRows, RaftLogReader, readEntries } from '../../src/storage/raft-log.ts'
import type { StoreOp } from '../../src/storage/store.ts'
import { commit, scan } from '../contracts/store.ts'
import { MemoryStore } from '../support/memory-store.ts'

const keys = new GroupKeys(groupId('g1'))
const configuration = { voters: [peerId(1)], outgoing: [], learners: [], autoLeave: false }
const baseAt = (index: number, term = 1): SnapshotMeta => ({ index, term, configuration })
const zero = baseAt(0, 0)
const none = { hardState: undefined, truncate: undefined }

const entry = (index: number, term = 1, bytes = 2): Entry => ({
  index,
  term,
  kind: 'data',
  data: new Uint8Array(bytes).fill(index).fill(term, 0, 1),
})

function entries(from: number, to: number, term = 1, bytes = 2): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, term, bytes))
}

/** A store with the log of one group. */
class Disk {
  readonly store = new MemoryStore()
  rows = new LogRows(keys)

  append(...entries: Entry[]): Promise<void> {
    return this.commit(this.rows.persist({ ...none, entries }, this.read))
  }

  /** Truncates `from` to `to`, then appends `entries`. */
  replace(from: number, to: number, ...entries: Entry[]): Promise<void> {
    const truncate = { from, to }
    return this.commit(this.rows.persist({ ...none, truncate, entries }, this.read))
  }

  compact(index: number): Promise<void> {
    return this.commit(this.rows.compact(baseAt(index)))
  }

  commit(ops: readonly StoreOp[]): Promise<void> {
    return commit(this.store, ops)
  }

  read = (key: Uint8Array): Uint8Array | undefined => this.store.get(key)

  /** The first index of each row. */
  async firstIndexes(): Promise<number[]> {
    return (await scan(this.store, keys.section('l'))).rows.map(([key]) => keys.entryIndex(key))
  }

  /** Reloads the log, as after a restart. */
  async log(base = zero, applied = 0): Promise<readonly Entry[]> {
    const reader = new RaftLogReader(keys, base)
    reader.add((await scan(this.store, keys.section('l'))).rows)
    const { entries, rows } = reader.finish(applied)
    this.rows = rows
    return entries
  }
}

async function diskOf(...batches: Entry[][]): Promise<Disk> {
  const disk = new Disk()
  for (const batch of batches) await disk.append(...batch)
  return disk
}

describe('log rows', () => {
  it('hold the entries that were persisted together, of any kind', async () => {
    const batch: Entry[] = [
      entry(1),
      { ...entry(2), kind: 'noop' },
      { ...entry(3), kind: 'config' },
    ]
    const disk = await diskOf(batch, entries(4, 9))
    assert.deepEqual(await disk.firstIndexes(), [1, 4])
    assert.deepEqual(await disk.log(), [...batch, ...entries(4, 9)])
  })

  it('are bounded in size, except for a single larger entry', async () => {
    const random = (original: Entry): Entry => ({
      ...original,
      data: new Uint8Array(randomBytes(original.data.length)),
    })
    const smallEntries = entries(1, 100, 1, 1000).map(random)
    const long = random(entry(101, 1, 100_000))
    const disk = await diskOf([...smallEntries, long, entry(102)])
    const { rows } = await scan(disk.store, keys.section('l'))
    const sizes = rows.map(([, value]) => value.length)
    assert.ok(rows.length > 5 && rows.length < 12)
    assert.deepEqual(
      sizes.filter((size) => size > 17_000).map((size) => size > 100_000),
      [true],
    )
    assert.deepEqual(await disk.log(), [...smallEntries, long, entry(102)])
  })

  it('are found by the index of any of their entries', async () => {
    const disk = await diskOf(entries(1, 4), entries(5, 8), entries(9, 9))
    const { rows } = await scan(disk.store, disk.rows.range(6, 8))
    assert.deepEqual(
      rows.flatMap((row) => readEntries(keys, row)),
      entries(5, 8),
    )
    const spanning = await scan(disk.store, disk.rows.range(3, 5))
    assert.equal(spanning.rows.length, 2)
  })

  it('are separate for groups whose IDs share a prefix', async () => {
    const disk = await diskOf(entries(1, 1))
    const other = new LogRows(new GroupKeys(groupId('g11')))
    await disk.commit(other.persist({ ...none, entries: entries(1, 2) }, disk.read))
    assert.equal((await disk.log()).length, 1)
  })
})

describe('a truncation', () => {
  it('inside a row keeps the earlier entries', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 8))
    await disk.replace(6, 8, entry(6, 5))
    assert.deepEqual(await disk.log(), [...entries(1, 5), entry(6, 5)])
  })

  it('at the start of a row rewrites no earlier row', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 8))
    const ops = disk.rows.persist(
      { ...none, truncate: { from: 4, to: 8 }, entries: [entry(4, 5)] },
      () => assert.fail('no row should be read'),
    )
    await disk.commit(ops)
    assert.deepEqual(await disk.log(), [...entries(1, 3), entry(4, 5)])
  })

  it('deletes all later rows, and can be repeated', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 6), entries(7, 9))
    await disk.replace(2, 9, entry(2, 2), entry(3, 2))
    await disk.replace(3, 3, entry(3, 3))
    await disk.append(entry(4, 3))
    assert.deepEqual(await disk.log(), [entry(1), entry(2, 2), entry(3, 3), entry(4, 3)])
  })

  it('works without new entries', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 6))
    await disk.replace(5, 6)
    await disk.append(entry(5, 7))
    assert.deepEqual(await disk.log(), [...entries(1, 4), entry(5, 7)])
  })

  it('works after a restart', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 8))
    await disk.log()
    await disk.replace(5, 8, entry(5, 9))
    assert.deepEqual(await disk.log(), [...entries(1, 4), entry(5, 9)])
  })

  it('inside a missing row reports corruption', async () => {
    const disk = await diskOf(entries(1, 3))
    assert.throws(
      () =>
        disk.rows.persist({ ...none, truncate: { from: 2, to: 3 }, entries: [] }, () => undefined),
      /log entries from 1 are missing/,
    )
  })
})

describe('a compacted log', () => {
  it('has no rows that end at or before its base', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 6), entries(7, 9))
    await disk.compact(6)
    assert.deepEqual(await disk.firstIndexes(), [7])
    assert.deepEqual(await disk.log(baseAt(6)), entries(7, 9))
  })

  it('keeps a row until all of its entries are compacted', async () => {
    const disk = await diskOf(entries(1, 3), entries(4, 6), entries(7, 9))
    await disk.compact(5)
    assert.deepEqual(await disk.firstIndexes(), [4, 7])
    assert.deepEqual(await disk.log(baseAt(5)), entries(6, 9))
    await disk.compact(7)
    assert.deepEqual(await disk.firstIndexes(), [7])
    assert.deepEqual(await disk.log(baseAt(7)), entries(8, 9))
  })

  it('accepts appends after its last entry was compacted', async () => {
    const disk = await diskOf(entries(1, 3))
    await disk.compact(3)
    await disk.append(entry(4))
    assert.deepEqual(await disk.log(baseAt(3)), [entry(4)])
    await disk.compact(4)
    assert.deepEqual(await disk.firstIndexes(), [4])
  })

  it('has no old rows after a snapshot', async () => {
    const disk = await diskOf(entries(1, 3))
    disk.rows.clear()
    await disk.commit([{ type: 'delete', key: keys.entry(1) }])
    await disk.append(entry(101))
    assert.deepEqual(await disk.log(baseAt(100)), [entry(101)])
  })
})

describe('loading a corrupt log', () => {
  it('reports missing entries', async () => {
    const disk = await diskOf(entries(1, 1), entries(2, 3), entries(4, 4))
    await disk.commit([{ type: 'delete', key: keys.entry(2) }])
    await assert.rejects(disk.log(), /log entries 2 to 3 are missing/)
  })

  it('reports a duplicate entry', async () => {
    const disk = await diskOf(entries(1, 3))
    await disk.commit(new LogRows(keys).persist({ ...none, entries: entries(3, 4) }, disk.read))
    await assert.rejects(disk.log(), /log entry 3 is duplicated/)
  })

  it('reports a log that ends before the applied index', async () => {
    const disk = await diskOf(entries(1, 1))
    await assert.rejects(disk.log(zero, 2), /ends at 1, but 2 was already applied/)
  })

  it('reports a checksum mismatch', async () => {
    const disk = new Disk()
    const [put] = disk.rows.persist({ ...none, entries: entries(1, 3) }, disk.read)
    assert.ok(put?.type === 'put')
    const value = put.value.slice()
    value[value.length - 1]! ^= 1
    await disk.commit([{ ...put, value }])
    await assert.rejects(disk.log(), /corrupt record/)
  })
})
