/** Detects which actors may have changed, so that checkers can skip the others. */

import type { ActorKind } from '../../../src/runtime/index.ts'
import type { Shard } from '../../../src/runtime/shard.ts'

export class Stirred {
  readonly #inputCounts = new WeakMap<Shard, Map<string, number>>()

  /** Whether the actor has handled an input since the last call. */
  take(shard: Shard, kind: ActorKind, key: string): boolean {
    const counts = this.#inputCounts.get(shard) ?? new Map<string, number>()
    if (counts.size === 0) this.#inputCounts.set(shard, counts)
    const count = shard.inputCount(kind, key)
    if (count === (counts.get(key) ?? 0)) return false
    counts.set(key, count)
    return true
  }
}
