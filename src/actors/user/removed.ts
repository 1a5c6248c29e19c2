/** Stand-ins for the exports of node-local actors. Without them, an old file would fail with no advice. */

import { NODE_LOCAL_REMOVED } from '../../core/durable/keys.ts'

/** Throws when it is called or read, so that the stack has the user's line. */
function removed(name: string): never {
  const fail = (): never => {
    throw new TypeError(`${name} is no longer available: ${NODE_LOCAL_REMOVED}`)
  }
  return new Proxy(fail, { get: fail }) as never
}

/** @deprecated Node-local actors were removed in 0.3. Use `defineDurableActor`. */
export const defineActor: never = removed('defineActor')
/** @deprecated Node-local actors were removed in 0.3. Use `declareDurableActor`. */
export const declareActor: never = removed('declareActor')
/** @deprecated Node-local actors were removed in 0.3. Use `z`. */
export const field: never = removed('field')
/** @deprecated Node-local actors were removed in 0.3. Use `handler`. */
export const message: never = removed('message')
/** @deprecated Node-local actors were removed in 0.3. Use `handler`. */
export const request: never = removed('request')
