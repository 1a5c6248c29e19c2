/** Simulates the shop under faults, with a fake of a flaky payment API. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ApplicationError } from 'plasma/actors'
import { ActorError, type FakeContext, simulate } from 'plasma/sim'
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

/** The first four attempts may be slow, fail, or do their work without an answer. */
async function flaky({ attempt, random, sleep }: FakeContext<unknown>, work: () => void) {
  if (attempt > 4) return work()
  await sleep(random() < 0.1 ? 7000 : random.below(200))
  if (random() < 0.3) throw new Error('the payment API answered 503')
  work()
  if (random() < 0.4) throw new Error('the connection was reset')
}

/** Returns undefined if a fault has made the call fail. */
const unlessFault = <T>(call: Promise<T>) =>
  call.catch((error) => {
    const codes = ['unavailable', 'overloaded', 'undetermined']
    if (!(error instanceof ActorError && codes.includes(error.code))) throw error
  })

test('every order ends, and is charged exactly if it is paid', async () => {
  await simulate({
    actors: [order, stock],
    seeds: 3,
    operations: 24,
    async setup({ cluster }) {
      for (const sku of SKUS) await cluster.actor(stock, sku).add(IN_STOCK)
      return createWorld()
    },
    effects: {
      charge: (input, context) =>
        flaky(context, () => {
          const { shared, idempotencyKey, random } = context
          if (!shared.answers.has(idempotencyKey)) {
            const isDeclined = random() < 0.2 || shared.refunded.has(input.order)
            shared.answers.set(idempotencyKey, isDeclined ? 'declined' : 'charged')
            if (!isDeclined) shared.charges.push(input.order)
          }
          if (shared.answers.get(idempotencyKey) === 'declined') {
            throw new ApplicationError('declined', 'the card was declined')
          }
        }),
      refund: (input, context) =>
        flaky(context, () => {
          const { shared } = context
          shared.refunded.add(input.order)
          shared.charges = shared.charges.filter((key) => key !== input.order)
        }),
    },
    async workload({ cluster, client, random, running, shared }) {
      for (let i = 0; running(); i++) {
        const key = `${client}-${i}`
        const item = { sku: random.pick(SKUS), count: random.between(1, 3), cents: 100 }
        await unlessFault(cluster.actor(order, key).place(item))
        // The carrier reports the only parcel of an earlier order, and repeats its notices.
        const earlier = `${random.below(3)}-${random.below(i + 1)}`
        if ((await unlessFault(cluster.actor(order, earlier).get()))?.status !== 'paid') continue
        const webhook = cluster.actor(order, earlier, { idempotencyKey: 'notice-1' })
        if (await unlessFault(webhook.shipped({}))) shared.shipped.add(earlier)
      }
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
