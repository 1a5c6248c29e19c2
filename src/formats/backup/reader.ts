/** Decodes and verifies a backup file, holding one frame at a time. frames.ts has the layout. */

import { createHash } from 'node:crypto'
import { type Bytes, EMPTY, equalBytes, getUint32 } from '../../base/bytes.ts'
import { MalformedMessage } from '../../base/schema.ts'
import { FIRST_VERSION, VERSIONS, versionMismatch } from '../../base/versions.ts'
import { Contents } from './contents.ts'
import {
  decodeFrame,
  encodeFrame,
  FRAME_HEADER_BYTES,
  frameBytes,
  HASH_BYTES,
  hasValidCrc,
  MAGIC,
  PREAMBLE_BYTES,
  paddingAfter,
} from './frames.ts'
import type { BackupHeader, BackupRecord, Manifest } from './records.ts'

/** The input is not an intact backup. The message is a predicate: put the file's name before it. */
export class InvalidBackup extends Error {
  override readonly name = 'InvalidBackup'
}

/** Describes a backup that has been verified. */
export interface BackupSummary {
  readonly header: BackupHeader
  readonly manifest: Manifest
  /** The size of the file. */
  readonly bytes: number
  /** The hash at the end of the file, in hex. */
  readonly sha256: string
}

type Source = AsyncIterable<Bytes> | Iterable<Bytes>

/**
 * Passes each record to `onRecord` and waits for it. A record has a valid checksum and is in order,
 * but the file is known to be intact only once the promise resolves. Keys and values are views of
 * the source's chunks, which the source must not reuse.
 *
 * Rejects with `InvalidBackup`, or with an error of `source` or `onRecord`.
 */
export async function readBackup(
  source: Source,
  onRecord: (record: BackupRecord) => void | Promise<void> = () => {},
): Promise<BackupSummary> {
  const input = new Input(source)
  try {
    await readPreamble(input)
    const contents = new Contents()
    for (;;) {
      const offset = input.offset
      const record = await readFrame(input)
      if (record.type === 'manifest') {
        const { header, manifest } = atOffset(offset, () => contents.finish())
        const expected = atOffset(offset, () => encodeFrame({ type: 'manifest', ...manifest }))
        if (!equalBytes(encodeFrame(record), expected)) {
          throw damaged(offset, 'the manifest does not match the records')
        }
        const sha256 = await readTrailer(input)
        return { header, manifest, bytes: input.offset, sha256 }
      }
      atOffset(offset, () => contents.add(record))
      await onRecord(record)
    }
  } finally {
    await input.close()
  }
}

/** Files that are mistaken for a backup: an offset, the bytes there in hex, and the message. */
const FOREIGN_FILES = [
  [
    16,
    'edda0ced',
    'is a snapshot of etcd (a bbolt database), not a Plasma backup; restore it with "etcdutl snapshot restore", start etcd on it, and run "plasma import --from-etcd"',
  ],
  [0, '1f8b', 'is compressed with gzip; decompress it first'],
  [0, '28b52ffd', 'is compressed with zstd; decompress it first'],
  [0, 'fd377a585a00', 'is compressed with xz; decompress it first'],
] as const
const SIGNATURE_BYTES = 20

async function readPreamble(input: Input): Promise<void> {
  const start = await input.peek(SIGNATURE_BYTES)
  if (start.length === 0) throw new InvalidBackup('is empty')
  const magic = start.subarray(0, MAGIC.length)
  if (!equalBytes(magic, MAGIC.subarray(0, magic.length))) {
    const hex = Buffer.from(start).toString('hex')
    const known = FOREIGN_FILES.find(([offset, bytes]) => hex.startsWith(bytes, offset * 2))
    throw new InvalidBackup(known?.[2] ?? 'is not a Plasma backup; "plasma backup" creates one')
  }
  const version = getUint32(await input.take(PREAMBLE_BYTES), MAGIC.length)
  const mismatch = versionMismatch(
    'is a backup that',
    version,
    { ...VERSIONS, min: FIRST_VERSION },
    'restore it with Plasma 0.4.0, run plasma upgrade finalize, deploy your code again with that release, and take a new backup',
  )
  if (mismatch !== undefined) throw new InvalidBackup(mismatch)
}

async function readFrame(input: Input): Promise<ReturnType<typeof decodeFrame>> {
  const { offset } = input
  const header = await input.peek(FRAME_HEADER_BYTES)
  if (header.length < FRAME_HEADER_BYTES) throw truncated(offset + header.length)
  const frame = await input.take(atOffset(offset, () => frameBytes(header)))
  if (!hasValidCrc(frame)) throw damaged(offset, 'the checksum of the record does not match')
  return atOffset(offset, () => decodeFrame(frame))
}

async function readTrailer(input: Input): Promise<string> {
  await input.take(paddingAfter(input.offset))
  const { offset } = input
  const sha256 = input.digest()
  if (!equalBytes(await input.take(HASH_BYTES), sha256)) {
    throw damaged(offset, 'the SHA-256 of the file does not match')
  }
  if ((await input.peek(1)).length > 0) throw damaged(input.offset, 'data follows its end')
  return sha256.toString('hex')
}

const truncated = (length: number): InvalidBackup =>
  new InvalidBackup(`is truncated: it ends after ${length} bytes; use another copy or backup`)

const damaged = (offset: number, problem: string): InvalidBackup =>
  new InvalidBackup(`is damaged at byte ${offset}: ${problem}; use another copy or backup`)

function atOffset<T>(offset: number, run: () => T): T {
  try {
    return run()
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw damaged(offset, `${error.path || 'the record'} must be ${error.expected}`)
  }
}

/** Reads exact numbers of bytes from chunks of any size, and hashes them. */
class Input {
  /** The number of bytes taken. */
  offset = 0
  readonly #chunks: AsyncIterator<Bytes> | Iterator<Bytes>
  readonly #hash = createHash('sha256')
  #buffer = EMPTY

  constructor(source: Source) {
    this.#chunks =
      Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]()
  }

  /** Returns fewer bytes only at the end of the input. */
  async peek(length: number): Promise<Bytes> {
    if (this.#buffer.length < length) {
      const parts = this.#buffer.length > 0 ? [this.#buffer] : []
      for (let size = this.#buffer.length; size < length; ) {
        const { done, value } = await this.#chunks.next()
        if (done) break
        parts.push(value)
        size += value.length
      }
      this.#buffer = parts.length === 1 ? (parts[0] as Bytes) : Buffer.concat(parts)
    }
    return this.#buffer.subarray(0, length)
  }

  async take(length: number): Promise<Bytes> {
    const bytes = await this.peek(length)
    if (bytes.length < length) throw truncated(this.offset + bytes.length)
    this.#buffer = this.#buffer.subarray(length)
    this.#hash.update(bytes)
    this.offset += length
    return bytes
  }

  /** The SHA-256 of the bytes taken so far. */
  digest(): Buffer {
    return this.#hash.copy().digest()
  }

  async close(): Promise<void> {
    await this.#chunks.return?.()
  }
}
