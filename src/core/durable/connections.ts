/**
 * An actor's connections, which are rows of a hidden collection. The commit that adds a row runs `onConnect`, and the one
 * that removes it leaves a task for `onDisconnect`. So each runs once, and a failure of the second is retried or kept.
 */

import type { KeyText } from '../../base/bytes.ts'
import { encodeRowKey } from './collection-keys.ts'
import { collectionRange } from './keys.ts'
import { MAX_COLLECTIONS } from './limits.ts'
import { type ActorRecord, rowRecord } from './record.ts'
import type { TaskRows } from './tasks.ts'

/** The name of that collection. */
export const CONNECTIONS = '$connections'
/** The names under which `onConnect` and `onDisconnect` run. */
export const CONNECT = '$connect'
export const DISCONNECT = '$disconnect'

const tableOf = ({ collections }: Pick<ActorRecord, 'collections'>) =>
  collections.find(({ name }) => name === CONNECTIONS)

export const hasConnections = (record: ActorRecord): boolean => (tableOf(record)?.count ?? 0) > 0

export const hasSpaceForConnections = (record: ActorRecord): boolean =>
  tableOf(record) !== undefined || record.collections.length < MAX_COLLECTIONS

/** The rows of all connections. No collection has the ID 0. */
export const connectionRange = (actor: KeyText, record: ActorRecord) =>
  collectionRange(actor, tableOf(record)?.id ?? 0)

const connectionRow = (actor: KeyText, record: ActorRecord, id: string): KeyText =>
  connectionRange(actor, record).from + encodeRowKey(id)

/** Returns the `Connection` as JSON. */
export function readConnection(record: ActorRecord, rows: TaskRows, id: string) {
  if (!hasConnections(record)) return undefined
  const value = rows.get(connectionRow(rows.actor, record, id))
  return value && rowRecord.decode(value).json
}

export function addConnection(before: ActorRecord, rows: TaskRows, id: string, json: string) {
  const record = tableOf(before) === undefined ? withTable(before) : before
  rows.set(connectionRow(rows.actor, record, id), rowRecord.encode({ version: 0, json }))
  return count(record, 1)
}

export function removeConnection(record: ActorRecord, rows: TaskRows, id: string): ActorRecord {
  rows.set(connectionRow(rows.actor, record, id), undefined)
  return count(record, -1)
}

function withTable(record: ActorRecord): ActorRecord {
  const id = record.lastCollectionId + 1
  const collections = [...record.collections, { name: CONNECTIONS, id, count: 0 }]
  return { ...record, collections, lastCollectionId: id }
}

const count = (record: ActorRecord, change: number): ActorRecord => ({
  ...record,
  collections: record.collections.map((each) =>
    each.name === CONNECTIONS ? { ...each, count: each.count + change } : each,
  ),
})
