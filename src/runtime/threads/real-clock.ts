/** Clock and chance of the real world. */

import { randomBytes, randomInt } from 'node:crypto'
import type { Clock } from '../../base/ports/clock.ts'
import type { Random, RandomBytes } from '../../base/ports/random.ts'

export const SYSTEM_CLOCK: Clock = {
  monotonicMs: () => Math.floor(performance.now()),
  wallMs: () => Date.now(),
}

export const SYSTEM_RANDOM: Random = { below: (bound) => randomInt(bound) }

export const secureRandomBytes: RandomBytes = (length) => new Uint8Array(randomBytes(length))
