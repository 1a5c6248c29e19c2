/**
 * One zstd compressor for the life of a thread. Node's `zstdCompressSync` makes a stream, its tables and a buffer for each
 * call, which takes as long as compressing 4 KiB, and has no way to keep them; so this drives a stream's handle as that
 * function does. The handle is no part of Node's documented face: where it is not as expected, that function does the work.
 */

import { constants, createZstdCompress, zstdCompressSync } from 'node:zlib'
import type { Bytes } from '../base/bytes.ts'

export const ZSTD_LEVEL = {
  params: {
    // Those below take about as long, and leave half as much again of a record.
    [constants.ZSTD_c_compressionLevel]: 1,
    // A table that fits the processor's first cache: a tenth less time, and texts are 2 to 3 % longer.
    [constants.ZSTD_c_hashLog]: 12,
  },
}
/** Beside longer ones a new compressor costs nothing. */
const LONGEST = 512 * 1024
/** More than the worst of them becomes: a frame always ends within one call. */
const room = new Uint8Array(LONGEST + LONGEST / 64)

type Span = [bytes: Bytes, at: number, length: number]

interface Inner {
  readonly _handle?: { writeSync?(flush: number, ...spans: [...Span, ...Span]): void } | null
  /** What the last call left: of the room, and of its input. */
  readonly _writeState?: Uint32Array
}

// A stream that fails gives up its handle.
const stream = createZstdCompress(ZSTD_LEVEL).on('error', () => {}) as Inner

/** A whole zstd frame, good until the next call. */
export function zstdFrame(bytes: Bytes): Bytes {
  const { _handle: handle, _writeState: left } = stream
  if (bytes.length <= LONGEST && handle?.writeSync && left) {
    handle.writeSync(constants.ZSTD_e_end, bytes, 0, bytes.length, room, 0, room.length)
    if (stream._handle && left[1] === 0) return room.subarray(0, room.length - (left[0] as number))
  }
  return zstdCompressSync(bytes, ZSTD_LEVEL)
}
