/** Generates schedules for Chainfire with the operator. One seed in three has a small quota. */

import { generateSchedule } from '../engine/faults/generate.ts'
import type { Schedule } from '../engine/faults/schedule.ts'

const OPERATIONS = 800
const QUOTA_BYTES = 4096

export function generateMaintenanceSchedule(seed: number, operations = OPERATIONS): Schedule {
  const base = generateSchedule(seed, operations)
  const quota = seed % 3 === 0 && { quotaBytes: QUOTA_BYTES }
  return {
    ...base,
    name: `maintenance seed ${seed}`,
    workload: { ...base.workload, locks: false, maintenance: true, ...quota },
  }
}
