/** A list that is encoded as one buffer, at a third of the cost of a msgpack tuple per item. */

import { ByteReader, ByteWriter } from './binary.ts'
import { bytes, MalformedMessage, type Schema } from './schema.ts'
import { Slab } from './slab.ts'

interface ItemCodec<T> {
  /** The encoded size. */
  bytes(item: T): number
  write(writer: ByteWriter, item: T): void
  /** Throws `MalformedMessage`. */
  read(reader: ByteReader): T
}

const COUNT_BYTES = 4

const block = bytes(Number.MAX_SAFE_INTEGER)
/** Encoded lists are short-lived: they are copied into a frame. */
const slab = new Slab()

/** The layout is: count (4) | items. Decoded byte fields alias the buffer. */
export function packedList<T>(max: number, codec: ItemCodec<T>): Schema<readonly T[]> {
  return {
    encode(items) {
      let length = COUNT_BYTES
      for (const item of items) length += codec.bytes(item)
      const writer = new ByteWriter(slab.allocate(length))
      writer.uint32(items.length)
      for (const item of items) codec.write(writer, item)
      return writer.end()
    },
    decode(input) {
      const reader = new ByteReader(block.decode(input))
      const count = reader.uint32()
      if (count > max || count > reader.remaining) {
        throw new MalformedMessage('', `a complete list of at most ${max} items`)
      }
      const items: T[] = new Array(count)
      for (let i = 0; i < count; i++) items[i] = codec.read(reader)
      reader.end()
      return items
    },
  }
}
