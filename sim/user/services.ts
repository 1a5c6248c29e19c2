/** What clients and fakes use instead of real clocks and randomness. */

import type { RandomStream } from '../engine/world/random.ts'
import type { SimulatedRandom, SimulatedServices } from './types.ts'

export const simulatedServices = (
  nowMs: () => number,
  stream: () => RandomStream,
  sleep: (us: number) => Promise<void>,
): SimulatedServices => ({
  random: simulatedRandom(stream),
  nowMs,
  sleep: (ms) => {
    if (!(typeof ms === 'number' && ms >= 0 && ms < 1e12)) {
      throw new RangeError(`sleep() takes a number of milliseconds, not ${String(ms)}`)
    }
    // Time must pass, or a loop around `sleep(0)` would never reach a deadline.
    return sleep(Math.ceil(Math.max(ms, 1) * 1000))
  },
})

function simulatedRandom(stream: () => RandomStream): SimulatedRandom {
  const between = (low: number, high: number): number => {
    if (![low, high].every(Number.isSafeInteger) || high < low || high - low >= 2 ** 32) {
      throw new RangeError(`cannot choose an integer from ${low} to ${high}`)
    }
    return stream().between(low, high)
  }
  return Object.assign(() => stream().uint32() / 2 ** 32, {
    between,
    below: (bound: number) => between(0, bound - 1),
    pick<T>(list: readonly T[]): T {
      if (list.length === 0) throw new RangeError('cannot pick from an empty list')
      return list[stream().below(list.length)] as T
    },
  })
}
