/** A helper for workloads that must know the outcome of each call. */

import { ActorError } from '../../src/client/actors/error.ts'
import { FAULT_ERRORS, isActorError } from './tasks.ts'

/** How to repeat a browser's call with its idempotency key, by the error that it has ended with. */
export const RETRIES = new WeakMap<Error, () => Promise<unknown>>()

function retryOf(error: Error): (() => Promise<unknown>) | undefined {
  const hasCallId = error instanceof ActorError && error.callId !== undefined
  return hasCallId ? () => error.retry() : RETRIES.get(error)
}

/**
 * Makes a call until it has a definite result, which it returns or throws. The call is applied once: an
 * `undetermined` one is repeated with `error.retry()`, or a browser's with its idempotency key. So `call` must return
 * that one call, and do nothing after it.
 */
export async function retrying<T>(call: () => Promise<T>): Promise<T> {
  if (call.constructor.name !== 'Function') {
    throw new TypeError(
      'retrying() takes a plain function that returns one call, such as () => cart.add(item)',
    )
  }
  for (let attempt = call; ; ) {
    try {
      return await attempt()
    } catch (error) {
      if (!(isActorError(error) && FAULT_ERRORS.includes(error.code))) throw error
      const retry = retryOf(error)
      if (retry !== undefined) attempt = retry as () => Promise<T>
      else if (error.code === 'undetermined') throw error
    }
  }
}
