/** Which operations a run's clients of FlareDB do, and how often: drawn per seed, some left out on purpose. */

import type { Stream } from '../../engine/world/random.ts'

export const FLARE_OPERATIONS = {
  put: 16,
  get: 12,
  'compare-and-set': 8,
  delete: 3,
  'get-past': 4,
  scan: 2,
  'scan-past': 2,
  sum: 4,
  transfer: 14,
  append: 14,
  stamps: 3,
  stale: 3,
} as const

export type FlareOperation = keyof typeof FLARE_OPERATIONS

export interface FlareMix {
  draw(random: Stream): FlareOperation
  /** How late a client's next question arrives, in milliseconds. */
  lateMs(random: Stream): number
}

/** Of so many questions one is late; 0: none. */
const LATE_ONE_IN = [0, 0, 40, 12]
const LATE_MS = [2, 5, 10, 30, 100, 400, 1500, 5000]

const ALWAYS: readonly FlareOperation[] = ['put', 'get', 'transfer']

export function drawFlareMix(random: Stream): FlareMix {
  const table: FlareOperation[] = []
  for (const [name, weight] of Object.entries(FLARE_OPERATIONS) as [FlareOperation, number][]) {
    const left = random.below(7) === 0 && !ALWAYS.includes(name)
    for (let i = 0; i < weight && !left; i++) table.push(name)
  }
  const oneIn = random.pick(LATE_ONE_IN)
  const late = (stream: Stream): boolean => oneIn > 0 && stream.below(oneIn) === 0
  return {
    draw: (stream) => stream.pick(table),
    lateMs: (stream) => (late(stream) ? stream.pick(LATE_MS) : 0),
  }
}
