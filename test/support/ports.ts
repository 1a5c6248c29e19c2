/**
 * Allocates fixed ports for servers that must keep them across restarts. Each port is free for TCP
 * and UDP, is returned only once, and is below the ephemeral range.
 */

import { randomInt } from 'node:crypto'
import { randomFreePorts } from '../../src/local/ports.ts'

/** The most test files that can run at a time. Each runs in a *lane* with its own ports. */
export const MAX_LANES = 3

const LOWEST = 15_000
const HIGHEST = 32_000
/**
 * Concurrent test files use disjoint sets of ports, so that no test takes the port of another's
 * stopped node.
 */
const LANE = Number(process.env.PLASMA_TEST_LANE ?? 0)

export const freePorts = (count: number): Promise<number[]> =>
  randomFreePorts(
    count,
    () => Math.floor(randomInt(LOWEST, HIGHEST) / MAX_LANES) * MAX_LANES + LANE,
  )
