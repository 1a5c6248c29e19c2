import type { WatchEvent } from './types.ts'

const MAX_REVISIONS = 256
const MAX_BYTES = 1 << 20
/** Approximate memory of an event without its key and value. */
const EVENT_BYTES = 200

interface TailRevision {
  readonly revision: number
  readonly events: readonly WatchEvent[]
  readonly bytes: number
}

/** Caches the latest revisions, so that a watcher that is slightly behind needs no history read. */
export class Tail {
  #revisions: TailRevision[] = []
  #bytes = 0

  /** The oldest cached revision. */
  get first(): number | undefined {
    return this.#revisions[0]?.revision
  }

  clear(): void {
    this.#revisions = []
    this.#bytes = 0
  }

  /** Revisions must be consecutive. */
  push(revision: number, events: readonly WatchEvent[]): void {
    let bytes = 0
    for (const { kv } of events) bytes += EVENT_BYTES + kv.key.length + kv.value.length
    this.#revisions.push({ revision, events, bytes })
    this.#bytes += bytes
    while (this.#revisions.length > MAX_REVISIONS || this.#bytes > MAX_BYTES) {
      this.#bytes -= (this.#revisions.shift() as TailRevision).bytes
    }
  }

  /** Yields the events from revision `from` on. `from` must be at least `first`. */
  *since(from: number): Iterable<WatchEvent> {
    const first = this.first
    if (first === undefined) return
    for (let i = from - first; i < this.#revisions.length; i++) {
      const revision = this.#revisions[i]
      if (revision !== undefined) yield* revision.events
    }
  }
}
