/**
 * Commands that touch the same key pass one after another, in the order in which they came. All latches of a
 * command are queued for at once, so that no two can wait for each other.
 *
 * LATCHES-I1: whoever waits for a key is behind its holder; `blocked` counts the keys for which it waits.
 */

import { assert } from '../../../../base/assert.ts'
import { PassingMap } from '../../../../base/passing-map.ts'
import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'

export interface Latched {
  /** Each once. */
  readonly texts: readonly KeyText[]
  /** In how many queues it is not first. Kept by the latches. */
  blocked: number
}

export class Latches<T extends Latched> {
  readonly #holders = new PassingMap<KeyText, T>()
  /** Behind the holder of a key; few keys have any. */
  readonly #waiting = new PassingMap<KeyText, T[]>()

  /** How many wait for the busiest of these keys. */
  mostWaiting(texts: readonly KeyText[]): number {
    if (this.#waiting.size === 0) return 0
    return texts.reduce((most, text) => Math.max(most, this.#waiting.get(text)?.length ?? 0), 0)
  }

  /** Whether all are held at once; otherwise some `release` gives it back. */
  acquire(task: T): boolean {
    task.blocked = 0
    for (const text of task.texts) {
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

  /** Of one that holds them all, or only waits. Gives those that now hold all of theirs, in order. */
  release(task: T): readonly T[] {
    const ready: T[] = []
    for (const text of task.texts) {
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

  /** Throws when an invariant above is broken. */
  audit(): void {
    const blocked = new Map<T, number>()
    for (const holder of this.#holders.values()) blocked.set(holder, 0)
    for (const [text, waiting] of this.#waiting) {
      assert(waiting.length > 0 && this.#holders.has(text), 'LATCHES-I1: behind nobody')
      for (const task of waiting) blocked.set(task, (blocked.get(task) ?? 0) + 1)
    }
    for (const [task, count] of blocked) {
      assert(task.blocked === count, 'LATCHES-I1: a wrong count')
    }
  }
}
