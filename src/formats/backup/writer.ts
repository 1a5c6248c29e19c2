/** Encodes records as a backup file. frames.ts has the layout. */

import { createHash } from 'node:crypto'
import { type Bytes, concatBytes, putUint32 } from '../../base/bytes.ts'
import { FIRST_VERSION } from '../../base/versions.ts'
import { Contents } from './contents.ts'
import { encodeFrame, MAGIC, PREAMBLE_BYTES, paddingAfter } from './frames.ts'
import type { BackupRecord } from './records.ts'

/**
 * Yields the file in pieces: one for each record, and the hash as the last. A record is requested
 * only when the previous piece has been taken. Throws `MalformedMessage` for a record that is too
 * large or out of order, and passes on the errors of `records`.
 */
export async function* writeBackup(
  records: AsyncIterable<BackupRecord> | Iterable<BackupRecord>,
  contents = new Contents(),
  clusterVersion = FIRST_VERSION,
): AsyncGenerator<Bytes, void> {
  const hash = createHash('sha256')
  let length = 0
  const hashed = (bytes: Bytes): Bytes => {
    hash.update(bytes)
    length += bytes.length
    return bytes
  }
  for await (const record of records) {
    contents.add(record)
    const frame = encodeFrame(record)
    yield hashed(length === 0 ? concatBytes(preamble(clusterVersion), frame) : frame)
  }
  yield hashed(encodeFrame({ type: 'manifest', ...contents.finish().manifest }))
  if (paddingAfter(length) > 0) yield hashed(new Uint8Array(paddingAfter(length)))
  yield hash.digest()
}

function preamble(clusterVersion: number): Bytes {
  const bytes = new Uint8Array(PREAMBLE_BYTES)
  bytes.set(MAGIC)
  putUint32(bytes, MAGIC.length, clusterVersion)
  return bytes
}
