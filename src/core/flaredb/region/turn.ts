import type { RegionId } from './types.ts'

/**
 * Deterministically picks an index below `count` (0 if `count` is 0), evenly across regions. The
 * hash is independent of the one that assigns shards.
 */
export function pickByRegion(region: RegionId, count: number): number {
  let mixed = Math.imul(region ^ (region >>> 15), 0x2c1b3c6d)
  mixed = Math.imul(mixed ^ (mixed >>> 12), 0x297a2d39)
  mixed ^= mixed >>> 15
  return count === 0 ? 0 : (mixed >>> 0) % count
}
