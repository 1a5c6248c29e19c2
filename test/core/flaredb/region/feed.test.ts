/** What a listener is told of one region: everything, in order, and never anything at or below what was resolved. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { ChangeBuffer } from '../../../../src/core/flaredb/region/feed/ring.ts'
import type {
  Change,
  ChangesPage,
  ChangesRequest,
} from '../../../../src/core/flaredb/region/feed/types.ts'
import { MAX_FEED_BYTES, MAX_BUFFERED_CHANGES } from '../../../../src/core/flaredb/region/limits.ts'
import { type Timestamp, timestamp } from '../../../../src/core/flaredb/region/types.ts'
import { commit, del, mutation, prewrite, put, rollback, write } from './commands.ts'
import { bytesOf, RegionBed, textOf } from './region-bed.ts'

const NEVER = timestamp(0n)

const wishOf = (change: Partial<ChangesRequest> = {}): ChangesRequest => ({
  from: EMPTY,
  to: EMPTY,
  since: NEVER,
  at: undefined,
  bypassTxns: [],
  keysOnly: false,
  previous: false,
  cursor: undefined,
  ...change,
})

function ask(bed: RegionBed, change: Partial<ChangesRequest> = {}): ChangesPage {
  const answer = bed.read({ op: 'changes', ...wishOf(change) })
  assert.ok(answer.op === 'changes')
  return answer
}

const shown = ({ key, action, value }: Change): string =>
  action === 'put' ? `${textOf(key)}=${textOf(value)}` : `${textOf(key)} gone`

const listened = (bed: RegionBed): RegionBed => {
  bed.ring = new ChangeBuffer(bed.replica.maxCommitTs, 1)
  return bed
}

/** A listener that goes from answer to answer as a router does. */
class Listener {
  readonly got: Change[] = []
  since: Timestamp
  rest: ChangesPage['cursor']
  readonly #bed: RegionBed
  readonly #previous: boolean

  constructor(bed: RegionBed, since: Timestamp, previous = false) {
    this.#bed = bed
    this.since = since
    this.#previous = previous
  }

  ask(at?: Timestamp): ChangesPage {
    const { since, rest } = this
    const told = ask(this.#bed, { since, cursor: rest, at, previous: this.#previous })
    for (const change of told.changes) {
      assert.ok(change.version > this.since, 'at or below what was resolved')
      assert.ok(change.version <= told.resolved, 'above what is resolved')
    }
    this.got.push(...told.changes)
    this.rest = told.cursor
    if (told.cursor !== undefined) this.since = told.cursor.since
    else if (told.resolved > this.since) this.since = told.resolved
    return told
  }
}

describe('a listener of one region', () => {
  for (const ring of [true, false]) {
    const from = ring ? 'memory' : 'disk'

    it(`is told puts and deletes and no rollbacks or mere locks, from ${from}`, () => {
      const bed = ring ? listened(new RegionBed()) : new RegionBed()
      const since = bed.oracle.draw()
      bed.result(write([put('a', '1', { ttlMs: 5000 })]))
      bed.result(write([del('a'), put('b', '2')]))
      const start = bed.oracle.draw()
      bed.result(prewrite(start, 'c', [mutation('c', '3')]))
      bed.result(rollback(start, ['c']))
      const told = ask(bed, { since })
      const { changes } = told
      const inOrder = changes.toSorted((x, y) => Number(x.version - y.version))
      assert.deepEqual(inOrder.map(shown).sort(), ['a gone', 'a=1', 'b=2'])
      const [first] = inOrder
      assert.equal(first?.expiryMs, Number((first?.version ?? 0n) >> 16n) + 5000)
      assert.equal(told.cursor, undefined)
      assert.deepEqual(ask(bed, { since: told.resolved }).changes, [])
    })

    it(`is told what was there before, from ${from}`, () => {
      const bed = ring ? listened(new RegionBed()) : new RegionBed()
      const since = bed.oracle.draw()
      for (const op of [put('a', '1'), put('a', '2'), del('a'), put('a', '3')]) {
        bed.result(write([op]))
      }
      const { changes } = ask(bed, { since, previous: true })
      const before = changes.map(({ previous }) => previous && textOf(previous.value))
      assert.deepEqual(before, [undefined, '1', '2', undefined])
    })

    it(`takes a commit of more than fits in parts, each key once, from ${from}`, () => {
      const bed = ring ? listened(new RegionBed()) : new RegionBed()
      const listener = new Listener(bed, bed.oracle.draw(), true)
      const value = 'x'.repeat(MAX_FEED_BYTES / 8)
      const keys = Array.from({ length: 30 }, (_, i) => `k${String(i).padStart(2, '0')}`)
      bed.result(write([put('a', 'before')]))
      bed.result(write(keys.map((key) => put(key, value))))
      bed.result(write([put('a', 'after')]))
      let answers = 0
      do {
        listener.ask()
        answers += 1
      } while (listener.rest !== undefined || listener.got.length < 32)
      assert.ok(answers > 3, `${answers} answers`)
      assert.deepEqual(
        listener.got.map(({ key }) => textOf(key)).sort(),
        [...keys, 'a', 'a'].sort(),
      )
      const own = listener.got.filter(({ key }) => textOf(key) === 'a').map(shown)
      assert.deepEqual(own, ['a=before', 'a=after'])
    })
  }

  it('may end a page within one key', () => {
    const bed = new RegionBed()
    const listener = new Listener(bed, bed.oracle.draw())
    const value = (i: number) => `${i} `.padEnd(MAX_FEED_BYTES / 4, 'x')
    for (let i = 0; i < 12; i++) bed.result(write([put('k', value(i))]))
    while (listener.got.length < 12) listener.ask()
    assert.deepEqual(
      listener.got.map((change) => Number.parseInt(textOf(change.value), 10)),
      Array.from({ length: 12 }, (_, i) => i),
    )
  })

  it('keeps others from committing at or below what is resolved', () => {
    const bed = listened(new RegionBed())
    const early = bed.oracle.draw()
    const fresh = bed.oracle.draw()
    const { resolved } = ask(bed, { at: fresh })
    assert.equal(resolved, fresh)
    const ticket = bed.submit(write([put('a', '1')]), early)
    bed.settle()
    const outcome = bed.outcomes.get(ticket)
    assert.ok(outcome?.type === 'result' && outcome.result.op === 'written')
    assert.ok(outcome.result.version > resolved)
  })

  it('is held below a lock, until its transaction is known to commit above', () => {
    const bed = listened(new RegionBed())
    const start = bed.oracle.draw()
    bed.result(prewrite(start, 'c', [mutation('c', '3')]))
    bed.result(write([put('a', '1')]))
    const at = bed.oracle.draw()
    const blocked = ask(bed, { at })
    assert.equal(blocked.resolved, start)
    assert.deepEqual(blocked.changes, [])
    assert.deepEqual(
      blocked.locks.map((lock) => lock.startTs),
      [start],
    )
    const passed = ask(bed, { at, bypassTxns: [start] })
    assert.equal(passed.resolved, at)
    assert.deepEqual(passed.changes.map(shown), ['a=1'])
    const elsewhere = ask(bed, { at, to: bytesOf('b') })
    assert.equal(elsewhere.resolved, at)
  })

  it('waits for what the log has at or below what it is told', () => {
    const bed = listened(new RegionBed())
    const since = bed.oracle.draw()
    bed.submit(write([put('a', '1')]))
    while (bed.proposals.length === 0) bed.step(0)
    const { changes } = ask(bed, { since, at: bed.oracle.draw() })
    assert.deepEqual(changes.map(shown), ['a=1'])
  })

  it('goes on from disk when the ring has lost what it wants', () => {
    const bed = listened(new RegionBed())
    const listener = new Listener(bed, bed.oracle.draw())
    const rounds = MAX_BUFFERED_CHANGES / 512 + 1
    for (let round = 0; round < rounds; round++) {
      bed.result(write(Array.from({ length: 512 }, (_, i) => put(`k${i}`, `${round}`))))
    }
    assert.ok((bed.ring?.floor ?? NEVER) > listener.since)
    bed.ring?.audit()
    const all = 512 * rounds
    for (let i = 0; i < 10 && listener.got.length < all; i++) listener.ask()
    assert.equal(
      new Set(listener.got.map((each) => `${textOf(each.key)} ${each.version}`)).size,
      all,
    )
  })

  it('is told of everything at least once, each key in its order, whatever else goes on', () => {
    const keys = ['a', 'b', 'c', 'd']
    const step = fc.record({
      what: fc.constantFrom(
        'write',
        'write',
        'delete',
        'begin',
        'end',
        'undo',
        'apply',
        'ask',
        'ask',
        'ring',
        'depose',
      ),
      key: fc.constantFrom(...keys),
      other: fc.constantFrom(...keys),
      choice: fc.nat(5),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), fc.boolean(), (steps, previous) => {
        const bed = new RegionBed()
        const listener = new Listener(bed, bed.oracle.draw(), previous)
        const open: { readonly start: Timestamp; readonly keys: readonly string[] }[] = []
        let made = 0
        for (const { what, key, other, choice } of steps) {
          made += 1
          if (what === 'write') bed.submit(write([put(key, `${made}`)]))
          else if (what === 'delete') bed.submit(write([del(key)]))
          else if (what === 'begin') {
            const start = bed.oracle.draw()
            const both = [...new Set([key, other])]
            const mutations = both.map((each) => mutation(each, `${made}`))
            if (bed.run(prewrite(start, key, mutations)).type !== 'result') continue
            open.push({ start, keys: both })
          } else if (what === 'end' || what === 'undo') {
            const [txn] = open.splice(choice, 1)
            if (txn === undefined) continue
            const at = bed.oracle.draw()
            bed.submit(
              what === 'end' ? commit(txn.start, at, txn.keys) : rollback(txn.start, txn.keys),
            )
          } else if (what === 'apply') bed.step(choice)
          else if (what === 'ask') listener.ask(choice > 2 ? bed.oracle.draw() : undefined)
          else if (what === 'ring') listened(bed)
          else {
            bed.depose(choice)
            bed.ring = undefined
          }
        }
        bed.settle()
        for (const { start, keys: locked } of open) bed.run(rollback(start, locked))
        do listener.ask(bed.oracle.draw())
        while (listener.rest !== undefined)
        const truth = bed.disk
          .versions()
          .filter(({ kind }) => kind === 'put' || kind === 'delete')
          .map((row) => `${textOf(row.key)} ${row.commitTs} ${textOf(row.value)}`)
        const told = listener.got.map(
          (row) => `${textOf(row.key)} ${row.version} ${textOf(row.value)}`,
        )
        assert.deepEqual(told.toSorted(), truth.toSorted())
        for (const key of keys) {
          const own = listener.got.filter((row) => textOf(row.key) === key)
          for (const [i, { version, previous: before }] of own.entries()) {
            const last = own[i - 1]
            assert.ok(last === undefined || last.version < version)
            if (previous) {
              assert.equal(before?.version, last?.action === 'put' ? last.version : undefined)
            }
          }
        }
      }),
      { numRuns: 300 },
    )
  })
})
