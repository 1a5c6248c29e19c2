/**
 * Long byte strings made shorter, by zstd at its first level: sending them, or writing them to disk, costs more
 * than that. Short ones, and those that would hardly shrink, stay as they are.
 */

import { zstdDecompressSync } from 'node:zlib'
import type { Bytes } from '../base/bytes.ts'
import { zstdFrame } from './zstd-engine.ts'

const WORTH_BYTES = 2 * 1024
/** Reading it back has its price, too. */
const WORTH_SHARE = 0.8

/** Of so many bytes taken at even distances, random or compressed ones have about 162 different values, texts 60. */
const SAMPLES = 256
const RANDOM_VALUES = 135
/** In which look each value was seen last. */
const seen = new Float64Array(256)
let looks = 0

/** Spares the try. */
function looksRandom(bytes: Bytes): boolean {
  const step = bytes.length / SAMPLES
  looks++
  let values = 0
  for (let i = 0; i < SAMPLES; i++) {
    const value = bytes[Math.trunc(i * step)] as number
    if (seen[value] === looks) continue
    seen[value] = looks
    values++
  }
  return values >= RANDOM_VALUES
}

export const isWorthTrying = (bytes: Bytes): boolean =>
  bytes.length >= WORTH_BYTES && !looksRandom(bytes)

export const isWorthKeeping = (length: number, short: number): boolean =>
  short <= length * WORTH_SHARE

/** A `Buffer` is no plain byte string: its slices are views. */
const plain = ({ buffer, byteOffset, length }: Buffer): Bytes =>
  new Uint8Array(buffer, byteOffset, length)

/** Good until the next call: the caller copies it behind a head of its own. Undefined: not worth it. */
export function compressed(bytes: Bytes): Bytes | undefined {
  if (!isWorthTrying(bytes)) return undefined
  const short = zstdFrame(bytes)
  return isWorthKeeping(bytes.length, short.length) ? short : undefined
}

/** What `compressed` shortened; undefined if it is none of that, or longer. */
export function decompressed(bytes: Bytes, longest: number): Bytes | undefined {
  try {
    return plain(zstdDecompressSync(bytes, { maxOutputLength: longest }))
  } catch {
    return undefined
  }
}
