/** The sharing of a rate, against a model that pays in small steps, and the sharing of memory. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { Debts, MAX_DEBTORS } from '../../src/base/debts.ts'
import { Holdings } from '../../src/base/holdings.ts'

const QUOTA = { share: 100, total: 250, periodMs: 1000 }
const USERS = ['a', 'b', 'c', 'd', 'e']

class Model {
  readonly debts = new Map<string, number>()

  get share(): number {
    return Math.min(QUOTA.share, QUOTA.total / this.debts.size)
  }

  pass(ms: number): void {
    for (let step = 0; step < 10 * ms; step++) {
      const paid = this.share / QUOTA.periodMs / 10
      for (const [user, debt] of this.debts) {
        if (debt > paid) this.debts.set(user, debt - paid)
        else this.debts.delete(user)
      }
    }
  }
}

test('a user is exhausted while its debt exceeds its share, or an equal part of the total', () => {
  const step = fc.record({
    user: fc.constantFrom(...USERS),
    cost: fc.integer({ min: 1, max: 300 }),
    ms: fc.nat(1500),
  })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const [debts, model] = [new Debts(QUOTA), new Model()]
      let nowMs = 0
      for (const { user, cost, ms } of steps) {
        debts.charge(user, cost, nowMs)
        model.debts.set(user, (model.debts.get(user) ?? 0) + cost)
        model.pass(ms)
        nowMs += ms
        // The model's steps make it inexact at the edges.
        const isClear = [...model.debts.values()].every((debt) => debt > 0.5)
        for (const each of USERS) {
          const excess = (model.debts.get(each) ?? 0) - model.share
          if (isClear && Math.abs(excess) > 0.5)
            assert.equal(debts.isExhausted(each, nowMs), excess > 0)
        }
      }
    }),
    { seed: 1 },
  )
})

test('many users that send all they may get the total, and one that sends little is never refused', () => {
  const debts = new Debts(QUOTA)
  let admitted = 0
  for (let nowMs = 0; nowMs < 20_000; nowMs += 10) {
    for (let user = 0; user < 20; user++) {
      if (debts.isExhausted(`${user}`, nowMs)) continue
      debts.charge(`${user}`, 1, nowMs)
      admitted++
    }
    assert.equal(debts.isExhausted('calm', nowMs), false)
    if (nowMs % 100 === 0) debts.charge('calm', 1, nowMs)
  }
  assert.ok(admitted > 19 * QUOTA.total && admitted < 21 * QUOTA.total, `${admitted}`)
})

test('no number of other users makes it forget a debt', () => {
  const debts = new Debts({ ...QUOTA, total: Number.POSITIVE_INFINITY })
  debts.charge('eve', 10 * QUOTA.share, 0)
  for (let user = 1; user < MAX_DEBTORS; user++) debts.charge(`${user}`, 1, 0)
  assert.deepEqual([debts.isExhausted('new', 0), debts.isExhausted('1', 0)], [true, false])
  assert.deepEqual([debts.isExhausted('new', 8990), debts.isExhausted('eve', 8990)], [false, true])
  assert.equal(debts.isExhausted('eve', 9010), false)
})

test('what is charged beforehand stays within the share and the total, and leaves room for a small cost', () => {
  const [debts, holdings] = [new Debts(QUOTA), new Holdings(QUOTA.share, QUOTA.total)]
  const taken = USERS.map((user) => {
    let sum = 0
    for (; holdings.fits(user, 10); sum += 10) {
      assert.ok(debts.fits(user, 10, 0))
      debts.charge(user, 10, 0)
      holdings.add(user, 10)
    }
    assert.equal(debts.fits(user, 10, 0), false)
    return sum
  })
  assert.deepEqual(taken, [70, 50, 40, 20, 20])
  assert.deepEqual([holdings.fits('calm', 10), debts.fits('calm', 10, 0)], [true, true])
  for (const [index, user] of USERS.entries()) holdings.add(user, -(taken[index] as number))
  assert.deepEqual([holdings.fits('a', 100), debts.fits('a', 100, 1000)], [true, true])
})
