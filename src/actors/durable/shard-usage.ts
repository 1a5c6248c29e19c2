/** The caches of a shard's hosts, which share one memory limit and one set of gauges. */

import type { RowCache } from '../../core/durable/cache.ts'
import type { Context } from '../../runtime/index.ts'

export class ShardUsage {
  readonly #shard: number
  readonly #kinds: readonly string[]
  /** By region, so that a host that restarts replaces its entry. */
  readonly #caches = new Map<string, RowCache>()

  constructor(shard: number, kinds: readonly string[]) {
    this.#shard = shard
    this.#kinds = kinds
  }

  get hosts(): number {
    return Math.max(1, this.#caches.size)
  }

  add(context: Context, cache: RowCache): void {
    this.#caches.set(context.self.key, cache)
  }

  remove(context: Context): void {
    if (this.#caches.delete(context.self.key)) this.report(context)
  }

  report({ meter }: Context): void {
    for (const kind of this.#kinds) {
      let count = 0
      for (const { active } of this.#caches.values()) count += active.get(kind) ?? 0
      meter.gauge(`plasma_actor_active{kind="${kind}",shard="${this.#shard}"}`, count)
    }
  }
}
