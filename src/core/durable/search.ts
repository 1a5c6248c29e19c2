/** Collects one page of a search from the entries that the regions return. */

import type { KeyText } from '../../base/bytes.ts'
import { parsePlainJson } from '../../base/json.ts'
import {
  type Bound,
  boundsOf,
  checkBound,
  Filter,
  noSuchIndex,
  partAt,
  valuesIn,
} from './conditions.ts'
import {
  entryAt,
  type IndexEntry,
  type IndexIds,
  partsOf,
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
/** Of one page: the records that it reads, its groups, and about the size of its `values`. */
const MAX_RECORDS = 3000
const MAX_GROUPS = 1000
const MAX_VALUES_LENGTH = 500_000

/** The first positions of a region in the search's range and order. */
export interface RegionEntries {
  readonly positions: readonly KeyText[]
  /** Where its range continues, if it does: the new `from`, or in reverse the new `to`. */
  readonly readTo: KeyText | undefined
}

/** What the records of actors list, by their keys. */
export type ListedEntries = ReadonlyMap<string, readonly string[]>

function invalid(reason: string): ActorOutcome<never> {
  const text = abbreviate(`the search is invalid: ${reason}`)
  return { ok: false, problem: { code: 'invalid', text } }
}

export class Search {
  /** The index's ID. */
  readonly id: string
  readonly options: SearchOptions & { readonly isGrouped?: boolean }
  reverse: boolean
  /** The positions that are left to read. */
  range: RowRange
  readonly #ids: IndexIds
  readonly #filter: Filter
  readonly #countOnly: boolean
  readonly #limit: number
  #entries: IndexEntry[] = []
  #count = 0
  readonly #groups = new Map<string | number, number>()
  /** The last entry that the caller may see, whether it has matched or not. */
  #last: IndexEntry | undefined
  #records = 0
  #valuesLength = 0
  /** Those whose types are yet to be checked. */
  readonly #bounds: Bound[]
  /** The page, while it waits for those checks. */
  #page: SearchPage | undefined

  /** `ids` is undefined if there is no such kind. */
  static of(request: SearchRequest, ids: IndexIds | undefined): ActorOutcome<Search> {
    const { kind, index } = request
    if (ids === undefined || !Object.hasOwn(ids, index)) {
      const text = ids ? noSuchIndex(kind, index, ids) : `there is no actor kind ${kind}`
      return { ok: false, problem: { code: 'not-found', text: abbreviate(text) } }
    }
    try {
      return { ok: true, value: new Search(request, ids) }
    } catch (error) {
      return invalid((error as Error).message.replace("a row's key", 'a value'))
    }
  }

  private constructor(
    { kind, index, options: json, limit, countOnly }: SearchRequest,
    ids: IndexIds,
  ) {
    const options = parsePlainJson(json || '{}', 'options') as SearchOptions
    this.id = ids[index] as string
    this.options = options
    this.range = positionsOf(options)
    this.reverse = Boolean(options.reverse)
    this.#ids = ids
    this.#filter = new Filter(kind, options.where ?? {}, ids)
    this.#bounds = options.after ? [] : boundsOf(options)
    this.#countOnly = countOnly
    this.#limit = countOnly ? COUNTED_ENTRIES : Math.min(limit || DEFAULT_ENTRIES, MAX_ENTRIES)
  }

  /** The other indexes that must be built. */
  get otherIds(): readonly string[] {
    return this.#filter.ids
  }

  /** How many entries a region should read. One more than fit tells that there are more. */
  get wanted(): number {
    if (this.#page) return DEFAULT_ENTRIES
    return Math.min(MAX_ENTRIES, Math.max(DEFAULT_ENTRIES, this.#limit - this.#count)) + 1
  }

  /** The actors whose records `add` needs for these replies. */
  keysToRead(regions: readonly RegionEntries[]): string[] {
    if (!this.#needsRecords) return []
    return [...new Set(this.#merge(regions).positions.map((position) => entryAt(position).key))]
  }

  /**
   * Takes a reply of every region. Returns the page, unless they must read on. A page ends only at an entry that the
   * caller may see, because the client continues from there.
   */
  add(
    regions: readonly RegionEntries[],
    isShown: (key: string) => boolean,
    listed?: ListedEntries,
  ): ActorOutcome<SearchPage> | undefined {
    const { positions, end } = this.#merge(regions)
    for (const position of positions) {
      const entry = entryAt(position)
      if (!isShown(entry.key)) continue
      if (this.#page) return this.#check(entry, this.#page)
      if (this.#isFull) return this.#end(true)
      this.#take(entry, listed?.get(entry.key) ?? [])
    }
    // A check is not worth a scan of all the entries that are hidden.
    if (this.#page) return { ok: true, value: this.#page }
    if (end === undefined) return this.#end(false)
    this.range = this.reverse ? { ...this.range, to: end } : { ...this.range, from: end }
    return undefined
  }

  get #needsRecords(): boolean {
    return !this.#page && (this.otherIds.length > 0 || this.options.withValues === true)
  }

  get #isFull(): boolean {
    const isLarge = this.#groups.size === MAX_GROUPS || this.#valuesLength >= MAX_VALUES_LENGTH
    return isLarge || this.#count === this.#limit || this.#records === MAX_RECORDS
  }

  /** The positions up to which every region has read, in order. */
  #merge(regions: readonly RegionEntries[]) {
    const inOrder = (all: KeyText[]) => (this.reverse ? all.sort().reverse() : all.sort())
    const [end] = inOrder(regions.flatMap(({ readTo }) => readTo ?? []))
    const positions = inOrder(regions.flatMap(({ positions }) => positions)).filter(
      (position) => end === undefined || (this.reverse ? position >= end : position < end),
    )
    const most = this.otherIds.length > 0 ? this.wanted : Math.min(this.wanted, this.#limit + 1)
    if (!this.#needsRecords || positions.length <= most) return { positions, end }
    return { positions: positions.slice(0, most), end: positions[this.reverse ? most - 1 : most] }
  }

  #take(entry: IndexEntry, listed: readonly string[]): void {
    const { equals, withValues, isGrouped } = this.options
    this.#last = entry
    if (this.#needsRecords) this.#records++
    if (!this.#filter.matches(listed)) return
    this.#count++
    if (this.#countOnly) this.#entries = []
    if (withValues) this.#valuesLength += listed.join('').length
    this.#entries.push(withValues ? { ...entry, values: valuesIn(listed, this.#ids) } : entry)
    const part = isGrouped ? partsOf(entry.value)[partsOf(equals).length] : undefined
    if (part !== undefined) this.#groups.set(part, (this.#groups.get(part) ?? 0) + 1)
  }

  /** A bound of the wrong type selects no entries, or those of another type. Only such pages cost further reads. */
  #end(more: boolean): ActorOutcome<SearchPage> | undefined {
    const { mistake } = this.#filter
    if (mistake !== undefined && !this.options.after) return invalid(mistake)
    const groups = Array.from(this.#groups, ([value, count]) => ({ value, count }))
    const page = {
      ...{ entries: JSON.stringify(this.#entries), count: this.#count, more },
      ...(more && { next: JSON.stringify(this.#last) }),
      ...(this.options.isGrouped && { groups: JSON.stringify(groups) }),
    }
    const fits = ({ value }: IndexEntry) =>
      this.#bounds.every((bound) => typeof partAt(bound, value) === typeof bound.part)
    return this.#entries.some(fits) ? { ok: true, value: page } : this.#beginCheck(page)
  }

  /** Numbers sort before strings, so the entry at one end tells whether any has the bound's type. */
  #beginCheck(page: SearchPage): ActorOutcome<SearchPage> | undefined {
    const [bound] = this.#bounds
    if (bound === undefined) return { ok: true, value: page }
    this.#page = page
    this.range = positionsOf({ equals: bound.leading })
    this.reverse = typeof bound.part === 'string'
    return undefined
  }

  #check({ value }: IndexEntry, page: SearchPage): ActorOutcome<SearchPage> | undefined {
    const mistake = checkBound(this.#bounds.shift() as Bound, value)
    return mistake === undefined ? this.#beginCheck(page) : invalid(mistake)
  }
}
