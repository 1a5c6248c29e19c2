/** The latest chunks that one attempt of an effect has published, as JSON texts. They are numbered from 0. */

import { MAX_STREAM_BYTES, utf8Length } from './limits.ts'

/** What a chunk counts besides its text. */
const CHUNK_BYTES = 16
export const MAX_CHUNKS = MAX_STREAM_BYTES / CHUNK_BYTES
/** A full log drops a quarter at once, so that appending stays cheap. */
const KEPT_BYTES = (3 / 4) * MAX_STREAM_BYTES

/** Consecutive chunks on their way to a host. */
export interface ChunkRange {
  /** The name of the effect. */
  readonly name: string
  readonly from: number
  readonly texts: readonly string[]
  /** The sender has no earlier ones. */
  readonly isWhole: boolean
  /** The attempt has ended. */
  readonly isDone: boolean
}

const sizeOf = (text: string): number => CHUNK_BYTES + utf8Length(text)

export class ChunkLog {
  /** The number of the oldest chunk that is kept. */
  first: number
  bytes = 0
  /** Nothing was appended after the last call of `since`. */
  isRead = true
  readonly #texts: string[] = []

  constructor(first = 0) {
    this.first = first
  }

  /** The number of the next chunk. */
  get end(): number {
    return this.first + this.#texts.length
  }

  append(text: string): void {
    this.isRead = false
    this.#texts.push(text)
    this.bytes += sizeOf(text)
    if (this.bytes <= MAX_STREAM_BYTES) return
    let dropped = 0
    while (this.bytes > KEPT_BYTES) this.bytes -= sizeOf(this.#texts[dropped++] as string)
    this.#texts.splice(0, dropped)
    this.first += dropped
  }

  /** The chunks from this number on, as far as they are kept. */
  since(number: number): Pick<ChunkRange, 'from' | 'texts' | 'isWhole'> {
    this.isRead = true
    const from = Math.max(number, this.first)
    return { from, texts: this.#texts.slice(from - this.first), isWhole: from === this.first }
  }
}
