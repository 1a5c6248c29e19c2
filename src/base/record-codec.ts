/** The format of records in the system group: a version byte, followed by a msgpack tuple. */

import { Packr } from 'msgpackr'
import type { Bytes } from '../base/bytes.ts'
import { encodeChecked, MalformedMessage, type Schema } from '../base/schema.ts'

const VERSION = 1
/** The msgpack settings of everything that is replicated or stored. */
export const packr = new Packr({ useRecords: false, int64AsType: 'bigint' })

export interface RecordShape<T> {
  /** Throws `MalformedMessage` for a record that `decode` would reject. */
  encode(record: T): Bytes
  decode(bytes: Bytes): T
}

export function recordOf<T>(schema: Schema<T>): RecordShape<T> {
  return {
    encode(record) {
      const packed = packr.pack(encodeChecked(schema, record))
      const bytes = new Uint8Array(packed.byteLength + 1)
      bytes[0] = VERSION
      bytes.set(packed, 1)
      return bytes
    },
    decode(bytes) {
      if (bytes[0] !== VERSION) throw new MalformedMessage('version', `${VERSION}, not ${bytes[0]}`)
      return schema.decode(packr.unpack(bytes.subarray(1)))
    },
  }
}
