import type { KeyIndex } from './key-index.ts'
import { successor } from './key-span.ts'
import type { KeyText } from './key-text.ts'
import type { RevisionId } from './revision.ts'

/** A step may visit this many keys for each version that it may remove. */
const LOOKS_PER_ROW = 10

/**
 * One incremental pass over the index that removes the versions superseded at `floor`. Its position
 * is not persisted: after a restart the pass starts over.
 */
export class Scrub {
  readonly floor: number
  readonly #index: KeyIndex
  #next: KeyText = ''
  #done = false

  constructor(index: KeyIndex, floor: number) {
    this.#index = index
    this.floor = floor
  }

  get done(): boolean {
    return this.#done
  }

  /** Removes up to `maxRows` versions and returns them. */
  step(maxRows: number): readonly RevisionId[] {
    const dropped: RevisionId[] = []
    const removed: KeyText[] = []
    let looks = maxRows * LOOKS_PER_ROW
    this.#done = this.#index.walk(this.#next, undefined, (key, history) => {
      if (looks-- <= 0 || dropped.length >= maxRows) {
        this.#next = key
        return false
      }
      const dead = history.deadAt(this.floor)
      const count = Math.min(dead, maxRows - dropped.length)
      for (let slot = 0; slot < count; slot++) {
        dropped.push({ main: history.mainAt(slot), sub: history.subAt(slot) })
      }
      if (count === history.slots) removed.push(key)
      else history.forget(count)
      this.#next = count < dead ? key : successor(key)
      return count === dead
    })
    for (const key of removed) this.#index.remove(key)
    return dropped
  }
}
