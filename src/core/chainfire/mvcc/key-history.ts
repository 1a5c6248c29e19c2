import { assert } from '../../../base/assert.ts'
import type { RevisionId } from './revision.ts'

const WIDTH = 4

/**
 * The uncompacted versions of one key, like etcd's `keyIndex`. Slots number them from the oldest,
 * and a tombstone ends a generation. The newest version has its own fields, because most keys have
 * no other.
 *
 * - HISTORY-I1: (main, sub) increases strictly from slot to slot.
 * - HISTORY-I2: a tombstone has version 0 and create revision 0. Other versions count from 1 in
 *   each generation.
 */
export class KeyHistory {
  #main = 0
  #sub = 0
  #create = 0
  #version = 0
  /** `main`, `sub`, `create` and `version` of each older version. */
  #older: number[] | undefined

  /** False only before the first `push`. */
  get known(): boolean {
    return this.#main !== 0
  }

  get alive(): boolean {
    return this.#version !== 0
  }

  get newest(): RevisionId {
    return { main: this.#main, sub: this.#sub }
  }

  get main(): number {
    return this.#main
  }

  get create(): number {
    return this.#create
  }

  get version(): number {
    return this.#version
  }

  get slots(): number {
    return this.#older === undefined ? 1 : this.#older.length / WIDTH + 1
  }

  /** Appends a version. `version` is 0 for a tombstone. */
  push(main: number, sub: number, create: number, version: number): void {
    if (this.#main !== 0) {
      assert(main > this.#main || (main === this.#main && sub > this.#sub), 'HISTORY-I1')
      if (this.#older === undefined) {
        this.#older = [this.#main, this.#sub, this.#create, this.#version]
      } else {
        this.#older.push(this.#main, this.#sub, this.#create, this.#version)
      }
    }
    this.#main = main
    this.#sub = sub
    this.#create = create
    this.#version = version
  }

  /**
   * Returns the slot of the newest version at or below `revision`, which may be a tombstone, or -1.
   */
  slotAt(revision: number): number {
    if (this.#main <= revision) return this.slots - 1
    const older = this.#older
    if (older === undefined) return -1
    let low = 0
    let high = older.length / WIDTH
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((older[middle * WIDTH] as number) <= revision) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  mainAt(slot: number): number {
    return this.#newest(slot) ? this.#main : (this.#older?.[slot * WIDTH] as number)
  }

  subAt(slot: number): number {
    return this.#newest(slot) ? this.#sub : (this.#older?.[slot * WIDTH + 1] as number)
  }

  createAt(slot: number): number {
    return this.#newest(slot) ? this.#create : (this.#older?.[slot * WIDTH + 2] as number)
  }

  versionAt(slot: number): number {
    return this.#newest(slot) ? this.#version : (this.#older?.[slot * WIDTH + 3] as number)
  }

  has({ main, sub }: RevisionId): boolean {
    let slot = this.slotAt(main)
    while (slot >= 0 && this.mainAt(slot) === main && this.subAt(slot) > sub) slot--
    return slot >= 0 && this.mainAt(slot) === main && this.subAt(slot) === sub
  }

  /**
   * Returns the mod revision of the value that a version replaced, or 0 if there was none or it is
   * compacted.
   */
  replacedBy(at: RevisionId): number {
    let slot = this.slotAt(at.main)
    while (slot >= 0 && this.mainAt(slot) === at.main && this.subAt(slot) >= at.sub) slot--
    return slot >= 0 && this.versionAt(slot) !== 0 ? this.mainAt(slot) : 0
  }

  /**
   * Counts the oldest versions that are invisible at `floor` and later. A tombstone at `floor` is
   * kept for watchers.
   */
  deadAt(floor: number): number {
    const slot = this.slotAt(floor)
    if (slot < 0) return 0
    const tombstone = this.versionAt(slot) === 0 && this.mainAt(slot) < floor
    return tombstone ? slot + 1 : slot
  }

  /** Removes the `count` oldest versions. To remove all of them, remove the key from the index. */
  forget(count: number): void {
    assert(count < this.slots, 'the newest version cannot be removed')
    if (count === 0 || this.#older === undefined) return
    if (count * WIDTH === this.#older.length) this.#older = undefined
    else this.#older.splice(0, count * WIDTH)
  }

  #newest(slot: number): boolean {
    return slot === (this.#older === undefined ? 0 : this.#older.length / WIDTH)
  }
}
