/**
 * Looks up key-value pairs by version, in a cache or on disk. A caller must hold a pin while it
 * waits, so that compaction does not delete the rows.
 */

import { type Bytes, exactBytes, ownBytes } from '../../../base/bytes.ts'
import { ChurnMap } from '../../../base/churn-map.ts'
import { Fifo } from '../../../base/fifo.ts'
import { NumberMap } from '../../../base/number-map.ts'
import { Slab } from '../../../base/slab.ts'
import type { KeyValue, KvWrite, ValueReader } from '../../../core/chainfire/kv/types.ts'
import type { RevisionId } from '../../../core/chainfire/mvcc/key-index.ts'
import type { GroupLimits } from '../../options.ts'
import { RevisionRow } from '../rows.ts'
import { PagedCache } from './paged-cache.ts'
import type { Replica } from './replica.ts'
import { SharedRows } from './shared-rows.ts'

/** Receives undefined if a snapshot is replacing the rows. */
type OnValues = (values: readonly KeyValue[] | undefined) => void

/** Which of the values that a lookup reads from disk enter the cache. */
export type Caching = 'all' | 'popular' | 'none'

interface Wanted {
  readonly versions: readonly RevisionId[]
  /** The pair of each version, once it is found. */
  readonly values: (KeyValue | undefined)[]
  readonly caches: Caching
}

interface Lookup extends Wanted {
  readonly onValues: OnValues
  /** The rows that have yet to be fetched. */
  readonly rows: MissingRow[]
}

interface MissingRow {
  readonly key: Bytes
  readonly bytes: number
  /** The positions in the lookup of the versions that this row holds. */
  readonly indexes: number[]
}

/**
 * Values up to this size are cached when they are written, as are those that fit the paged cache. Other values are
 * cached only when they are read, because each of their bytes brings a full garbage collection closer.
 */
const MAX_SMALL_BYTES = 2048
/** With `popular`, one in this many larger values is cached, which soon includes those that are read often. */
const LARGE_MISSES = 8
const MAX_FETCH_ROWS = 512
const MAX_FETCH_BYTES = 1024 * 1024
/** Further fetches wait while this many bytes are being read. */
const MAX_BYTES_IN_FLIGHT = 8 * 1024 * 1024

/** For the values that are not cached, which are released together. */
const slab = new Slab()

export class Values {
  readonly #replica: Replica
  readonly #cache: ValueCache
  readonly #sharedRows: SharedRows
  readonly #lookups = new ChurnMap<number, Lookup>()
  /** The lookups whose next fetch has not started. */
  readonly #waiting = new Fifo<number>()
  #bytesInFlight = 0
  #lastLookup = 0
  #largeMisses = 0

  constructor(replica: Replica) {
    this.#replica = replica
    this.#cache = new ValueCache(replica.options.limits)
    this.#sharedRows = new SharedRows(replica.context, 2 * replica.options.limits.valueCacheBytes)
  }

  /**
   * Calls back before it returns if all versions are cached. The caller bounds their number and size:
   * a version is no larger than its row (`RevisionRows.bytesOf`).
   */
  get(versions: readonly RevisionId[], caches: Caching, onValues: OnValues): void {
    const cache = this.#cache
    const values = versions.map((id) => (caches === 'none' ? cache.peek(id) : cache.get(id)))
    const rows = values.includes(undefined)
      ? this.#fillAndListMissing({ versions, values, caches })
      : []
    if (rows.length === 0) {
      onValues(values as KeyValue[])
      return
    }
    const lookup = { versions, values, caches, onValues, rows }
    this.#lookups.set(++this.#lastLookup, lookup)
    this.#waiting.push(this.#lastLookup)
    this.#startFetches()
  }

  /** A blocking reader. `unwritten` holds the writes of the current apply, which have no rows yet. */
  reader(unwritten: readonly KvWrite[] = []): ValueReader {
    return {
      get: (version) => {
        const kv = this.#cache.get(version) ?? findPut(unwritten, version)
        if (kv !== undefined) return kv
        const { context, keys, revisions } = this.#replica
        const key = revisions.keyOf(version)
        return new RevisionRow(keys, key, context.read(key)).find(version)
      },
    }
  }

  /** Caches a new version unless it is very large. `previousRevision` is that of the version it replaces, or 0. */
  onWritten(version: RevisionId, kv: KeyValue, previousRevision: number): void {
    if (kv.value.length <= MAX_SMALL_BYTES || this.#cache.isPaged(kv)) this.#cache.put(version, kv)
    if (previousRevision > 0) this.#cache.supersede(previousRevision, kv)
  }

  /** Call it before a snapshot replaces the store. */
  abort(): void {
    const lookups = [...this.#lookups.values()]
    this.#lookups.clear()
    this.#cache.clear()
    this.#sharedRows.clear()
    for (const { onValues } of lookups) onValues(undefined)
  }

  /** Fills in the values that the shared rows have, and returns the rows that must be fetched. */
  #fillAndListMissing(lookup: Wanted): MissingRow[] {
    return this.#missingRows(lookup.versions, lookup.values).filter((missing) => {
      const row = this.#sharedRows.get(missing.key)
      if (row !== undefined) this.#fillFromRow(lookup, missing, row)
      return row === undefined
    })
  }

  #startFetches(): void {
    while (this.#waiting.size > 0 && this.#bytesInFlight < MAX_BYTES_IN_FLIGHT) {
      const id = this.#waiting.shift() as number
      const lookup = this.#lookups.get(id)
      if (lookup !== undefined) this.#fetch(id, lookup)
    }
  }

  #fetch(id: number, lookup: Lookup): void {
    const rows = takeRows(lookup.rows)
    const bytes = rows.reduce((sum, row) => sum + row.bytes, 0)
    const rowKeys = rows.map(({ key }) => key)
    this.#bytesInFlight += bytes
    this.#replica.context.fetch(rowKeys, (records) => {
      this.#bytesInFlight -= bytes
      if (this.#lookups.has(id)) {
        for (const [i, row] of rows.entries()) this.#onFetched(lookup, row, records[i])
        // A lookup that holds some of its values goes first.
        if (lookup.rows.length > 0) this.#waiting.unshift(id)
        else this.#finish(id, lookup)
      }
      this.#startFetches()
    })
  }

  #finish(id: number, { values, onValues }: Lookup): void {
    this.#lookups.delete(id)
    onValues(values as KeyValue[])
  }

  #onFetched(lookup: Lookup, missing: MissingRow, record: Bytes | undefined): void {
    const row = new RevisionRow(this.#replica.keys, missing.key, record)
    const usesRow = this.#fillFromRow(lookup, missing, row)
    if (record && !usesRow && lookup.caches === 'none')
      this.#sharedRows.add(missing.key, row, record.buffer.byteLength)
  }

  /**
   * Fills in the values that a lookup wants from a row, and returns whether they make up at least half of the row. If
   * they do not, they are copied, so that they do not keep the whole row in memory.
   */
  #fillFromRow(
    { versions, values, caches }: Wanted,
    missing: MissingRow,
    row: RevisionRow,
  ): boolean {
    const pairs = missing.indexes.map((index) => row.find(versions[index] as RevisionId))
    const usesRow = 2 * pairs.reduce((sum, kv) => sum + dataBytes(kv), 0) >= missing.bytes
    missing.indexes.forEach((index, i) => {
      const kv = pairs[i] as KeyValue
      if (!this.#admits(caches, kv)) {
        values[index] = usesRow ? kv : copyPair(kv, copyToSlab)
      } else {
        values[index] = copyPair(kv, ownBytes)
        this.#cache.put(versions[index] as RevisionId, values[index])
      }
    })
    return usesRow
  }

  #admits(caches: Caching, kv: KeyValue): boolean {
    if (caches !== 'popular') return caches === 'all'
    return (
      kv.value.length <= MAX_SMALL_BYTES ||
      this.#cache.isPaged(kv) ||
      this.#largeMisses++ % LARGE_MISSES === 0
    )
  }

  #missingRows(versions: Lookup['versions'], values: Lookup['values']): MissingRow[] {
    const { revisions } = this.#replica
    const rows = new Map<number, MissingRow>()
    versions.forEach((version, index) => {
      if (values[index] !== undefined) return
      const row = revisions.rowOf(version)
      const missing = rows.get(row)
      if (missing !== undefined) missing.indexes.push(index)
      else {
        const bytes = revisions.bytesOf(row)
        rows.set(row, { key: revisions.keyOf(version), bytes, indexes: [index] })
      }
    })
    return [...rows.values()]
  }
}

/** Removes and returns the rows of one fetch. */
function takeRows(rows: MissingRow[]): MissingRow[] {
  const taken: MissingRow[] = []
  for (let bytes = 0; bytes < MAX_FETCH_BYTES && taken.length < MAX_FETCH_ROWS; ) {
    const row = rows.pop()
    if (row === undefined) break
    taken.push(row)
    bytes += row.bytes
  }
  return taken
}

function copyPair(kv: KeyValue, copy: (bytes: Bytes) => Bytes): KeyValue {
  const { createRevision, modRevision, version, lease } = kv
  return { key: copy(kv.key), value: copy(kv.value), createRevision, modRevision, version, lease }
}

function copyToSlab(bytes: Bytes): Bytes {
  if (2 * bytes.length >= bytes.buffer.byteLength) return bytes
  const copy = slab.allocate(bytes.length)
  copy.set(bytes)
  return copy
}

function findPut(writes: readonly KvWrite[], { main, sub }: RevisionId): KeyValue | undefined {
  const put = writes.findLast(
    (write) =>
      write.row === 'put' && write.revisionId.main === main && write.revisionId.sub === sub,
  )
  return put?.row === 'put' ? put.kv : undefined
}

/** The estimated memory of a cached pair beyond its key and value. */
const OVERHEAD_BYTES = 200
/** Superseded versions stay cached for a while, within both limits, for watchers with `prev_kv`. */
const MAX_SUPERSEDED = 512
const MAX_SUPERSEDED_BYTES = 2 * 1024 * 1024
/** Versions beyond these limits do not fit in one number and are not cached. */
const SUB_LIMIT = 2 ** 20
const MAIN_LIMIT = 2 ** 33

/**
 * Recently used pairs, in two generations of half the budget each. When the young one is full, the
 * old one is dropped. Versions are immutable, so entries never become stale. Pairs of a few kilobytes are kept in
 * a `PagedCache` instead, which has a budget of its own.
 */
class ValueCache {
  readonly #budgetBytes: number
  readonly #paged: PagedCache
  readonly #superseded = new Fifo<number>()
  #young = new NumberMap<KeyValue>()
  #old = new NumberMap<KeyValue>()
  #youngBytes = 0

  constructor(limits: GroupLimits) {
    this.#budgetBytes = limits.valueCacheBytes
    this.#paged = new PagedCache(limits.largeValueCacheBytes, limits.largeValuePageBytes)
  }

  isPaged(kv: KeyValue): boolean {
    return this.#paged.accepts(kv)
  }

  get(version: RevisionId): KeyValue | undefined {
    if (!isCacheable(version)) return undefined
    const id = cacheId(version)
    const young = this.#young.get(id)
    if (young !== undefined) return young
    const old = this.#old.get(id)
    // The pair may be a view of a large frame, which it should not keep alive any longer.
    if (old) this.#add(id, copyPair(old, exactBytes))
    return old ?? this.#paged.get(id)
  }

  /** Like `get`, but does not count as a use. */
  peek(version: RevisionId): KeyValue | undefined {
    if (!isCacheable(version)) return undefined
    const id = cacheId(version)
    return this.#young.get(id) ?? this.#old.get(id) ?? this.#paged.get(id)
  }

  put(version: RevisionId, kv: KeyValue): void {
    if (!isCacheable(version)) return
    if (this.isPaged(kv)) this.#paged.put(cacheId(version), kv)
    else this.#add(cacheId(version), kv)
  }

  /** Evicts the version of `revision` soon. Its size is estimated from its `successor`. */
  supersede(revision: number, successor: KeyValue): void {
    if (revision >= MAIN_LIMIT) return
    this.#superseded.push(revision)
    const limit = Math.min(MAX_SUPERSEDED, Math.ceil(MAX_SUPERSEDED_BYTES / sizeOf(successor)))
    while (this.#superseded.size > limit) this.#evict(this.#superseded.shift() as number)
  }

  clear(): void {
    this.#paged.clear()
    this.#young = new NumberMap()
    this.#old = new NumberMap()
    this.#youngBytes = 0
  }

  #add(id: number, kv: KeyValue): void {
    this.#young.set(id, kv)
    this.#youngBytes += sizeOf(kv)
    if (this.#youngBytes * 2 <= this.#budgetBytes) return
    this.#old = this.#young
    this.#young = new NumberMap()
    this.#youngBytes = 0
  }

  #evict(id: number): void {
    this.#paged.delete(id)
    const kv = this.#young.get(id)
    if (kv !== undefined) this.#youngBytes -= sizeOf(kv)
    if (!this.#young.delete(id)) this.#old.delete(id)
  }
}

const dataBytes = (kv: KeyValue): number => kv.key.length + kv.value.length

const sizeOf = (kv: KeyValue): number => dataBytes(kv) + OVERHEAD_BYTES

const isCacheable = ({ main, sub }: RevisionId): boolean => sub < SUB_LIMIT && main < MAIN_LIMIT

/** Nearly all versions have sub-revision 0, and small integers are the fastest map keys. */
const cacheId = ({ main, sub }: RevisionId): number =>
  sub === 0 ? main : -(main * SUB_LIMIT + sub)
