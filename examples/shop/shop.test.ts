/** Simulates the shop under faults, with a fake of its payment API. */

// @covers workflows sim/user

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ApplicationError } from 'plasma-cluster/actors'
import { retrying, simulate } from 'plasma-cluster/sim'
import { order, stock } from './shop.ts'

const SKUS = ['apple', 'pear']
const IN_STOCK = 15

const createWorld = () => ({
  /** The API's answer to each idempotency key. */
  answers: new Map<string, 'charged' | 'declined'>(),
  /** The order of each charge that was not refunded. */
  charges: [] as string[],
  refunded: new Set<string>(),
})

test('every order ends, and has its items and its charge exactly if it completes', async () => {
  await simulate({
    actors: [order, stock],
    seeds: 300,
    async setup({ cluster }) {
      for (const sku of SKUS) await cluster.actor(stock, sku).add(IN_STOCK)
      return createWorld()
    },
    effects: {
      charge({ order }, { shared, idempotencyKey, random }) {
        if (!shared.answers.has(idempotencyKey)) {
          const isDeclined = random() < 0.2 || shared.refunded.has(order)
          shared.answers.set(idempotencyKey, isDeclined ? 'declined' : 'charged')
          if (!isDeclined) shared.charges.push(order)
        }
        if (shared.answers.get(idempotencyKey) === 'declined') {
          throw new ApplicationError('declined', 'the card was declined')
        }
      },
      refund({ order }, { shared }) {
        shared.refunded.add(order)
        shared.charges = shared.charges.filter((key) => key !== order)
      },
    },
    async workload({ cluster, client, random, running }) {
      for (let i = 0; running(); i++) {
        const run = cluster.workflow(order, `${client}-${i}`)
        const items = SKUS.slice(random.below(2)).map((sku) => ({
          sku,
          count: random.between(1, 3),
        }))
        const cents = random.pick([500, 200_000])
        await retrying(() => run.start({ items, cents }))
        if (cents > 500 && random() < 0.7) await retrying(() => run.approve(random() < 0.8))
        if (random() < 0.2) await retrying(() => run.cancel())
      }
    },
    sometimes: {
      cancelledWhileCharging: ({ states }) =>
        [...states(order).values()].some(
          ({ status, error }) => status === 'cancelled' && error?.step === 'charge',
        ),
      soldOut: ({ states }) => states(stock).get('pear')?.left === 0,
    },
    invariants: {
      chargedOnce: ({ shared: { charges } }) => new Set(charges).size === charges.length,
    },
    check({ states, shared }) {
      for (const [key, { status, endedMs }] of states(order)) {
        assert.ok(endedMs, `order ${key} is ${status}`)
        assert.equal(
          shared.charges.includes(key),
          status === 'completed',
          `order ${key} is ${status}`,
        )
      }
      const sold = [...states(order).values()].flatMap(({ value }) => value?.items ?? [])
      for (const sku of SKUS) {
        const count = sold.reduce((sum, item) => sum + (item.sku === sku ? item.count : 0), 0)
        assert.equal(states(stock).get(sku)?.left, IN_STOCK - count)
      }
    },
  })
})
