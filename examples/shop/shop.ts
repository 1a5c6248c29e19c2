/** A shop. An order reserves its stock and is charged. If that fails, it is refunded and returns the stock. */

import {
  ApplicationError,
  defineDurableActor,
  handler,
  internalHandler,
  query,
  resultHandler,
  z,
} from 'plasma-cluster/actors'
import { charge, refund } from './payments.ts'

export const stock = defineDurableActor({
  kind: 'stock',
  state: z.object({ left: z.int().default(0) }),
  handlers: {
    add: handler(z.int().positive(), (state, count) => (state.left += count)),
    reserve: internalHandler(z.int(), (state, count) => {
      if (count > state.left) throw new ApplicationError('out-of-stock', `${state.left} are left`)
      state.left -= count
    }),
  },
})

const item = z.object({
  sku: z.string().min(1),
  count: z.int().positive(),
  cents: z.int().positive(),
})
const status = z.enum(['new', 'reserving', 'charging', 'paid', 'refunding', 'refunded', 'rejected'])

export const order = defineDurableActor({
  kind: 'order',
  state: z.object({
    status: status.default('new'),
    item: item.optional(),
    parcels: z.int().default(0),
  }),
  events: { ended: status },
  handlers: {
    place: handler(item, (state, item, context) => {
      if (state.status !== 'new') throw new ApplicationError('placed', 'the order exists')
      Object.assign(state, { status: 'reserving', item })
      context.request(stock, item.sku, { onResult: 'reserved', data: item }).reserve(item.count)
    }),
    reserved: resultHandler(stock.handlers.reserve, item, (state, { ok, data }, context) => {
      state.status = ok ? 'charging' : 'rejected'
      const payment = { order: context.self.key, cents: data.cents }
      if (ok) context.run(charge, payment, { onResult: 'charged', data })
      else context.emit('ended', state.status)
    }),
    charged: resultHandler(charge, item, (state, result, context) => {
      if (!result.ok) context.send(stock, result.data.sku).add(result.data.count)
      // After a timeout, the card may have been charged.
      if (!result.ok && result.error.isUndetermined) {
        state.status = 'refunding'
        context.run(refund, { order: context.self.key }, { onResult: 'refunded' })
        return
      }
      state.status = result.ok ? 'paid' : 'rejected'
      context.emit('ended', state.status)
    }),
    refunded: resultHandler(refund, (state, result, context) => {
      // This becomes a dead letter, for an operator.
      if (!result.ok) throw new ApplicationError('not-refunded', result.error.message)
      state.status = 'refunded'
      context.emit('ended', state.status)
    }),
    /** The carrier's webhook. It passes the ID of each notice as the idempotency key, so a repeat does not count. */
    shipped: handler(z.object({}), (state) => {
      if (state.status !== 'paid') throw new ApplicationError('not-paid', `it is ${state.status}`)
      return ++state.parcels
    }),
    get: query(z.void(), (state, _, { lastEvent }) => ({ ...state, lastEvent })),
  },
})
