/** The contract of `Store`, for every implementation: memory, LevelDB and the simulator's disk. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { type Bytes, compareBytes } from '../../src/base/bytes.ts'
import type { KeyRange, Page, PageLimit, Row, RowStore, StoreOp } from '../../src/storage/store.ts'

export interface StoreUnderTest {
  readonly store: RowStore
  close(): Promise<void>
  /** Closes and reopens the store. Absent if it is not persistent. */
  reopen?(): Promise<StoreUnderTest>
}

const text = (value: string): Bytes => new TextEncoder().encode(value)
const put = (key: string, value: string): StoreOp => ({
  type: 'put',
  key: text(key),
  value: text(value),
})
const del = (key: string): StoreOp => ({ type: 'delete', key: text(key) })
const ALL: KeyRange = { from: text(''), to: Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff) }
const UNLIMITED: PageLimit = { rows: 10_000, bytes: 1 << 30 }

export function commit(store: RowStore, ops: readonly StoreOp[]): Promise<void> {
  return new Promise((resolve, reject) => {
    store.commit(ops, (error) => (error ? reject(error) : resolve()))
  })
}

export function scan(
  store: RowStore,
  range: KeyRange,
  limit: PageLimit = UNLIMITED,
): Promise<Page> {
  return new Promise((resolve, reject) => {
    store.scan(range, limit, (error, page) => (page ? resolve(page) : reject(error)))
  })
}

function getMany(
  store: RowStore,
  keys: readonly string[],
): Promise<readonly (string | undefined)[]> {
  return new Promise((resolve, reject) => {
    store.getMany(keys.map(text), (error, values) =>
      values ? resolve(values.map((value) => value && decode(value))) : reject(error),
    )
  })
}

const decode = (bytes: Bytes): string => new TextDecoder().decode(bytes)
const formatRows = (rows: readonly Row[]): string[] =>
  rows.map(([key, value]) => `${decode(key)}=${decode(value)}`)

export function storeContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`store contract: ${name}`, () => {
    const withStore = (body: (subject: StoreUnderTest) => Promise<void>) => async () => {
      const subject = await open()
      try {
        await body(subject)
      } finally {
        await subject.close()
      }
    }

    it(
      'reads exactly the rows that a batch wrote',
      withStore(async ({ store }) => {
        await commit(store, [put('a', '1'), put('b', '2'), del('c')])
        assert.equal(decode(store.get(text('a'))!), '1')
        assert.equal(store.get(text('c')), undefined)
        assert.deepEqual(await getMany(store, ['b', 'missing', 'a']), ['2', undefined, '1'])
      }),
    )

    it(
      'applies the operations of a batch in order',
      withStore(async ({ store }) => {
        await commit(store, [put('a', '1'), del('a'), put('b', '1'), put('b', '2')])
        assert.deepEqual(formatRows((await scan(store, ALL)).rows), ['b=2'])
      }),
    )

    it(
      'accepts an empty batch',
      withStore(async ({ store }) => {
        await commit(store, [])
        assert.deepEqual((await scan(store, ALL)).rows, [])
      }),
    )

    it(
      'distinguishes an empty value from a missing one',
      withStore(async ({ store }) => {
        await commit(store, [put('empty', '')])
        assert.equal(store.get(text('empty'))?.length, 0)
        assert.equal(store.get(text('absent')), undefined)
      }),
    )

    it(
      'scans in byte order, from inclusive, to exclusive',
      withStore(async ({ store }) => {
        const keys = [
          Uint8Array.of(0),
          Uint8Array.of(0, 0),
          Uint8Array.of(1),
          Uint8Array.of(0x7f),
          Uint8Array.of(0x80),
          Uint8Array.of(0xfe),
        ]
        await commit(
          store,
          [...keys].reverse().map((key) => ({ type: 'put', key, value: key })),
        )
        const page = await scan(store, { from: Uint8Array.of(0, 0), to: Uint8Array.of(0xfe) })
        assert.deepEqual(
          page.rows.map(([key]) => [...key]),
          keys.slice(1, 5).map((key) => [...key]),
        )
        assert.equal(page.more, false)
      }),
    )

    it(
      'scans backwards',
      withStore(async ({ store }) => {
        await commit(store, [put('a', '1'), put('b', '2'), put('c', '3'), put('d', '4')])
        const range = { from: text('b'), to: text('d'), reverse: true }
        assert.deepEqual(formatRows((await scan(store, range)).rows), ['c=3', 'b=2'])
        const first = await scan(store, range, { rows: 1, bytes: 1000 })
        assert.deepEqual([formatRows(first.rows), first.more], [['c=3'], true])
      }),
    )

    it(
      'reports whether a range continues after a page',
      withStore(async ({ store }) => {
        await commit(store, [put('a', '1'), put('b', '2'), put('c', '3')])
        const two = await scan(store, ALL, { rows: 2, bytes: 1000 })
        assert.deepEqual([formatRows(two.rows), two.more], [['a=1', 'b=2'], true])
        const three = await scan(store, ALL, { rows: 3, bytes: 1000 })
        assert.deepEqual([three.rows.length, three.more], [3, false])
      }),
    )

    it(
      'limits a page by bytes, but returns at least one row',
      withStore(async ({ store }) => {
        await commit(store, [put('a', 'x'.repeat(100)), put('b', 'y'.repeat(100))])
        const page = await scan(store, ALL, { rows: 10, bytes: 50 })
        assert.deepEqual([page.rows.length, page.more], [1, true])
      }),
    )

    it(
      'applies batches in commit order',
      withStore(async ({ store }) => {
        const committed: number[] = []
        for (let i = 0; i < 50; i++) {
          await commit(store, [put('last', String(i))]).then(() => committed.push(i))
        }
        assert.deepEqual(
          committed,
          [...committed].sort((a, b) => a - b),
        )
        assert.equal(decode(store.get(text('last'))!), '49')
      }),
    )

    it(
      'compacts without losing anything',
      withStore(async ({ store }) => {
        await commit(store, [put('a', '1'), put('b', '2')])
        await commit(store, [del('a')])
        await new Promise<void>((resolve, reject) => {
          store.compact(ALL, (error) => (error ? reject(error) : resolve()))
        })
        assert.deepEqual(formatRows((await scan(store, ALL)).rows), ['b=2'])
      }),
    )

    it(
      'reports free space',
      withStore(async ({ store }) => {
        assert.ok(store.stats().freeBytes > 0)
      }),
    )

    it(
      'agrees with a plain map under random batches',
      withStore(async ({ store }) => {
        const key = fc.uint8Array({ minLength: 1, maxLength: 3 })
        const op = fc.oneof(
          fc.record({
            type: fc.constant('put' as const),
            key,
            value: fc.uint8Array({ maxLength: 4 }),
          }),
          fc.record({ type: fc.constant('delete' as const), key }),
        )
        const model = new Map<string, Row>()
        const rounds = fc.array(fc.array(op, { maxLength: 20 }), { maxLength: 10 })
        await fc.assert(
          fc.asyncProperty(rounds, async (batches) => {
            for (const batch of batches) {
              await commit(store, batch)
              for (const operation of batch) {
                const name = operation.key.join()
                if (operation.type === 'put') model.set(name, [operation.key, operation.value])
                else model.delete(name)
              }
            }
            const expected = [...model.values()].sort(([a], [b]) => compareBytes(a, b))
            const found = (await scan(store, ALL)).rows
            assert.deepEqual(found.map(plain), expected.map(plain))
          }),
          { numRuns: 60 },
        )
      }),
    )

    it('keeps every committed batch after reopening', async (t) => {
      let subject = await open()
      try {
        if (subject.reopen === undefined)
          return t.diagnostic('not applicable: the store is not persistent')
        await commit(subject.store, [put('kept', '1'), put('gone', '2')])
        await commit(subject.store, [del('gone')])
        subject = await subject.reopen()
        assert.deepEqual(formatRows((await scan(subject.store, ALL)).rows), ['kept=1'])
      } finally {
        await subject.close()
      }
    })
  })
}

const plain = ([key, value]: Row): number[][] => [[...key], [...value]]
