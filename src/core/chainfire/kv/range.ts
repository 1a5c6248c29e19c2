/** Range reads over the key index: filters, sorting and limits, evaluated incrementally. */

import { assert } from '../../../base/assert.ts'
import { compareBytes, EMPTY, type KeyText } from '../../../base/bytes.ts'
import type { Pins } from '../mvcc/compaction.ts'
import type { KeyHistory, KeyIndex, RevisionId } from '../mvcc/key-index.ts'
import { type KeySpan, spanIsEmpty, spanOf } from '../mvcc/keys.ts'
import type { KeyValue, RangeRequest, RangeResponse, SortTarget } from './types.ts'

/** The fields of a version that the index has. They suffice for all filters and most sorts. */

interface IndexEntry {
  readonly main: number
  readonly sub: number
  readonly create: number
  readonly version: number
  readonly key: KeyText
}

function hasFilter(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  )
}

/** Bounds are inclusive, and 0 means unbounded. */
function matchesFilter(request: RangeRequest, main: number, create: number): boolean {
  return (
    (request.minModRevision === 0 || main >= request.minModRevision) &&
    (request.maxModRevision === 0 || main <= request.maxModRevision) &&
    (request.minCreateRevision === 0 || create >= request.minCreateRevision) &&
    (request.maxCreateRevision === 0 || create <= request.maxCreateRevision)
  )
}

type RangeOrder =
  /** Ascending by key, which needs no sorting. */
  | 'index'
  /** Sorted by fields in the index. */
  | 'metadata'
  /** Sorted after all values have been fetched. */
  | 'value'

/** As in etcd, sort order `none` means ascending, and the limit applies after sorting. */
function orderOf(request: RangeRequest): RangeOrder {
  if (request.sortTarget === 'value') return 'value'
  if (request.sortTarget === 'key' && request.sortOrder !== 'descend') return 'index'
  return 'metadata'
}

function sortIndexEntries(entries: IndexEntry[], request: RangeRequest): void {
  const sign = request.sortOrder === 'descend' ? -1 : 1
  const compare = comparatorFor(request.sortTarget)
  entries.sort((a, b) => sign * compare(a, b))
}

function sortByValue(kvs: KeyValue[], request: RangeRequest): void {
  const sign = request.sortOrder === 'descend' ? -1 : 1
  kvs.sort((a, b) => sign * compareBytes(a.value, b.value))
}

function comparatorFor(target: SortTarget): (a: IndexEntry, b: IndexEntry) => number {
  switch (target) {
    case 'version':
      return (a, b) => a.version - b.version
    case 'create':
      return (a, b) => a.create - b.create
    case 'mod':
      return (a, b) => a.main - b.main
    default:
      return (a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)
  }
}

/**
 * An incremental read. Call `step` until it is done, fetch the versions in `rows`, and pass them to
 * `finish`. Always call `release`. The index may change between steps, but the pinned revision
 * stays readable.
 */
export interface ReadScan<T> {
  readonly done: boolean
  /** Visits up to `maxKeys` more keys. Returns `done`. */
  step(maxKeys: number): boolean
  /** The versions to fetch. Available once the scan is done. */
  readonly rows: readonly RevisionId[]
  /** `values[i]` is the value of `rows[i]`. */
  finish(values: readonly KeyValue[]): T
  /** Unpins the revision. Idempotent. */
  release(): void
}

export class RangeScan implements ReadScan<RangeResponse> {
  readonly revision: number
  readonly #request: RangeRequest
  readonly #index: KeyIndex
  readonly #pins: Pins | undefined
  readonly #span: KeySpan
  readonly #order: RangeOrder
  readonly #filtered: boolean
  /** Unlimited if the result must be sorted. */
  readonly #maxRows: number
  #next: KeyText
  #unsorted: IndexEntry[] = []
  #rows: RevisionId[] = []
  #count = 0
  #matched = 0
  #done = false
  #released = false

  /**
   * `pins` may be omitted if no compaction can run before the scan ends, as in a write transaction.
   */
  constructor(index: KeyIndex, request: RangeRequest, revision: number, pins?: Pins) {
    this.revision = revision
    this.#request = request
    this.#index = index
    this.#pins = pins
    this.#span = spanOf(request.key, request.rangeEnd)
    this.#next = this.#span.from
    this.#order = orderOf(request)
    this.#filtered = hasFilter(request)
    const limited = request.limit > 0 && this.#order === 'index'
    this.#maxRows = request.countOnly ? 0 : limited ? request.limit : Number.MAX_SAFE_INTEGER
    pins?.add(revision)
    if (this.#span.single) this.#visitSingleKey()
    else if (spanIsEmpty(this.#span)) this.#done = true
  }

  get done(): boolean {
    return this.#done
  }

  step(maxKeys: number): boolean {
    if (this.#done) return true
    let budget = maxKeys
    const ended = this.#index.walk(this.#next, this.#span.to, (key, history) => {
      if (budget-- === 0) {
        this.#next = key
        return false
      }
      this.#visit(key, history)
      return true
    })
    if (ended) this.#complete()
    return this.#done
  }

  get rows(): readonly RevisionId[] {
    assert(this.#done, 'the scan must be done before its rows are read')
    return this.#rows
  }

  finish(values: readonly KeyValue[]): RangeResponse {
    assert(values.length === this.rows.length, 'every row needs a value')
    if (this.#request.countOnly) return { kvs: [], more: false, count: this.#count }
    const limit = this.#request.limit > 0 ? this.#request.limit : Number.MAX_SAFE_INTEGER
    let kvs = values
    if (this.#order === 'value') {
      const sorted = [...values]
      sortByValue(sorted, this.#request)
      kvs = sorted.length > limit ? sorted.slice(0, limit) : sorted
    }
    if (this.#request.keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: EMPTY }))
    return { kvs, more: this.#matched > limit, count: this.#count }
  }

  release(): void {
    if (this.#released) return
    this.#released = true
    this.#pins?.remove(this.revision)
  }

  #visitSingleKey(): void {
    const history = this.#index.get(this.#span.from)
    if (history !== undefined) this.#visit(this.#span.from, history)
    this.#complete()
  }

  #visit(key: KeyText, history: KeyHistory): void {
    const slot = history.slotAt(this.revision)
    if (slot < 0) return
    const version = history.versionAt(slot)
    if (version === 0) return
    this.#count++
    const main = history.mainAt(slot)
    if (this.#filtered && !matchesFilter(this.#request, main, history.createAt(slot))) return
    this.#matched++
    if (this.#matched > this.#maxRows) return
    const sub = history.subAt(slot)
    if (this.#order !== 'metadata') this.#rows.push({ main, sub })
    else this.#unsorted.push({ main, sub, create: history.createAt(slot), version, key })
  }

  #complete(): void {
    this.#done = true
    if (this.#order !== 'metadata') return
    sortIndexEntries(this.#unsorted, this.#request)
    const limit = this.#request.limit > 0 ? this.#request.limit : this.#unsorted.length
    this.#rows = this.#unsorted.slice(0, limit).map(({ main, sub }) => ({ main, sub }))
    this.#unsorted = []
  }
}
