/** An actor file whose handlers misbehave in ways that only real threads can show. */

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

export const local = defineActor({
  kind: 'local',
  protocol: { exit: empty, pause: empty, stray: empty },
  create: () => ({
    handlers: {
      exit: () => process.exit(3),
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
