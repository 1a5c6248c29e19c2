/**
 * The encoding of consecutive entries in log rows and append messages. Indexes are implicit: the
 * first is stored outside the block.
 *
 * Layout of each entry: term (8) | kind (1) | data length (4) | data.
 */

import { assert } from '../../base/assert.ts'
import { type Bytes, getUint32, putUint32, putUint64 } from '../../base/bytes.ts'
import type { Entry } from './types.ts'

const HEADER_BYTES = 13
const KINDS = ['noop', 'data', 'config'] as const

export const encodedEntryBytes = (entry: Entry): number => HEADER_BYTES + entry.data.length

export function encodeEntries(entries: readonly Entry[]): Bytes {
  let bytes = 0
  for (const entry of entries) bytes += encodedEntryBytes(entry)
  const block = new Uint8Array(bytes)
  encodeEntriesInto(block, 0, entries, 0, entries.length)
  return block
}

/** Encodes `entries[from]` up to but excluding `entries[to]` into `block`, starting at `offset`. */
export function encodeEntriesInto(
  block: Bytes,
  offset: number,
  entries: readonly Entry[],
  from: number,
  to: number,
): void {
  let next = offset
  for (let i = from; i < to; i++) {
    const { term, kind, data } = entries[i] as Entry
    const number = KINDS.indexOf(kind)
    assert(number >= 0, 'the entry kind is known')
    putUint64(block, next, term)
    block[next + 8] = number
    putUint32(block, next + 9, data.length)
    block.set(data, next + HEADER_BYTES)
    next += HEADER_BYTES + data.length
  }
}

/**
 * Decodes a block whose first entry has index `first`. The data aliases `block`. Returns undefined
 * if it is malformed.
 */
export function decodeEntries(block: Bytes, first: number): Entry[] | undefined {
  const entries: Entry[] = []
  for (let offset = 0; offset < block.length; ) {
    if (offset + HEADER_BYTES > block.length) return undefined
    const term = getUint32(block, offset) * 2 ** 32 + getUint32(block, offset + 4)
    const kind = KINDS[block[offset + 8] as number]
    const dataStart = offset + HEADER_BYTES
    const end = dataStart + getUint32(block, offset + 9)
    if (!Number.isSafeInteger(term) || kind === undefined || end > block.length) return undefined
    const data = block.subarray(dataStart, end)
    entries.push({ term, index: first + entries.length, kind, data })
    offset = end
  }
  return entries
}
