/** The code that the row `lifetime` deploys. A deployment's check covers only deployed kinds. */

import { defineDurableActor, handler, query, z } from 'plasma-cluster/actors'
import { defineLimiter, defineWorkflow } from 'plasma-cluster/workflows'

export const tally = defineDurableActor({
  kind: 'tally',
  state: z.object({ count: z.int().default(0) }),
  handlers: {
    add: handler(z.void(), (state) => ++state.count),
    count: query(z.void(), (state) => state.count),
  },
})

export const gate = defineLimiter({ kind: 'gate', concurrency: 1000 })

export const order = defineWorkflow({
  kind: 'order',
  input: z.enum(['ends', 'stays']),
  keepMs: 1000,
  *run(input, flow) {
    if (input === 'stays') return yield* flow.sleep(86_400_000)
    yield* flow.request('reserve', tally, 'stock').add()
    yield* flow.limit('turn', gate, 'payments', flow.request('debit', tally, 'account').add())
    yield* flow.send('book', tally, 'ledger').add()
  },
})
