/**
 * The collections in an actor's record. Each gets a new ID with its first row, and the ID is part of its
 * rows' keys. Dropping a collection only forgets the ID, and a sweep deletes the rows later.
 */

import type { KeyText } from '../../base/bytes.ts'
import { collectionRange, deadLetterRow } from './keys.ts'
import type { ActorRecord } from './record.ts'
import type { RowCache } from './row-cache.ts'

export type CollectionTable = Pick<ActorRecord, 'collections' | 'lastCollectionId' | 'sweepFrom'>

/** Drops one collection, or all of them. */
export function dropCollections(
  actor: KeyText,
  table: CollectionTable,
  only?: string,
): CollectionTable {
  let { sweepFrom } = table
  const collections = table.collections.filter(({ name, id, count }) => {
    if (only !== undefined && name !== only) return true
    const { from } = collectionRange(actor, id)
    if (count > 0 && (sweepFrom === undefined || from < sweepFrom)) sweepFrom = from
    return false
  })
  return { collections, lastCollectionId: table.lastCollectionId, sweepFrom }
}

/** Deletes up to `limit` dead letters of a former life, or rows of dropped collections. Returns the new `sweepFrom`. */
export function sweep(
  actor: KeyText,
  record: ActorRecord,
  rows: RowCache,
  limit: number,
): KeyText | undefined {
  const { sweepFrom } = record
  if (sweepFrom === undefined) return undefined
  const { to, next } = nextGarbage(actor, record, sweepFrom)
  const keys: KeyText[] = []
  rows.scan({ from: sweepFrom, to, reverse: false, limit }, (key) => keys.push(key))
  // A page of large rows is shorter than the limit, and the next one is not needed yet.
  if (keys.length === 0) return rows.hasMissed ? sweepFrom : next
  rows.takeMisses()
  for (const key of keys) rows.set(key, undefined)
  return keys.at(-1)
}

/** The rows from `from` up to `to` are garbage, and more may be from `next` on. */
function nextGarbage(actor: KeyText, record: ActorRecord, from: KeyText) {
  const { collections, lastCollectionId, formerLife } = record
  const first = collectionRange(actor, 0).from
  if (from < first)
    return { to: deadLetterRow(actor, (formerLife?.lastSequence ?? 0) + 1), next: first }
  const live = collections
    .map(({ id }) => collectionRange(actor, id))
    .sort((a, b) => (a.from < b.from ? -1 : 1))
    .find(({ to }) => to > from)
  return { to: live?.from ?? collectionRange(actor, lastCollectionId).to, next: live?.to }
}
