import type { Bytes } from '../base/bytes.ts'

/** Converts a key to a string that sorts in the same order, for use in maps. */
export const keyToString = (key: Bytes): string =>
  Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1')
