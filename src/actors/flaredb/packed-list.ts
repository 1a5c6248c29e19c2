/**
 * Lists of rows as one byte string: a message with a thousand rows is one tuple with one field, and not thousands
 * of tuples that are made, packed, walked and unpacked one by one.
 *
 *     rows (4) | each: key, sized | value, sized | version (8) | expiry (8)
 *     writes (4) | each: flags (1) | key, sized | value, sized | time to live (8) | expected version (8) | expiry (8), each if flagged
 *
 * Promises what a schema promises: bounds are checked on the way in, and decoded byte strings lie in the list's.
 */

import { ByteReader } from '../../base/byte-reader.ts'
import { ByteWriter } from '../../base/byte-writer.ts'
import type { Bytes } from '../../base/bytes.ts'
import { bytes, MalformedMessage, type Schema } from '../../base/schema.ts'
import { Slab } from '../../base/slab.ts'
import { type FoundRow, timestamp, type WriteOp } from '../../core/flaredb/region/types.ts'

export interface ListLimits {
  readonly items: number
  readonly keyBytes: number
  readonly valueBytes: number
}

interface Item {
  readonly key: Bytes
  readonly value: Bytes
}

interface Packing<T extends Item> {
  /** Beside key and value. */
  extraBytes(item: T): number
  write(into: ByteWriter, item: T): void
  read(from: ByteReader): T
}

const COUNT_BYTES = 4
const SIZES_BYTES = 8
const VERSION_BYTES = 8
const EXPIRY_BYTES = 8

const DELETE = 0x01
const HAS_TTL = 0x02
const HAS_EXPECT = 0x04
const HAS_EXPIRY = 0x08
const FLAGS_KNOWN = DELETE | HAS_TTL | HAS_EXPECT | HAS_EXPIRY

const block = bytes(Number.MAX_SAFE_INTEGER)
/** They live until the frame that carries them is packed. */
const slab = new Slab()

function packed<T extends Item>(packing: Packing<T>, limits: ListLimits): Schema<readonly T[]> {
  return {
    encode(items) {
      let length = COUNT_BYTES
      for (const item of items) length += bytesOf(packing, item)
      const into = new ByteWriter(slab.take(length))
      into.uint32(items.length)
      for (const item of items) packing.write(into, item)
      return into.end()
    },
    decode(it) {
      const from = new ByteReader(block.decode(it))
      const count = from.uint32()
      if (count > limits.items || count * SIZES_BYTES > from.left) {
        throw new MalformedMessage('', `a list of at most ${limits.items}, as long as it says`)
      }
      const items: T[] = new Array(count)
      for (let i = 0; i < count; i++) items[i] = checked(packing.read(from), limits)
      from.end()
      return items
    },
  }
}

const bytesOf = <T extends Item>(packing: Packing<T>, item: T): number =>
  SIZES_BYTES + item.key.length + item.value.length + packing.extraBytes(item)

function checked<T extends Item>(item: T, { keyBytes, valueBytes }: ListLimits): T {
  if (item.key.length <= keyBytes && item.value.length <= valueBytes) return item
  throw new MalformedMessage('', `of keys of ${keyBytes} bytes and values of ${valueBytes} at most`)
}

const FOUND_ROW: Packing<FoundRow> = {
  extraBytes: () => VERSION_BYTES + EXPIRY_BYTES,
  write(into, { key, value, version, expiryMs }) {
    into.sized(key)
    into.sized(value)
    into.uint64(version)
    into.count(expiryMs)
  },
  read(from) {
    return {
      key: from.sized(),
      value: from.sized(),
      version: timestamp(from.uint64()),
      expiryMs: from.count(),
    }
  },
}

const WRITE_OP: Packing<WriteOp> = {
  extraBytes: ({ ttlMs, expect, expiryMs }) =>
    1 + (ttlMs === 0 ? 0 : 8) + (expect === undefined ? 0 : 8) + (expiryMs ? EXPIRY_BYTES : 0),
  write(into, { key, action, value, ttlMs, expect, expiryMs }) {
    into.byte(
      (action === 'delete' ? DELETE : 0) |
        (ttlMs === 0 ? 0 : HAS_TTL) |
        (expect === undefined ? 0 : HAS_EXPECT) |
        (expiryMs ? HAS_EXPIRY : 0),
    )
    into.sized(key)
    into.sized(value)
    if (ttlMs !== 0) into.count(ttlMs)
    if (expect !== undefined) into.uint64(expect)
    if (expiryMs) into.count(expiryMs)
  },
  read(from) {
    const flags = from.byte()
    if ((flags & ~FLAGS_KNOWN) !== 0) throw new MalformedMessage('', 'of known flags')
    return {
      key: from.sized(),
      action: (flags & DELETE) === 0 ? 'put' : 'delete',
      value: from.sized(),
      ttlMs: (flags & HAS_TTL) === 0 ? 0 : from.count(),
      expect: (flags & HAS_EXPECT) === 0 ? undefined : timestamp(from.uint64()),
      ...((flags & HAS_EXPIRY) !== 0 && { expiryMs: from.count() }),
    }
  },
}

export const packedRows = (limits: ListLimits): Schema<readonly FoundRow[]> =>
  packed(FOUND_ROW, limits)

export const packedWrites = (limits: ListLimits): Schema<readonly WriteOp[]> =>
  packed(WRITE_OP, limits)
