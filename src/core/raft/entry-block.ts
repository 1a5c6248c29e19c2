/**
 * The encoding of consecutive entries in log rows and append messages. Indexes are implicit: the
 * first is stored outside the block.
 *
 * Layout of each entry: term (8) | kind (1) | data length (4) | data.
 */

import { assert } from '../../base/assert.ts'
import { type Bytes, EMPTY, getUint32, putUint32, putUint64 } from '../../base/bytes.ts'
import { bytes, count, MalformedMessage, type Schema } from '../../base/schema.ts'

export interface Entry {
  readonly term: number
  readonly index: number
  /**
   * A `noop` starts a leader's term (6.4). The data of a `config` entry comes from
   * `encodeConfiguration`.
   */
  readonly kind: 'noop' | 'data' | 'config'
  readonly data: Bytes
}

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

/** An entry carries one command, and the API rejects requests above 1.5 MiB. */
const MAX_APPEND_BYTES = 4 * 1024 * 1024
const block = bytes(MAX_APPEND_BYTES)

/** A leader sends the same entries to each follower in turn, so the last block is cached. */
let cached: { readonly entries: readonly Entry[]; readonly block: Bytes } = {
  entries: [],
  block: EMPTY,
}

function encodeBlock(entries: readonly Entry[]): Bytes {
  // Entries are immutable and consecutive, so comparing both ends is enough.
  const last = cached.entries
  const isCached =
    entries.length === last.length && entries[0] === last[0] && entries.at(-1) === last.at(-1)
  if (!isCached) cached = { entries, block: encodeEntries(entries) }
  return cached.block
}

/** The first index and one block of bytes, because an append can carry hundreds of entries. */
export const entriesSchema: Schema<readonly Entry[]> = {
  encode: (value) => [value[0]?.index ?? 0, encodeBlock(value)],
  decode(tuple) {
    const expected = 'the index of a first entry and a block of entries'
    if (!Array.isArray(tuple) || tuple.length !== 2) throw new MalformedMessage('', expected)
    const decoded = decodeEntries(block.decode(tuple[1]), count.decode(tuple[0]))
    if (decoded === undefined) throw new MalformedMessage('', expected)
    return decoded
  },
}
