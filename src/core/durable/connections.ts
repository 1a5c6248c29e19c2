/**
 * An actor's connections, which are rows of a hidden collection. The commit that adds a row runs `onConnect`, and the one
 * that removes it leaves a task for `onDisconnect`. So each runs once, and a failure of the second is retried or kept.
 */

import { encodeRowKey } from './collection-keys.ts'
import { OwnCollection } from './own-collections.ts'
import type { ActorRecord } from './record.ts'
import type { TaskRows } from './tasks.ts'

/** The name of that collection. */
export const CONNECTIONS = '$connections'
/** The names under which `onConnect` and `onDisconnect` run. */
export const CONNECT = '$connect'
export const DISCONNECT = '$disconnect'

/** Each row has a `Connection`, by its ID. */
export const connectionRows = new OwnCollection(CONNECTIONS)

export const readConnection = (record: ActorRecord, rows: TaskRows, id: string) =>
  connectionRows.get(record, rows, encodeRowKey(id))
