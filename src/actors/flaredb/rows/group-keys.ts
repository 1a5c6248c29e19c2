/**
 * The keys of a region's metadata rows. They follow the group prefix of storage/keyspace.ts.
 *
 *     d                 the region descriptor
 *     s | session (8)   the recorded results of a session's writes, for deduplication
 *     v                 the replica's state in an eventual namespace
 */

import { type Bytes, putBigUint64 } from '../../../base/bytes.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'

export const descriptorKey = (keys: GroupKeys): Bytes => keys.key('d')

export const eventualStateKey = (keys: GroupKeys): Bytes => keys.key('v')

export function sessionKey(keys: GroupKeys, id: bigint): Bytes {
  const key = keys.key('s', 8)
  putBigUint64(key, keys.suffixOffset, id)
  return key
}
