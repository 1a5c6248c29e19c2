/**
 * zstd on libuv's threads, by compressors that are kept: a stream for each, whose every write ends a frame.
 *
 * Promises: one answer for each question, also when those threads all wait for a disk; nothing queues here.
 */

import { constants, createZstdCompress } from 'node:zlib'
import type { Bytes } from '../base/bytes.ts'
import { ByteWriter } from '../wire/byte-writer.ts'
import { LONG_COMMAND } from '../wire/long-command.ts'
import { ZSTD_LEVEL } from '../wire/zstd-engine.ts'

/** A thread hears that they are done only after it has read all its sockets, so they are more than there are threads. */
export const COMPRESSORS = 16
export const PATIENCE_MS = 250
/** More than the worst input becomes. */
const OUTPUT_BYTES = LONG_COMMAND + LONG_COMMAND / 64
const STREAM = {
  ...ZSTD_LEVEL,
  flush: constants.ZSTD_e_end,
  chunkSize: OUTPUT_BYTES,
  highWaterMark: OUTPUT_BYTES,
}
/**
 * A stream writes over its last frame. No part of Node's documented face: without it each fills one buffer after another,
 * and these live long enough to grow old, 80 MB of them.
 */
const REWOUND = { _outOffset: 0 }

type Done = (frame: Bytes | undefined) => void

export class ZstdPool {
  readonly #free: Compressor[] = []
  #made = 0

  /**
   * One frame of all parts, good until `done` returns. They are copied at once, and have `LONG_COMMAND` bytes at most.
   * Undefined: the caller must do it, for no compressor is free, or it failed or took too long.
   */
  compress(parts: readonly Bytes[], done: Done): void {
    const compressor = this.#free.pop() ?? this.#make()
    if (compressor === undefined) {
      done(undefined)
      return
    }
    let isAwaited = true
    const timer = setTimeout(() => {
      isAwaited = false
      done(undefined)
    }, PATIENCE_MS)
    compressor.compress(parts, (frame) => {
      clearTimeout(timer)
      if (isAwaited) done(frame)
      this.#free.push(compressor)
    })
  }

  #make(): Compressor | undefined {
    if (this.#made === COMPRESSORS) return undefined
    this.#made++
    return new Compressor()
  }
}

class Compressor {
  readonly #input = new Uint8Array(LONG_COMMAND)
  // One that fails never answers, and so is not asked again.
  readonly #stream = createZstdCompress(STREAM).on('error', () => {})

  compress(parts: readonly Bytes[], done: Done): void {
    const into = new ByteWriter(this.#input)
    for (const part of parts) into.bytes(part)
    const stream = Object.assign(this.#stream, REWOUND)
    stream.write(into.written, (error) => {
      if (!error) done(stream.read(stream.readableLength) ?? undefined)
    })
  }
}
