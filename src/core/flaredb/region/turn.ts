/** Whose turn it is among some, for one region: the same wherever it is asked, and fair over many regions. */

import type { RegionId } from './types.ts'

/** Less than `count`; 0 where that is none. Mixed well: which shard a region is on must not decide it. */
export function turnOf(region: RegionId, count: number): number {
  let mixed = Math.imul(region ^ (region >>> 15), 0x2c1b3c6d)
  mixed = Math.imul(mixed ^ (mixed >>> 12), 0x297a2d39)
  mixed ^= mixed >>> 15
  return count === 0 ? 0 : (mixed >>> 0) % count
}
