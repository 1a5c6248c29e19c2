/** Collects one page of a search from the entries that the regions return. */

import type { KeyText } from '../../base/bytes.ts'
import { parsePlainJson } from '../../base/json.ts'
import {
  entryAt,
  type IndexEntry,
  type IndexIds,
  positionsOf,
  type SearchOptions,
  type SearchPage,
  type SearchRequest,
} from './indexes.ts'
import { abbreviate } from './limits.ts'
import type { RowRange } from './row-cache.ts'
import type { ActorOutcome } from './types.ts'

const DEFAULT_ENTRIES = 100
const MAX_ENTRIES = 1000
const COUNTED_ENTRIES = 20_000

/** The first positions of a region in the search's range and order. */
export interface RegionEntries {
  readonly positions: readonly KeyText[]
  /** Where its range continues, if it does: the new `from`, or in reverse the new `to`. */
  readonly readTo: KeyText | undefined
}

export class Search {
  /** The index's ID. */
  readonly id: string
  readonly reverse: boolean
  /** The positions that are left to read. */
  range: RowRange
  readonly #countOnly: boolean
  readonly #limit: number
  #entries: IndexEntry[] = []
  #count = 0

  /** `ids` is undefined if there is no such kind. */
  static of(request: SearchRequest, ids: IndexIds | undefined): ActorOutcome<Search> {
    const { kind, index } = request
    if (ids === undefined || !Object.hasOwn(ids, index)) {
      const known = `it has: ${Object.keys(ids ?? {}).join(', ') || 'none'}`
      const text = ids
        ? `${kind} has no index ${index}; ${known}`
        : `there is no actor kind ${kind}`
      return { ok: false, problem: { code: 'not-found', text: abbreviate(text) } }
    }
    try {
      return { ok: true, value: new Search(request, ids[index] as string) }
    } catch (error) {
      const reason = (error as Error).message.replace("a row's key", 'a value')
      return { ok: false, problem: { code: 'invalid', text: `the search is invalid: ${reason}` } }
    }
  }

  private constructor({ options: json, limit, countOnly }: SearchRequest, id: string) {
    const options = parsePlainJson(json || '{}', 'options') as SearchOptions
    this.id = id
    this.range = positionsOf(options)
    this.reverse = Boolean(options.reverse)
    this.#countOnly = countOnly
    this.#limit = countOnly ? COUNTED_ENTRIES : Math.min(limit || DEFAULT_ENTRIES, MAX_ENTRIES)
  }

  /** How many entries a region should read. One more than fit tells that there are more. */
  get wanted(): number {
    return Math.min(MAX_ENTRIES, Math.max(DEFAULT_ENTRIES, this.#limit - this.#count)) + 1
  }

  /**
   * Takes a reply of every region. Returns the page, unless they must read on. A page ends only at an entry that it
   * shows, because the client continues from there.
   */
  add(
    regions: readonly RegionEntries[],
    isShown: (key: string) => boolean,
  ): SearchPage | undefined {
    const inOrder = (all: KeyText[]) => (this.reverse ? all.sort().reverse() : all.sort())
    const [end] = inOrder(regions.flatMap(({ readTo }) => readTo ?? []))
    for (const position of inOrder(regions.flatMap(({ positions }) => positions))) {
      if (end !== undefined && (this.reverse ? position < end : position >= end)) break
      const entry = entryAt(position)
      if (!isShown(entry.key)) continue
      if (this.#count === this.#limit) return this.#page(true)
      if (this.#countOnly) this.#entries = []
      this.#entries.push(entry)
      this.#count++
    }
    if (end === undefined) return this.#page(false)
    this.range = this.reverse ? { ...this.range, to: end } : { ...this.range, from: end }
    return undefined
  }

  #page(more: boolean): SearchPage {
    return { entries: JSON.stringify(this.#entries), count: this.#count, more }
  }
}
