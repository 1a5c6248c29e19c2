/** Adds a kind with connections, an index and a history. */

import { collection, defineDurableActor, handler, query, z } from 'plasma-cluster/actors'

export * from './actors.ts'

export const note = defineDurableActor({
  kind: 'note',
  state: z.object({ title: z.string().optional(), present: z.int().default(0) }),
  collections: { texts: collection(z.string()) },
  // Recorded data is opened years later.
  history: { keepMs: 3650 * 86_400_000 },
  indexes: { title: ({ title }) => title },
  onConnect: (state) => void state.present++,
  onDisconnect: (state) => void state.present--,
  handlers: {
    write: handler(z.string(), (state, text, { self, collections }) => {
      state.title = `title of ${self.key}`
      collections.texts.put('text', text)
      return text
    }),
    read: query(z.void(), (_, __, { collections }) => collections.texts.get('text')),
  },
})
