/** An actor file whose handlers misbehave in ways that only real threads can show. */

import { existsSync, writeFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { defineDurableActor, handler, z } from '../../src/actors/index.ts'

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

const leaked: number[][] = []

export const faulty = defineDurableActor({
  kind: 'faulty',
  state: z.object({}),
  handlers: {
    // The code with which a system thread reports a fatal error.
    exit: handler(z.void(), (): void => process.exit(70)),
    leak: handler(z.void(), () => {
      const heap = getHeapStatistics()
      if (heap.used_heap_size < 0.77 * heap.heap_size_limit) leaked.push(Array(500_000).fill(1))
    }),
    pause: handler(z.string(), (_, marker) => {
      // The call may be repeated on another node.
      if (existsSync(marker)) return
      writeFileSync(marker, '')
      process.kill(process.pid, 'SIGSTOP')
      // Gives the watchdog time for a check after the pause.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
    }),
    stray: handler(z.void(), () => {
      void Promise.reject(new Error('from a promise'))
      setTimeout(() => {
        throw new Error('from a timer')
      })
    }),
  },
})
