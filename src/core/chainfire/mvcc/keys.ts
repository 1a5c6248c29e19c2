/** The in-memory representation of keys and key ranges. */

import { type Bytes, type KeyText, keyText } from '../../../base/bytes.ts'

export interface KeySpan {
  readonly from: KeyText
  /** Exclusive. Undefined means no upper bound. */
  readonly to: KeyText | undefined
  readonly single: boolean
}

/**
 * Interprets etcd's `key` and `rangeEnd`. An empty end selects one key, `\0` selects all keys from
 * `key` on, and any other end is exclusive.
 */
export function spanOf(key: Bytes, rangeEnd: Bytes): KeySpan {
  const from = keyText(key)
  if (rangeEnd.length === 0) return { from, to: successor(from), single: true }
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { from, to: undefined, single: false }
  return { from, to: keyText(rangeEnd), single: false }
}

export function spanIsEmpty(span: KeySpan): boolean {
  return span.to !== undefined && span.to <= span.from
}

export function spanContains(span: KeySpan, key: KeyText): boolean {
  return key >= span.from && (span.to === undefined || key < span.to)
}

/** Returns the smallest key greater than `text`. */
export function successor(text: KeyText): KeyText {
  return `${text}\0`
}
