/** A helper for workloads that must know the outcome of each call. */

import { ActorError } from '../../src/client/actors/error.ts'
import { isTransient } from '../../src/core/durable/operations.ts'
import { isFault } from './tasks.ts'

/**
 * Makes a call until it has a definite result, which it returns or throws. The call is applied once: an
 * `undetermined` one is repeated with `error.retry()`. So `call` must return
 * that one call, and do nothing after it.
 */
export async function retrying<T>(call: () => Promise<T>): Promise<T> {
  if (call.constructor.name !== 'Function') {
    throw new TypeError(
      'retrying() takes a plain function that returns one call, such as () => cart.add(item)',
    )
  }
  // `retry` rejects with its own error if the call cannot be repeated.
  let failed: ActorError | undefined
  for (let attempt = call; ; ) {
    try {
      return await attempt()
    } catch (error) {
      if (!isFault(error)) throw error
      if (error.code !== 'undetermined') continue
      // Another attempt would fail in the same way.
      if (error.cause instanceof ActorError && !isTransient(error.cause)) throw error.cause
      if (failed === error) throw error
      failed = error
      attempt = () => error.retry() as Promise<T>
    }
  }
}
