/**
 * Keeps a thread alive when a promise or a timer that users' code has left behind throws. Any other
 * uncaught exception is a bug in Plasma, and still ends the thread.
 */

import { AsyncLocalStorage } from 'node:async_hooks'
import type { Log, Meter } from '../../base/ports.ts'
import type { UserCodeLabel } from '../../core/durable/types.ts'

type Origin = UserCodeLabel | { readonly file: string }

const origins = new AsyncLocalStorage<Origin>()

/** Attributes the asynchronous work that `code` starts to `origin`. */
export const runAs = <T>(origin: Origin, code: () => T): T => origins.run(origin, code)

/** Call once per thread. */
export function logStrayErrors(log: Log, meter: Meter): void {
  process.on('uncaughtException', function onUncaught(error: unknown) {
    const origin = origins.getStore()
    if (origin === undefined) {
      // Without the listener, Node reports the error and ends the thread as usual.
      process.off('uncaughtException', onUncaught)
      process.nextTick(() => {
        throw error
      })
      return
    }
    const fields =
      'file' in origin ? origin : { kind: origin.kind, key: origin.key, handler: origin.handler }
    const stack = error instanceof Error ? error.stack : String(error)
    log.error({ ...fields, stack }, 'actor code threw outside a handler')
    meter.count('plasma_actor_stray_errors_total')
  })
}
