/** The order of stamps, and what clients see of them. */

import { composeTs } from '../region/timestamps.ts'
import type { Timestamp } from '../region/types.ts'
import type { Stamp } from './types.ts'

/** Before everything. */
export const NO_STAMP: Stamp = { ms: 0, counter: 0, writer: 0 }

/** Negative, zero or positive. */
export const compareStamps = (a: Stamp, b: Stamp): number =>
  a.ms - b.ms || a.counter - b.counter || a.writer - b.writer

export const laterStamp = (a: Stamp, b: Stamp): Stamp => (compareStamps(a, b) >= 0 ? a : b)

/** A row's version: its stamp without the writer. */
export const versionOf = ({ ms, counter }: Stamp): Timestamp => composeTs(ms, counter)

const COUNTER_MASK = 0xffffn

/** The lowest stamp of that version. */
export const stampOf = (version: Timestamp): Stamp => ({
  ms: Number(version >> 16n),
  counter: Number(version & COUNTER_MASK),
  writer: 0,
})

/** 48 bits out of a store's incarnation: two stores draw alike once in 2^48. */
export function writerOf(incarnation: string): number {
  let low = 0x811c9dc5
  let high = 0x2f0b4c47
  for (let i = 0; i < incarnation.length; i++) {
    const unit = incarnation.charCodeAt(i)
    low = Math.imul(low ^ unit, 0x01000193)
    high = Math.imul(high ^ unit, 0x5bd1e995)
    high ^= high >>> 13
  }
  return ((high ^ (high >>> 15)) & 0xffff) * 0x1_0000_0000 + (low >>> 0)
}
