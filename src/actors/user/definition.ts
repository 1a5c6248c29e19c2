/** The types through which clients see users' actors. */

import type { ActorDefinition, Protocol, RequestKind } from '../../runtime/index.ts'
import type { DurableActor } from '../durable/definition.ts'

/** The result of `defineActor`, with any protocol. */
// biome-ignore lint/suspicious/noExplicitAny: a bound that every protocol satisfies
export type LocalActor = ActorDefinition<any>

/** The result of `defineDurableActor` or of `defineActor`. */
export type UserActor = DurableActor | LocalActor

/** The JSON form of a field: bytes are in base64, and 64-bit IDs are decimal strings. */
export type JsonOf<T> = T extends Uint8Array | bigint
  ? string
  : T extends object
    ? { readonly [K in keyof T]: JsonOf<T[K]> }
    : T

type Fields<Body> = JsonOf<
  { [K in keyof Body as undefined extends Body[K] ? never : K]: Body[K] } & {
    [K in keyof Body as undefined extends Body[K] ? K : never]?: Body[K]
  }
>

/** A node-local actor's messages as calls. A one-way message resolves once it has been sent. */
export type LocalCalls<P extends Protocol> = {
  readonly [K in keyof P]: (
    ...input: object extends Fields<P[K]['types']['body']>
      ? [input?: Fields<P[K]['types']['body']>]
      : [input: Fields<P[K]['types']['body']>]
  ) => Promise<K extends RequestKind<P> ? JsonOf<P[K]['types']['reply']> : undefined>
}
