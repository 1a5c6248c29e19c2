/** Simulates the shop under faults, with a fake of its payment API. */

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
  /** The orders whose webhook was acknowledged. */
  shipped: new Set<string>(),
})

test('every order ends, and is charged exactly if it is paid', async () => {
  await simulate({
    actors: [order, stock],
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
    async workload({ cluster, client, random, running, shared }) {
      for (let i = 0; running(); i++) {
        const item = { sku: random.pick(SKUS), count: random.between(1, 3), cents: 100 }
        await retrying(() => cluster.actor(order, `${client}-${i}`).place(item))
        // The carrier reports the only parcel of an earlier order, and repeats its notices.
        const earlier = `${random.below(3)}-${random.below(i + 1)}`
        const { status } = await retrying(() => cluster.actor(order, earlier).get())
        if (status !== 'paid') continue
        await retrying(() =>
          cluster.actor(order, earlier, { idempotencyKey: 'notice-1' }).shipped({}),
        )
        shared.shipped.add(earlier)
      }
    },
    sometimes: {
      refunded: ({ states }) =>
        [...states(order).values()].some(({ status }) => status === 'refunded'),
      soldOut: ({ states }) => states(stock).get('pear')?.left === 0,
    },
    invariants: {
      chargedOnce: ({ shared: { charges } }) => new Set(charges).size === charges.length,
      shippedOnce: ({ states }) => [...states(order).values()].every(({ parcels }) => parcels <= 1),
    },
    check({ states, shared }) {
      const orders = states(order)
      for (const [key, { status }] of orders) {
        assert.match(status, /^(paid|refunded|rejected)$/, `order ${key} is ${status}`)
      }
      const paid = [...orders].filter(([, { status }]) => status === 'paid')
      assert.deepEqual(shared.charges.toSorted(), paid.map(([key]) => key).sort())
      for (const sku of SKUS) {
        const sold = paid.reduce(
          (sum, [, { item }]) => sum + (item?.sku === sku ? item.count : 0),
          0,
        )
        assert.equal(states(stock).get(sku)?.left, IN_STOCK - sold)
      }
      for (const key of shared.shipped) assert.equal(orders.get(key)?.parcels, 1)
    },
  })
})
