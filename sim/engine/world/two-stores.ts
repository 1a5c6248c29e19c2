/** Which rows would lie in a log of its own, if log and data were two stores. See storage/keyspace.ts. */

import type { Bytes } from '../../../src/base/bytes.ts'
import { batchRingKey, groupSection } from '../../../src/storage/keyspace.ts'

const [RING_ROWS] = batchRingKey(0, 0)
const LOG_ROOMS: ReadonlySet<string | undefined> = new Set(['h', 'c', 'l'])

/** Hard state, log start, entries and the batch ring; all else is data. */
export function isLogKey(key: Bytes): boolean {
  return key[0] === RING_ROWS || LOG_ROOMS.has(groupSection(key))
}
