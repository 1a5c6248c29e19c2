/** Maps an address to a shard. The mapping is the same on every node; nothing on disk depends on it. */

import { must } from '../base/assert.ts'
import type { ActorDefinition, OnDemand, Placement } from './actor.ts'
import type { ActorKind, Address } from './protocol.ts'

/** The address kind of a shard's external caller. */
export const EXTERNAL = 'external'

/** FNV-1a over UTF-16 code units. It must not change: peers use it to find each other's shards. */
export function hashKey(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return hash >>> 0
}

/** Returns the shard of an actor with `key` placement: 1..workers, or 0 if there are no workers. */
export function shardOfKey(key: string, workers: number): number {
  if (workers === 0) return 0
  const number = Number(key)
  return (
    1 + (Number.isSafeInteger(number) ? fibonacciHash(number, workers) : hashKey(key) % workers)
  )
}

/** Spreads numbers evenly even if they are few and allocated with a stride, as region IDs are. */
function fibonacciHash(number: number, buckets: number): number {
  const fraction = (Math.imul(number, 0x9e3779b1) >>> 0) / 2 ** 32
  return Math.floor(fraction * buckets)
}

/** The actor kinds and port kinds of a node. */
export class Registry {
  readonly actors: readonly ActorDefinition[]
  readonly #byKind: ReadonlyMap<string, ActorDefinition>
  readonly #externalKinds: ReadonlySet<string>

  constructor(actors: readonly ActorDefinition[], ports: readonly ActorKind[]) {
    this.actors = actors
    this.#byKind = new Map(actors.map((actor) => [actor.kind, actor]))
    this.#externalKinds = new Set([EXTERNAL, ...ports.map((port) => port.kind)])
  }

  definition(kind: string): ActorDefinition {
    return must(this.#byKind.get(kind), `actor kind ${kind} is not registered`)
  }

  /** Undefined unless the kind exists and is started on demand. */
  onDemand(kind: string): OnDemand | undefined {
    return this.#byKind.get(kind)?.onDemand
  }

  isExternal(address: Address): boolean {
    return this.#externalKinds.has(address.kind)
  }

  /** Returns the shard of an address on a node with `workers` workers; undefined for an unknown kind. */
  shardOf(address: Address, workers: number): number | undefined {
    const definition = this.#byKind.get(address.kind)
    if (definition !== undefined) return shardFor(definition.placement, address.key, workers)
    return this.isExternal(address) ? shardInKey(address.key) : undefined
  }

  /** Lists the actors that start with a shard, in start order. */
  initialActors(shard: number, workers: number): { kind: string; key: string }[] {
    return this.actors.flatMap(({ kind, placement, keys }) =>
      (placement === 'each-shard' ? [String(shard)] : keys)
        .filter((key) => shardFor(placement, key, workers) === shard)
        .map((key) => ({ kind, key })),
    )
  }
}

function shardFor(placement: Placement, key: string, workers: number): number {
  if (placement === 'main') return 0
  return placement === 'key' ? shardOfKey(key, workers) : shardInKey(key)
}

/** Keys of per-shard actors and of external addresses begin with their shard number. */
function shardInKey(key: string): number {
  const number = Number.parseInt(key, 10)
  return Number.isNaN(number) ? 0 : number
}
