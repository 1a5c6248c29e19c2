/** A chat room. A page joins with a query, and subscribes to the messages that follow. */

import { collection, defineDurableActor, handler, query, z } from 'plasma-cluster/actors'

const post = z.object({ name: z.string().min(1).max(40), text: z.string().min(1).max(1000) })
const message = post.extend({ atMs: z.number() })

export const room = defineDurableActor({
  kind: 'room',
  state: z.object({}),
  collections: { history: collection(message, { key: z.int() }) },
  events: { said: message },
  handlers: {
    say: handler(post, (_, { name, text }, { caller, nowMs, collections: { history }, emit }) => {
      const said = { name: caller.principal ?? name, text, atMs: nowMs }
      history.put(history.count(), said)
      emit('said', said)
    }),
    join: query(z.void(), (_state, _, { collections, lastEvent }) => {
      const latest = collections.history.range({ limit: 15, reverse: true })
      return { messages: latest.map(({ value }) => value).reverse(), lastEvent }
    }),
  },
})
