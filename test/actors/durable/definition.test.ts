import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { type Calls, defineDurableActor, handler } from '../../../src/actors/durable/definition.ts'

const amount = z.number().positive()

const account = defineDurableActor({
  kind: 'account',
  state: z.object({ balance: z.number().default(0) }),
  timers: {
    interest(state, _id, context) {
      state.balance *= 1.01
      context.setTimer('interest', 1000)
    },
  },
  handlers: {
    balance: handler(z.void(), (state) => state.balance),
    deposit: handler(z.object({ amount }), (state, { amount }) => {
      state.balance += amount
    }),
    transfer: handler(z.object({ to: z.string(), amount }), (state, { to, amount }, context) => {
      state.balance -= amount
      context.send(account, to).deposit({ amount })
      // @ts-expect-error: wrong input
      context.send(account, to).deposit({ amount: 'all' })
      context.setTimer('interest', 1000)
      // @ts-expect-error: unknown timer
      context.setTimer('fee', 1000)
      // @ts-expect-error: unknown field
      state.debt = 0
      return state.balance
    }),
  },
})

test('handlers are typed by their schemas and results', () => {
  const use = async (ada: Calls<typeof account>): Promise<number> => {
    // @ts-expect-error: missing input
    await ada.deposit()
    // @ts-expect-error: wrong reply
    const _text: string = await ada.transfer({ to: 'bob', amount: 1 })
    return ada.balance()
  }
  assert.equal(typeof use, 'function')
  assert.equal(account.version, 1)
})
