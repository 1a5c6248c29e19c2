/** The actors that the nodes of the benchmark load. They use only `plasma-cluster/actors`. */

import { z } from 'zod'
import { collection, defineDurableActor, handler, query } from '../src/actors/index.ts'

/** A fixed amount of work, because a handler that waited for the clock would need no core. */
const COMPUTE_STEPS = 5_000_000

/** Returns a positive number. */
function xorshift(steps: number): number {
  let bits = 1
  for (let step = 0; step < steps; step++) {
    bits ^= bits << 13
    bits ^= bits >>> 17
    bits ^= bits << 5
  }
  return bits >>> 0
}

export const counter = defineDurableActor({
  kind: 'counter',
  state: z.object({ count: z.number().default(0) }),
  events: { counted: z.number() },
  handlers: {
    announce: handler(z.void(), (state, _, { emit }) => emit('counted', state.count)),
    add: handler(z.number(), (state, amount) => (state.count += amount)),
    get: query(z.void(), (state) => state.count),
    // Uses the result, so that the compiler cannot drop the loop.
    compute: handler(
      z.number(),
      (state, amount) => (state.count += amount * Math.sign(xorshift(COMPUTE_STEPS))),
    ),
  },
})

export const board = defineDurableActor({
  kind: 'board',
  state: z.object({}),
  collections: {
    scores: collection(z.number()),
    ranking: collection(z.null(), { key: z.tuple([z.number(), z.string()]) }),
  },
  handlers: {
    submit: handler(z.array(z.tuple([z.string(), z.number()])), (_, entries, { collections }) => {
      const { scores, ranking } = collections
      for (const [player, score] of entries) {
        const old = scores.get(player)
        if (old !== undefined) ranking.delete([old, player])
        scores.put(player, score)
        ranking.put([score, player], null)
      }
      return ranking.count()
    }),
    top: query(z.void(), (_state, _input, { collections }) =>
      collections.ranking.range({ reverse: true, limit: 10 }).map(({ key }) => key),
    ),
  },
})
