import { defineDurableActor, handler, z } from 'plasma-cluster/actors'

export const account = defineDurableActor({
  kind: 'account',
  state: z.object({ balance: z.int().default(0) }),
  handlers: { deposit: handler(z.int(), (state, amount) => (state.balance += amount)) },
})
