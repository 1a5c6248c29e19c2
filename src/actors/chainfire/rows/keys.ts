/**
 * The keys of Chainfire's rows. They follow the group prefix of storage/keyspace.ts.
 *
 *     R | main (8) | sub (4)   a block of key versions, starting at this revision
 *     e | lease ID (8)         a lease
 */

import { type Bytes, getUint32, getUint64, putUint32, putUint64 } from '../../../base/bytes.ts'
import { putBigUint64 } from '../../../base/uint64.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'

/** The key of the row whose first version has this revision. */
export function revisionKey(keys: GroupKeys, main: number, sub: number): Bytes {
  const key = keys.key('R', 12)
  putUint64(key, keys.suffixOffset, main)
  putUint32(key, keys.suffixOffset + 8, sub)
  return key
}

export function decodeRevisionKey(
  keys: GroupKeys,
  key: Bytes,
): { readonly main: number; readonly sub: number } {
  return { main: getUint64(key, keys.suffixOffset), sub: getUint32(key, keys.suffixOffset + 8) }
}

export function leaseKey(keys: GroupKeys, id: bigint): Bytes {
  const key = keys.key('e', 8)
  putBigUint64(key, keys.suffixOffset, BigInt.asUintN(64, id))
  return key
}
