/**
 * Concurrency control on a region's leader: latches order commands on the same key, and max ts and
 * the in-flight set order commits against reads. The counterparts in TiKV are the scheduler's
 * latches and the concurrency manager.
 */

import { assert } from '../../../../base/assert.ts'
import type { KeyText } from '../../../../base/bytes.ts'
import { ChurnMap } from '../../../../base/churn-map.ts'
import { laterTs, nextTs } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import type { VersionCache } from './version-cache.ts'

export interface LatchOwner {
  /** Without duplicates. */
  readonly keyTexts: readonly KeyText[]
  /** The number of latches that the task waits for. Maintained by `Latches`. */
  blocked: number
}

/**
 * Per-key FIFO latches. A task queues for all its keys at once, so tasks cannot deadlock.
 *
 * LATCHES-I1: every key with waiters has a holder, and `blocked` counts the keys that a task waits
 * for.
 */
export class Latches<T extends LatchOwner> {
  readonly #holders = new ChurnMap<KeyText, T>()
  /** Only contended keys have an entry. */
  readonly #waiting = new ChurnMap<KeyText, T[]>()

  /** Returns the length of the longest queue among these keys. */
  longestQueue(keyTexts: readonly KeyText[]): number {
    if (this.#waiting.size === 0) return 0
    return keyTexts.reduce((most, text) => Math.max(most, this.#waiting.get(text)?.length ?? 0), 0)
  }

  /** Returns whether the task got all its latches. If not, a later `release` returns it. */
  acquire(task: T): boolean {
    task.blocked = 0
    for (const text of task.keyTexts) {
      if (!this.#holders.has(text)) {
        this.#holders.set(text, task)
        continue
      }
      task.blocked += 1
      const waiting = this.#waiting.get(text)
      if (waiting === undefined) this.#waiting.set(text, [task])
      else waiting.push(task)
    }
    return task.blocked === 0
  }

  /**
   * Releases a task's latches or cancels its wait. Returns the tasks that now hold all of theirs.
   */
  release(task: T): readonly T[] {
    const ready: T[] = []
    for (const text of task.keyTexts) {
      const waiting = this.#waiting.size === 0 ? undefined : this.#waiting.get(text)
      if (this.#holders.get(text) === task) {
        const next = waiting?.shift()
        if (next === undefined) this.#holders.delete(text)
        else {
          this.#holders.set(text, next)
          if (--next.blocked === 0) ready.push(next)
        }
      } else if (waiting?.includes(task)) waiting.splice(waiting.indexOf(task), 1)
      if (waiting?.length === 0) this.#waiting.delete(text)
    }
    return ready
  }

  /** Checks LATCHES-I1. */
  checkInvariants(): void {
    const blocked = new Map<T, number>()
    for (const holder of this.#holders.values()) blocked.set(holder, 0)
    for (const [text, waiting] of this.#waiting) {
      assert(
        waiting.length > 0 && this.#holders.has(text),
        'LATCHES-I1: a queue must have waiters and a holder',
      )
      for (const task of waiting) blocked.set(task, (blocked.get(task) ?? 0) + 1)
    }
    for (const [task, count] of blocked) {
      assert(task.blocked === count, 'LATCHES-I1: blocked must equal the number of awaited keys')
    }
  }
}

/**
 * The commit timestamps of entries that are proposed but not applied. A read at or above one of
 * them must wait for that entry.
 *
 * IN-FLIGHT-I1: `#minima` is an ascending subsequence of `#commits` that starts with the lowest
 * timestamp.
 */
export class InFlightCommits {
  /** By task id, in log order. */
  readonly #commits = new ChurnMap<number, Timestamp>()
  /** A monotonic queue: the entries that no later entry undercuts. */
  #minima: (readonly [taskId: number, commitTs: Timestamp])[] = []

  add(taskId: number, commitTs: Timestamp): void {
    this.#commits.set(taskId, commitTs)
    this.#push(taskId, commitTs)
  }

  /** Call when the entry is applied or dropped. */
  remove(taskId: number): void {
    const [first] = this.#commits.keys()
    if (!this.#commits.delete(taskId)) return
    if (first === taskId) {
      if (this.#minima[0]?.[0] === taskId) this.#minima.shift()
      return
    }
    this.#minima = []
    for (const [other, commitTs] of this.#commits) this.#push(other, commitTs)
  }

  lowest(): Timestamp | undefined {
    return this.#minima[0]?.[1]
  }

  #push(taskId: number, commitTs: Timestamp): void {
    while ((this.#minima.at(-1)?.[1] ?? commitTs) > commitTs) this.#minima.pop()
    this.#minima.push([taskId, commitTs])
  }
}

/**
 * Chooses commit timestamps for one-phase writes. A commit timestamp is above max ts and above
 * every version of the written keys. It is at most one above a timestamp that the oracle has
 * issued, so reads at all later timestamps see the write.
 */
export class CommitClock {
  readonly #cache: VersionCache
  #maxReadTs: Timestamp
  #maxIssuedTs: Timestamp

  /** `initialTs` must have been allocated after the leader was elected. */
  constructor(initialTs: Timestamp, cache: VersionCache) {
    this.#cache = cache
    this.#maxReadTs = initialTs
    this.#maxIssuedTs = initialTs
  }

  /** The highest read timestamp (TiKV's max ts). New commits must be above it. */
  get maxReadTs(): Timestamp {
    return this.#maxReadTs
  }

  /** The highest timestamp that the oracle is known to have issued. */
  get maxIssuedTs(): Timestamp {
    return this.#maxIssuedTs
  }

  observeIssued(ts: Timestamp): void {
    this.#maxIssuedTs = laterTs(this.#maxIssuedTs, ts)
  }

  observeRead(readTs: Timestamp): void {
    this.#maxReadTs = laterTs(this.#maxReadTs, readTs)
  }

  /** Returns undefined if the command needs a newer timestamp from the oracle. */
  chooseCommitTs(
    ts: Timestamp,
    keyTexts: readonly KeyText[],
    atLeast: Timestamp,
  ): Timestamp | undefined {
    let commitTs = laterTs(ts, atLeast)
    if (commitTs <= this.#maxReadTs) commitTs = nextTs(this.#maxReadTs)
    for (const text of keyTexts) {
      const bound = this.#cache.bound(text)
      if (commitTs <= bound) commitTs = nextTs(bound)
    }
    return commitTs > nextTs(this.#maxIssuedTs) ? undefined : commitTs
  }
}
