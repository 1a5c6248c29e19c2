/** The format of records in the system group: a version byte, followed by a msgpack tuple. */

import type { Bytes } from '../base/bytes.ts'
import { encodeChecked, MalformedMessage, type Schema } from '../base/schema.ts'
import { pack, unpackTrusted } from './msgpack.ts'

const VERSION = 1

export interface RecordCodec<T> {
  /** Throws `MalformedMessage` for a record that `decode` would reject. */
  encode(record: T): Bytes
  decode(bytes: Bytes): T
}

export function recordCodec<T>(schema: Schema<T>): RecordCodec<T> {
  return {
    encode(record) {
      const bytes = pack(encodeChecked(schema, record), 1)
      bytes[0] = VERSION
      return bytes
    },
    decode(bytes) {
      if (bytes[0] !== VERSION) throw new MalformedMessage('version', `${VERSION}, not ${bytes[0]}`)
      return schema.decode(unpackTrusted(bytes.subarray(1)))
    },
  }
}
