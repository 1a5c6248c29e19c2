/** The operating system's clocks and random numbers. */

import { randomBytes, randomInt } from 'node:crypto'
import type { Clock, Random, RandomBytes } from '../../base/ports.ts'

export const SYSTEM_CLOCK: Clock = {
  monotonicMs: () => Math.floor(performance.now()),
  wallMs: () => Date.now(),
}

export const SYSTEM_RANDOM: Random = { below: (bound) => randomInt(bound) }

export const secureRandomBytes: RandomBytes = (length) => new Uint8Array(randomBytes(length))
