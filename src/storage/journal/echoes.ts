/**
 * Long values come to the journal twice: in a row of a log and, once applied, at the end of a row that stays. The second
 * time it is enough to say where they stand in the same file.
 *
 * Promises: the bytes were compared, so an echo is right whatever rows look like; short-lived rows, which are read where
 * they lie, are always written whole.
 */

import type { Bytes } from '../../base/bytes.ts'
import { isShortLived } from '../keyspace.ts'
import type { StoreOp } from '../store.ts'
import { type JournalOp, valuePlaces } from './batch-record.ts'

const WORTH_BYTES = 4 * 1024
/** More than a row of a log has before its entry's command. */
const HEAD_BYTES = 64
/** Of tails that wait for their echo: what is applied later than that is written again. */
const MOST_BYTES = 2 * 1024 * 1024
const MOST_TAILS = 128

interface Tail {
  readonly bytes: Bytes
  /** In the file. */
  readonly at: number
}

export class Echoes {
  /** The oldest first. */
  readonly #tails: Tail[] = []
  #bytes = 0

  /** A batch as it is to be written at this place of the file. */
  shorten(ops: readonly StoreOp[], at: number): readonly JournalOp[] {
    if (!ops.some(isLong)) return ops
    const short = ops.map((op) => (isLong(op) && !isShortLived(op.key) ? this.#echoOf(op) : op))
    for (const [i, place] of valuePlaces(short).entries()) {
      const op = ops[i] as StoreOp
      if (isLong(op) && isShortLived(op.key)) this.#note(op.value, at + place)
    }
    return short
  }

  /** Another file begins. */
  clear(): void {
    this.#forget(this.#tails.length)
  }

  #echoOf(op: Put): JournalOp {
    const found = this.#tails.findIndex(({ bytes }) => endsWith(op.value, bytes))
    const tail = this.#tails[found]
    if (tail === undefined) return op
    // Logs are applied in their order.
    this.#forget(found + 1)
    const { length } = tail.bytes
    return { type: 'echo', key: op.key, value: op.value.subarray(0, -length), at: tail.at, length }
  }

  #note(value: Bytes, at: number): void {
    const bytes = value.subarray(HEAD_BYTES)
    this.#tails.push({ bytes, at: at + HEAD_BYTES })
    this.#bytes += bytes.length
    while (this.#bytes > MOST_BYTES || this.#tails.length > MOST_TAILS) this.#forget(1)
  }

  #forget(count: number): void {
    for (const { bytes } of this.#tails.splice(0, count)) this.#bytes -= bytes.length
  }
}

type Put = Extract<StoreOp, { readonly type: 'put' }>

const isLong = (op: StoreOp): op is Put => op.type === 'put' && op.value.length >= WORTH_BYTES

/** One byte tells most of them apart. */
function endsWith(value: Bytes, tail: Bytes): boolean {
  const from = value.length - tail.length
  return from >= 0 && value[from] === tail[0] && Buffer.compare(value.subarray(from), tail) === 0
}
