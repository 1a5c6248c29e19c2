/** Key ranges, as callers specify them. */

import { type Bytes, compareBytes, EMPTY, prefixEnd } from '../../base/bytes.ts'
import { bytesOf, type Text } from '../shapes.ts'

/** The intersection of the given bounds. Without bounds, all keys. */
export interface Range {
  /** Inclusive. */
  readonly from?: Text | undefined
  /** Exclusive. */
  readonly to?: Text | undefined
  readonly prefix?: Text | undefined
}

/** An empty `endKey` means unbounded. */
export function rangeOf({ from, to, prefix = EMPTY }: Range): { startKey: Bytes; endKey: Bytes } {
  const [first, last] = [bytesOf(prefix), prefixEnd(bytesOf(prefix)) ?? EMPTY]
  const [startKey, endKey] = [bytesOf(from ?? EMPTY), bytesOf(to ?? EMPTY)]
  return {
    startKey: compareBytes(startKey, first) > 0 ? startKey : first,
    endKey: endKey.length === 0 || isBefore(last, endKey) ? last : endKey,
  }
}

/** Compares end keys, where empty means unbounded. */
const isBefore = (a: Bytes, b: Bytes): boolean => a.length > 0 && compareBytes(a, b) < 0
