/** A broadcast by gossip: every node eventually knows every value that was added on any node. */

import { defineActor, message, request, z } from 'plasma-cluster/runtime'

const GOSSIP_INTERVAL_MS = 100

export const gossip = defineActor({
  kind: 'gossip',
  protocol: {
    add: request({ value: z.int() }),
    read: request({}, z.array(z.int())),
    sync: message({ values: z.array(z.int()) }),
  },
  create(context) {
    const saved = context.table('saved', z.set(z.int()))
    const known = saved.get('values') ?? new Set<number>()

    function learn(values: number[]): void {
      if (values.every((value) => known.has(value))) return
      for (const value of values) known.add(value)
      saved.set('values', known)
    }

    // Any message can be lost, so each node keeps telling a random peer all that it knows.
    const timer = context.createTimer(() => {
      context.send(gossip.at(context.randomPeer()), { kind: 'sync', values: [...known] })
      timer.start(GOSSIP_INTERVAL_MS)
    })
    timer.start(GOSSIP_INTERVAL_MS)

    return {
      handlers: {
        add({ value }, caller) {
          learn([value])
          for (const peer of context.peers)
            context.send(gossip.at(peer), { kind: 'sync', values: [value] })
          caller.reply()
        },
        read: (_, caller) => caller.reply([...known]),
        sync: ({ values }) => learn(values),
      },
      inspect: () => ({ values: [...known] }),
    }
  },
})
