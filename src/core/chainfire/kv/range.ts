/** Answers queries from the key index, in slices: filters, sorting, limits and counts. */

import {
  type Bytes,
  compareBytes,
  EMPTY,
  type KeyText,
  keyBytes,
  ownBytes,
} from '../../../base/bytes.ts'
import type { KeyLists } from '../lease/lessor.ts'
import type { KeyHistory, RevisionId } from '../mvcc/key-index.ts'
import { type KeySpan, spanOf, successor } from '../mvcc/keys.ts'
import { ALL_SUBS, type Query, type RangeTotals } from './results.ts'
import { type Budget, COST, forEach, type Sliced, sort, walkIndex } from './slices.ts'
import type { KeyValue, RangeRequest, SortTarget } from './types.ts'
import { knownLease, readSlot, type StoreView } from './view.ts'

/** A selected version, with the fields that the index has. */
export interface Match extends RevisionId {
  readonly key: KeyText
  readonly create: number
  readonly version: number
  readonly operation: number
  readonly keysOnly: boolean
  /** Set if the stored version is not needed: only keys are requested, and the lease is known. */
  readonly lease: bigint | undefined
  /** Set only while the matches are sorted by value. */
  value: Bytes
  /** The place of its pair among all pairs of the result. */
  position: number
}

/** The estimated memory of a match beyond its key. */
const MATCH_BYTES = 128
/** A sort with a limit drops its surplus whenever it has twice the limit, or at least this many. */
const MIN_SORT_BUFFER = 64

/** The versions that a result consists of. Its driver bounds `bytes` between slices. */
export class Selection {
  /** The estimated memory of the matches, and of the candidates of the current query. */
  bytes = 0
  readonly matches: Match[] = []
  readonly totals = new Map<number, RangeTotals>()
  /** The number of matches of each operation: see `withPairs`. */
  readonly lengths: number[] = [];

  /** Adds the keys of a lease, as the first operation. Their other fields are zero. */
  *addKeys(lists: KeyLists, lease: bigint, budget: Budget): Sliced<void> {
    for (const keys of lists)
      yield* forEach(keys, budget, (key) => {
        const position = this.matches.length
        const match = { ...KEY_MATCH, key, lease, position }
        this.matches.push(match)
        this.bytes += bytesOf(match)
      })
    this.lengths.push(this.matches.length)
  }

  /** Queries must be added in order of their operations, while their revisions are pinned. */
  *add(query: Query, view: StoreView, counts: RangeCounts): Sliced<void> {
    const scan = new RangeScan(query, view, this)
    const isSorted = isSortedRange(query.request)
    const found = yield* isSorted ? scan.sorted() : scan.inKeyOrder(counts)
    while (this.lengths.length < query.operation) this.lengths.push(0)
    this.lengths.push(found.length)
    yield* forEach(found, view.budget, (match) => {
      match.value = EMPTY
      match.position = this.matches.length
      this.matches.push(match)
    })
  }
}

const KEY_MATCH: Match = {
  main: 0,
  sub: 0,
  key: '',
  create: 0,
  version: 0,
  operation: 0,
  keysOnly: true,
  lease: 0n,
  value: EMPTY,
  position: 0,
}

const bytesOf = ({ key, value }: Match): number => MATCH_BYTES + key.length + value.length

/** Whether a match's pair needs its stored version. */
export const needsRow = (match: Match): boolean => match.lease === undefined

/** Builds the pair of a match. `stored` is its version, if it `needsRow`. */
export function pairOf(match: Match, stored: KeyValue | undefined): KeyValue {
  if (stored !== undefined) return match.keysOnly ? { ...stored, value: EMPTY } : stored
  return {
    key: keyBytes(match.key),
    value: EMPTY,
    createRevision: match.create,
    modRevision: match.main,
    version: match.version,
    lease: match.lease ?? 0n,
  }
}

/** As in etcd, sort order `none` means ascending, and the limit applies after sorting. */
const isSortedRange = ({ countOnly, sortTarget, sortOrder }: RangeRequest): boolean =>
  !countOnly && (sortTarget !== 'key' || sortOrder === 'descend')

const hasFilter = (request: RangeRequest): boolean =>
  request.minModRevision !== 0 ||
  request.maxModRevision !== 0 ||
  request.minCreateRevision !== 0 ||
  request.maxCreateRevision !== 0

/** Whether a request only asks for the current pair of one key. Sorting and limits do not affect that. */
export const isGet = (request: RangeRequest): boolean =>
  request.rangeEnd.length === 0 &&
  request.revision <= 0 &&
  !request.keysOnly &&
  !request.countOnly &&
  !hasFilter(request)

/** Bounds are inclusive, and 0 means unbounded. */
function matchesFilter(request: RangeRequest, main: number, create: number): boolean {
  return (
    (request.minModRevision === 0 || main >= request.minModRevision) &&
    (request.maxModRevision === 0 || main <= request.maxModRevision) &&
    (request.minCreateRevision === 0 || create >= request.minCreateRevision) &&
    (request.maxCreateRevision === 0 || create <= request.maxCreateRevision)
  )
}

const COMPARATORS: Readonly<Record<SortTarget, (a: Match, b: Match) => number>> = {
  key: (a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0),
  version: (a, b) => a.version - b.version,
  create: (a, b) => a.create - b.create,
  mod: (a, b) => a.main - b.main,
  value: (a, b) => compareBytes(a.value, b.value),
}

/** One query. The index may change between slices, but not as of the query's revision. */
class RangeScan {
  readonly #query: Query
  readonly #view: StoreView
  readonly #selection: Selection
  readonly #span: KeySpan
  readonly #limit: number
  #found: Match[] = []
  /** The visited keys that exist, and those of them that pass the filters. */
  #count = 0
  #matched = 0

  constructor(query: Query, view: StoreView, selection: Selection) {
    const { key, rangeEnd, limit, countOnly } = query.request
    this.#query = query
    this.#view = view
    this.#selection = selection
    this.#span = spanOf(key, rangeEnd)
    this.#limit = countOnly ? 0 : limit > 0 ? limit : Number.POSITIVE_INFINITY
  }

  /** Stops at the first key beyond the limit, and only counts from there. */
  *inKeyOrder(counts: RangeCounts): Sliced<Match[]> {
    const { index, budget } = this.#view
    let rest: KeyText | undefined
    yield* walkIndex(index, this.#span, budget, (key, history) => {
      const slot = this.#visit(history)
      if (slot < 0) return true
      if (this.#matched > this.#limit) rest = key
      else this.#keep(key, history, slot)
      return rest === undefined
    })
    if (rest !== undefined && !this.#span.single) {
      this.#count += (yield* this.#countFrom(rest, counts)) - 1
    }
    return this.#finish()
  }

  /** With a limit, it holds at most about twice that many matches. */
  *sorted(): Sliced<Match[]> {
    const { index, budget } = this.#view
    const capacity = Math.max(2 * this.#limit, MIN_SORT_BUFFER)
    for (let span = this.#span, ended = false; !ended; ) {
      ended = yield* walkIndex(index, span, budget, (key, history) => {
        const slot = this.#visit(history)
        if (slot >= 0) this.#keep(key, history, slot)
        if (this.#found.length < capacity) return true
        span = { ...span, from: successor(key) }
        return false
      })
      yield* this.#sortAndTrim()
    }
    return this.#finish()
  }

  /** Returns the slot of a key's visible version, or -1 if there is none or a filter rejects it. */
  #visit(history: KeyHistory): number {
    const { request, revision, subLimit } = this.#query
    const slot = history.liveSlotAt(revision, subLimit)
    if (slot < 0) return slot
    this.#count++
    if (hasFilter(request) && !matchesFilter(request, history.mainAt(slot), history.createAt(slot)))
      return -1
    this.#matched++
    return slot
  }

  #keep(key: KeyText, history: KeyHistory, slot: number): void {
    const { request, operation } = this.#query
    const { keysOnly, sortTarget } = request
    const view = this.#view
    const match: Match = {
      main: history.mainAt(slot),
      sub: history.subAt(slot),
      key,
      create: history.createAt(slot),
      version: history.versionAt(slot),
      operation,
      keysOnly,
      lease: keysOnly ? knownLease(history, slot) : undefined,
      value: sortTarget === 'value' ? ownBytes(readSlot(history, slot, view).value) : EMPTY,
      position: 0,
    }
    view.budget.spend(COST.visit)
    this.#found.push(match)
    this.#selection.bytes += bytesOf(match)
  }

  *#sortAndTrim(): Sliced<void> {
    const { budget } = this.#view
    const { sortOrder, sortTarget } = this.#query.request
    const sign = sortOrder === 'descend' ? -1 : 1
    const compare = COMPARATORS[sortTarget]
    this.#found = yield* sort(this.#found, budget, (a, b) => {
      budget.spend(0, a.key.length + a.value.length)
      return sign * compare(a, b)
    })
    while (this.#found.length > this.#limit) {
      if (budget.exhausted) yield
      budget.spend(COST.visit)
      this.#selection.bytes -= bytesOf(this.#found.pop() as Match)
    }
  }

  /** Counts the keys from `from` to the end of the range, from an earlier count if there is one. */
  *#countFrom(from: KeyText, counts: RangeCounts): Sliced<number> {
    const { revision, subLimit } = this.#query
    const { to } = this.#span
    if (subLimit !== ALL_SUBS) return yield* this.#countKeys(from, to)
    const earlier = counts.take(revision, from, to)
    const count =
      earlier === undefined
        ? yield* this.#countKeys(from, to)
        : earlier.count - (yield* this.#countKeys(earlier.from, from))
    counts.add({ revision, from, to, count })
    return count
  }

  *#countKeys(from: KeyText, to: KeyText | undefined): Sliced<number> {
    const { revision, subLimit } = this.#query
    const { index, budget } = this.#view
    let count = 0
    yield* walkIndex(index, { from, to, single: false }, budget, (_, history) => {
      if (history.liveSlotAt(revision, subLimit) >= 0) count++
      return true
    })
    return count
  }

  #finish(): Match[] {
    const { operation, request } = this.#query
    const more = !request.countOnly && this.#matched > this.#limit
    this.#selection.totals.set(operation, { count: this.#count, more })
    return this.#found
  }
}

interface RangeCount {
  readonly revision: number
  readonly from: KeyText
  readonly to: KeyText | undefined
  readonly count: number
}

/** The number of lists that can be in progress without evicting each other's counts. */
const MAX_COUNTS = 128
const MAX_KEY_BYTES = 4096

/**
 * Every page of a list reports how many keys are left in its range, so recounting them would make
 * the list quadratic. The count at a revision never changes, and the next page starts from it.
 */
export class RangeCounts {
  /** Oldest first. */
  readonly #counts: RangeCount[] = []

  /** Removes and returns the count that starts closest before `from`, or at it. */
  take(revision: number, from: KeyText, to: KeyText | undefined): RangeCount | undefined {
    let best: RangeCount | undefined
    for (const each of this.#counts) {
      if (each.revision !== revision || each.to !== to || each.from > from) continue
      if (best === undefined || each.from > best.from) best = each
    }
    if (best !== undefined) this.#counts.splice(this.#counts.indexOf(best), 1)
    return best
  }

  add(count: RangeCount): void {
    if (count.from.length + (count.to?.length ?? 0) > MAX_KEY_BYTES) return
    if (this.#counts.push(count) > MAX_COUNTS) this.#counts.shift()
  }
}
