/**
 * One batch as it lies in the journal: found whole, or not at all.
 *
 * Layout: sign of its file (8) | length of the operations (4) | their CRC-32 (4) | operations, each:
 * key, sized (4) | length of the value and one, or 0 for a deletion (4) | value. An echo has, behind its key:
 * 0xffffffff (4) | where the end of its value stands in the file (4) | how long that is (4) | the beginning, sized (4).
 */

import { crc32 } from '@node-rs/crc32'
import { type Bytes, concatBytes, equalBytes } from '../../base/bytes.ts'
import { ByteReader } from '../../wire/byte-reader.ts'
import { ByteWriter } from '../../wire/byte-writer.ts'
import type { StoreOp } from '../store.ts'
import { SIGN_BYTES } from './files.ts'

const HEAD_BYTES = SIGN_BYTES + 8
/** The two lengths of an operation. */
const LENGTHS_BYTES = 8
const ECHO = 0xffffffff
const ECHO_BYTES = 12

/** A put whose value goes on with bytes of an earlier batch in the same file (`echoes.ts`). */
interface Echo {
  readonly type: 'echo'
  readonly key: Bytes
  readonly value: Bytes
  readonly at: number
  readonly length: number
}

export type JournalOp = StoreOp | Echo

/** What a batch takes in its file. */
export function recordBytes(ops: readonly JournalOp[]): number {
  let bytes = HEAD_BYTES
  for (const op of ops) bytes += opBytes(op)
  return bytes
}

/** Fills a record's room. */
export function packBatch(record: Bytes, sign: Bytes, ops: readonly JournalOp[]): void {
  const into = new ByteWriter(record, HEAD_BYTES)
  for (const op of ops) {
    into.sized(op.key)
    if (op.type === 'echo') {
      for (const word of [ECHO, op.at, op.length]) into.uint32(word)
      into.sized(op.value)
      continue
    }
    into.uint32(op.type === 'put' ? op.value.length + 1 : 0)
    if (op.type === 'put') into.bytes(op.value)
  }
  into.end()
  const head = new ByteWriter(record)
  head.bytes(sign)
  head.uint32(record.length - HEAD_BYTES)
  head.uint32(crc32(record.subarray(HEAD_BYTES)))
}

/** Where the value of each operation stands in the record; of a deletion, where it would. */
export function valuePlaces(ops: readonly JournalOp[]): readonly number[] {
  let end = HEAD_BYTES
  return ops.map((op) => {
    end += opBytes(op)
    return end - valueBytes(op)
  })
}

/** The record that begins there; undefined if no whole one does. */
export function recordAt(file: Bytes, sign: Bytes, at: number): Bytes | undefined {
  if (at + HEAD_BYTES > file.length) return undefined
  const head = new ByteReader(file.subarray(at, at + HEAD_BYTES))
  if (!equalBytes(head.bytes(SIGN_BYTES), sign)) return undefined
  const end = at + HEAD_BYTES + head.uint32()
  if (end > file.length) return undefined
  const sum = crc32(file.subarray(at + HEAD_BYTES, end))
  return sum === head.uint32() ? file.subarray(at, end) : undefined
}

/** The operations of a record, with views into it. All before it in its file are whole. */
export function opsIn(record: Bytes, file: Bytes): StoreOp[] {
  const from = new ByteReader(record, HEAD_BYTES)
  const ops: StoreOp[] = []
  while (from.left > 0) {
    const key = from.sized()
    const length = from.uint32()
    if (length === 0) ops.push({ type: 'delete', key })
    else if (length === ECHO) ops.push({ type: 'put', key, value: echoed(from, file) })
    else ops.push({ type: 'put', key, value: from.bytes(length - 1) })
  }
  return ops
}

function echoed(from: ByteReader, file: Bytes): Bytes {
  const at = from.uint32()
  const tail = file.subarray(at, at + from.uint32())
  return concatBytes(from.sized(), tail)
}

const opBytes = (op: JournalOp): number =>
  LENGTHS_BYTES + (op.type === 'echo' ? ECHO_BYTES : 0) + op.key.length + valueBytes(op)
const valueBytes = (op: JournalOp): number => (op.type === 'delete' ? 0 : op.value.length)
