/** Generates schedules for the `chainfire` and `maintenance` suites. */

import { generateSchedule } from '../engine/faults/generate.ts'
import { FAULT_WINDOW_US, generateSlowReads } from '../engine/faults/generate-aimed.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { Randomness } from '../engine/world/random.ts'

/** Each seed adds a random subset of the other workloads to the clients. */
export function generateChainfireSchedule(seed: number, operations?: number): Schedule {
  const base = generateSchedule(seed, operations)
  const random = new Randomness(seed).stream('workloads', '')
  const oneIn = (count: number): boolean => random.below(count) === 0
  const workload = {
    ...base.workload,
    ...(oneIn(3) && { backups: true }),
    ...(oneIn(3) && { locks: true }),
    ...(oneIn(4) && { etcdAuth: true }),
    // The largest values do not fit in the cache.
    valueBytes: random.pick([0, 0, 0, 200, 3072]),
  }
  const slowReads = generateSlowReads(new Randomness(seed), FAULT_WINDOW_US)
  return { ...base, workload, timeline: [...slowReads, ...base.timeline] }
}

const MAINTENANCE_OPERATIONS = 800
const QUOTA_BYTES = 4096

/** Adds the operator. One seed in three has a small quota. */
export function generateMaintenanceSchedule(
  seed: number,
  operations = MAINTENANCE_OPERATIONS,
): Schedule {
  const base = generateSchedule(seed, operations)
  const quota = seed % 3 === 0 && { quotaBytes: QUOTA_BYTES }
  return {
    ...base,
    name: `maintenance seed ${seed}`,
    workload: { ...base.workload, locks: false, maintenance: true, ...quota },
  }
}
