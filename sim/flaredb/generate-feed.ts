/** Short schedules with listeners to all changes, while regions split, merge and move and their nodes fall. */

import { generateMergeSchedule } from './generate-merge.ts'
import type { Schedule } from '../engine/faults/schedule.ts'

const LISTENERS = 3

export function generateFeedSchedule(seed: number, operations?: number): Schedule {
  const base = generateMergeSchedule(seed, operations)
  const { flare } = base.cluster
  if (flare === undefined) throw new Error('a schedule of FlareDB has its shape')
  const shape = { ...flare, listeners: LISTENERS }
  return { ...base, name: `feed seed ${seed}`, cluster: { ...base.cluster, flare: shape } }
}
