/**
 * The indexes that kinds declare. Each region has the entries of its own actors, written in their commits, and a
 * search asks all regions. An actor's record lists its entries, so the old ones are known without running code.
 *
 * An index's *ID* changes with its function. `index-state.ts` tells which entries a search may use.
 */

import { type Bytes, EMPTY, type KeyText } from '../../base/bytes.ts'
import { decodeRowKey, encodeRowKey, prefixRange } from './collection-keys.ts'
import { entriesRange, fromUtf8, toUtf8 } from './keys.ts'
import { splitRowMsOf } from './limits.ts'
import type { ActorRecord } from './record.ts'
import type { RowRange } from './row-cache.ts'

type Part = string | number

/** Values sort like the keys of a collection. An array of one part is the same as that part. */
export type IndexValue = Part | readonly Part[]

export interface IndexEntry {
  /** The actor's key. */
  readonly key: string
  readonly value: IndexValue
  /** With `withValues`: those of the actor in all indexes, by name. */
  readonly values?: Readonly<Record<string, readonly IndexValue[]>>
}

/** Selects entries. `equals` names the leading parts of their values, and the others apply to the parts after those. */
export interface Condition {
  readonly equals?: IndexValue | undefined
  /** Of a string. */
  readonly prefix?: string | undefined
  readonly from?: IndexValue | undefined
  /** Exclusive. */
  readonly to?: IndexValue | undefined
}

/** By the names of indexes. An actor must have an entry that fits each. */
export type Conditions = Readonly<Record<string, Condition>>

export interface SearchOptions extends Condition {
  /** For other indexes. They cost a read of each actor, so search by the index that leaves the fewest. */
  readonly where?: Conditions | undefined
  /** The entries get `values`, at the same cost. */
  readonly withValues?: boolean | undefined
  readonly reverse?: boolean | undefined
  /** Only entries that follow this one. */
  readonly after?: IndexEntry | undefined
}

/** The entries whose next part after `equals` is `value`. */
export interface EntryGroup {
  readonly value: Part
  readonly count: number
}

export interface SearchRequest {
  readonly kind: string
  readonly index: string
  /** `SearchOptions` as JSON. */
  readonly options: string
  /** The most entries of the page, or 0 for the default. */
  readonly limit: number
  /** The page has only its last entry, and is much longer. */
  readonly countOnly: boolean
}

export interface SearchPage {
  /** A list of `IndexEntry` as JSON. */
  readonly entries: string
  readonly count: number
  readonly more: boolean
  /** As JSON: the entry to go on after, which need not be among them. */
  readonly next?: string | undefined
  /** Of a count: a list of `EntryGroup` as JSON, if the options have `isGrouped`. */
  readonly groups?: string | undefined
}

/** An index's ID is `KIND/NAME/` and a digest of this length. */
export const INDEX_DIGEST_LENGTH = 8

/** The IDs of a kind's indexes, by name. */
export type IndexIds = Readonly<Record<string, string>>

/** Begins the rows of a region's entries. */
export const entriesPrefix = (start: KeyText, buildVersion: number): KeyText =>
  `${entriesRange(start).from}${buildVersion}/`

/** How a region writes its entries. */
export interface EntryRows {
  readonly prefix: KeyText
  /** An entry is not deleted, but gets a value that marks it as removed. */
  readonly storesRemovals: boolean
  /** As in `DurableLimits`. */
  readonly retentionMs?: number | undefined
}

const REMOVED = Uint8Array.of(1)

export const partsOf = (value: IndexValue | undefined): readonly Part[] =>
  value === undefined ? [] : Array.isArray(value) ? value : [value as Part]

/** Throws a `TypeError` or a `RangeError`. */
export const encodeValue = (value: IndexValue): KeyText => encodeRowKey(partsOf(value))

/** Throws what an index that returned this value would fail with. */
export function checkIndexValue(value: IndexValue): void {
  try {
    encodeValue(value)
  } catch (error) {
    throw new TypeError((error as Error).message.replace("a row's key", 'its value'))
  }
}

/** Writes the difference between the entries of two records of an actor. Without `before`, it writes all. */
export function writeEntries(
  { prefix, storesRemovals, retentionMs }: EntryRows,
  actor: KeyText,
  [before, after]: readonly [ActorRecord['indexed'], ActorRecord['indexed']],
  write: (row: KeyText, value: Bytes | undefined, ttlMs?: number) => void,
): void {
  const [old, entries] = [before?.entries ?? [], after?.entries ?? []]
  const key = actor.slice(actor.indexOf('/') + 1)
  const rowOf = (entry: string): KeyText => `${prefix}${entry}\0${key}`
  for (const entry of old) {
    if (entries.includes(entry)) continue
    // The mark outlives the split row, without which no search needs it.
    if (storesRemovals) write(rowOf(entry), REMOVED, 2 * splitRowMsOf(retentionMs))
    else write(rowOf(entry), undefined)
  }
  for (const entry of entries) if (!old.includes(entry)) write(rowOf(entry), EMPTY)
}

/** The row of an entry's actor. `entry` is what follows the prefix. */
export const actorOfEntry = (entry: KeyText): KeyText =>
  entry.slice(0, entry.indexOf('/') + 1) + entry.slice(entry.lastIndexOf('\0') + 1)

/** A *position* is what follows the index's ID in the row of an entry. */
export function entryAt(position: KeyText): IndexEntry {
  const end = position.lastIndexOf('\0')
  return { key: fromUtf8(position.slice(end + 1)), value: decodeValue(position.slice(0, end)) }
}

export function decodeValue(text: KeyText): IndexValue {
  const parts = decodeRowKey(text) as Part[]
  return parts.length === 1 ? (parts[0] as Part) : parts
}

export const CONDITION_OPTIONS = ['equals', 'prefix', 'from', 'to']
const OPTIONS = [...CONDITION_OPTIONS, 'reverse', 'after', 'where', 'withValues', 'isGrouped']

/** The positions that a search selects. Throws if an option is invalid. */
export function positionsOf(options: SearchOptions, known = OPTIONS): RowRange {
  const { equals, prefix, from, to, reverse, after } = options
  const unknown = Object.keys(options).find((name) => !known.includes(name))
  if (unknown) throw new TypeError(`there is no option ${unknown}; use ${known.join(', ')}`)
  if (prefix !== undefined && typeof prefix !== 'string')
    throw new TypeError('prefix must be a string')
  if (reverse !== undefined && typeof reverse !== 'boolean')
    throw new TypeError('reverse must be true or false')
  const within = (value: IndexValue) => encodeValue([...partsOf(equals), ...partsOf(value)])
  const rest = prefixRange(prefix)
  const starts = [within([]) + rest.from]
  const ends = [within([]) + rest.to]
  if (from !== undefined) starts.push(within(from))
  if (to !== undefined) ends.push(within(to))
  if (after !== undefined) {
    if (typeof after?.key !== 'string' || !after.key.isWellFormed())
      throw new TypeError('after must be an entry, with its key and its value')
    const position = `${encodeValue(after.value)}\0${toUtf8(after.key)}`
    if (reverse) ends.push(position)
    else starts.push(`${position}\0`)
  }
  return { from: starts.sort().at(-1) as KeyText, to: ends.sort()[0] as KeyText }
}
