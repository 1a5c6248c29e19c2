/**
 * The collections in an actor's record. Each gets a new ID with its first row, and the ID is part of its
 * rows' keys. Dropping a collection only forgets the ID, and a sweep deletes the rows later.
 */

import type { KeyText } from '../../base/bytes.ts'
import { collectionRange, deadLetterRow } from './keys.ts'
import type { ActorRecord } from './record.ts'
import type { ActorTransaction } from './transaction.ts'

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

/** Deletes up to `limit` dead letters of a former life, or rows of dropped collections. Returns the deleted rows. */
export function sweep(tx: ActorTransaction, limit: number) {
  const { record, rows } = tx
  const { sweepFrom } = record
  if (sweepFrom === undefined) return []
  const { to, next } = nextGarbage(rows.actor, record, sweepFrom)
  const page = rows.firstPage({ from: sweepFrom, to, reverse: false, limit })
  for (const { key } of page) rows.set(key, undefined)
  tx.update({ sweepFrom: page.at(-1)?.key ?? next })
  return page
}

/** The rows from `from` up to `to` are garbage, and more may be from `next` on. */
function nextGarbage(actor: KeyText, record: ActorRecord, from: KeyText) {
  const { collections, lastCollectionId, previousGeneration } = record
  const first = collectionRange(actor, 0).from
  if (from < first)
    return { to: deadLetterRow(actor, (previousGeneration?.lastSequence ?? 0) + 1), next: first }
  const live = collections
    .map(({ id }) => collectionRange(actor, id))
    .sort((a, b) => (a.from < b.from ? -1 : 1))
    .find(({ to }) => to > from)
  return { to: live?.from ?? collectionRange(actor, lastCollectionId).to, next: live?.to }
}
