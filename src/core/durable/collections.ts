/**
 * The collections in an actor's record. Each gets a new ID with its first row, and the ID is part of its
 * rows' keys. Dropping a collection only forgets the ID, and a sweep deletes the rows later.
 */

import type { KeyText } from '../../base/bytes.ts'
import { collectionRange } from './keys.ts'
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

/** Deletes up to `limit` rows of dropped collections. Returns the new `sweepFrom`. */
export function sweep(
  actor: KeyText,
  { collections, lastCollectionId, sweepFrom }: CollectionTable,
  rows: RowCache,
  limit: number,
): KeyText | undefined {
  if (sweepFrom === undefined) return undefined
  const live = collections
    .map(({ id }) => collectionRange(actor, id))
    .sort((a, b) => (a.from < b.from ? -1 : 1))
    .find(({ to }) => to > sweepFrom)
  const to = live?.from ?? collectionRange(actor, lastCollectionId).to
  const keys: KeyText[] = []
  rows.scan({ from: sweepFrom, to, reverse: false, limit }, (key) => keys.push(key))
  // A page of large rows is shorter than the limit, and the next one is not needed yet.
  if (keys.length === 0) return rows.hasMissed ? sweepFrom : live?.to
  rows.takeMisses()
  for (const key of keys) rows.set(key, undefined)
  return keys.at(-1)
}
