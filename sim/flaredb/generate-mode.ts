/** A schedule of FlareDB with a namespace that changes its mode all the time; the one beside it is used little. */

import { generateEventualSchedule } from './generate-eventual.ts'
import type { Schedule } from '../engine/faults/schedule.ts'

const OPERATIONS = 80

export function generateModeSchedule(seed: number, operations = OPERATIONS): Schedule {
  const base = generateEventualSchedule(seed, operations)
  const { flare } = base.cluster
  if (flare === undefined) throw new Error('a schedule of FlareDB has its shape')
  const shape = { ...flare, turns: true }
  return { ...base, name: `mode seed ${seed}`, cluster: { ...base.cluster, flare: shape } }
}
