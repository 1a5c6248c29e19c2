/**
 * Concurrency control on a region's leader: latches order commands on the same key, and max ts and
 * the in-flight set order commits against reads. The counterparts in TiKV are the scheduler's
 * latches and the concurrency manager.
 */

import { assert } from '../../../../base/assert.ts'
import { ChurnMap } from '../../../../base/passing-map.ts'
import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'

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
  audit(): void {
    const blocked = new Map<T, number>()
    for (const holder of this.#holders.values()) blocked.set(holder, 0)
    for (const [text, waiting] of this.#waiting) {
      assert(waiting.length > 0 && this.#holders.has(text), 'LATCHES-I1: a queue must have waiters and a holder')
      for (const task of waiting) blocked.set(task, (blocked.get(task) ?? 0) + 1)
    }
    for (const [task, count] of blocked) {
      assert(task.blocked === count, 'LATCHES-I1: blocked must equal the number of awaited keys')
    }
  }
}
