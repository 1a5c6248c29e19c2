/** An actor file whose handlers misbehave in ways that only real threads can show. */

import { getHeapStatistics } from 'node:v8'
import {
  defineActor,
  defineDurableActor,
  field,
  handler,
  request,
  z,
} from '../../src/actors/index.ts'

export const durable = defineDurableActor({
  kind: 'durable',
  state: z.object({ count: z.number().default(0) }),
  handlers: {
    add: handler(z.number(), (state, by) => {
      state.count += by
      while (by < 0);
      return state.count
    }),
  },
})

const empty = request({}, { reply: field.nothing })

const leaked: number[][] = []

export const local = defineActor({
  kind: 'local',
  protocol: { loop: empty, exit: empty, leak: empty, pause: empty, stray: empty },
  create: () => ({
    handlers: {
      loop() {
        for (;;);
      },
      // The code with which a system thread reports a fatal error.
      exit: () => process.exit(70),
      leak(_, caller) {
        const heap = getHeapStatistics()
        if (heap.used_heap_size < 0.77 * heap.heap_size_limit) leaked.push(Array(500_000).fill(1))
        caller.reply()
      },
      pause(_, caller) {
        process.kill(process.pid, 'SIGSTOP')
        // Gives the watchdog time for a check after the pause.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
        caller.reply()
      },
      stray(_, caller) {
        void Promise.reject(new Error('from a promise'))
        setTimeout(() => {
          throw new Error('from a timer')
        })
        caller.reply()
      },
    },
  }),
})
