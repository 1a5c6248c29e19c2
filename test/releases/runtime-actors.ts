/**
 * A program of runtime actors that works with every supported release. Each node counts its own
 * visits in a table, and all nodes share a stock.
 */

import { defineActor, defineReplicatedActor, request, z } from 'plasma-cluster/runtime'

export const visits = defineActor({
  kind: 'visits',
  protocol: { visit: request({}, z.int()) },
  create(context) {
    const counts = context.table('counts', z.int())
    return {
      handlers: {
        visit(_, caller) {
          const count = (counts.get('all') ?? 0) + 1
          counts.set('all', count)
          caller.reply(count)
        },
      },
    }
  },
})

export const stock = defineReplicatedActor({
  kind: 'stock',
  protocol: {
    put: request({ item: z.string(), count: z.int() }),
    all: request({}, z.map(z.string(), z.int())),
  },
  initialState: () => ({ counts: new Map<string, number>() }),
  commands: { put: (state, { item, count }) => void state.counts.set(item, count) },
  queries: { all: (state) => new Map(state.counts) },
})
