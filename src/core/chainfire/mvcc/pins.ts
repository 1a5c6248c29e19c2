import { assert } from '../../../base/assert.ts'

/**
 * Reference counts of the revisions that reads in progress need. Physical compaction stops at the
 * lowest.
 */
export class Pins {
  readonly #counts = new Map<number, number>()

  get size(): number {
    return this.#counts.size
  }

  add(revision: number): void {
    this.#counts.set(revision, (this.#counts.get(revision) ?? 0) + 1)
  }

  remove(revision: number): void {
    const count = this.#counts.get(revision)
    assert(count !== undefined, 'the released revision is not pinned')
    if (count === 1) this.#counts.delete(revision)
    else this.#counts.set(revision, count - 1)
  }

  /** Returns the minimum of `limit` and all pinned revisions. */
  floor(otherwise: number): number {
    let floor = otherwise
    for (const revision of this.#counts.keys()) if (revision < floor) floor = revision
    return floor
  }
}
