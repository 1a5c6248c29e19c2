/** A schedule of FlareDB with an eventual namespace: more of what parts replicas, clocks that mostly keep together. */

import { Randomness, type Stream } from '../engine/world/random.ts'
import { generateFlareSchedule } from './generate.ts'
import type { Schedule, Step } from '../engine/faults/schedule.ts'

/** Of the strong namespace beside it. */
const OPERATIONS = 150
const DAY_MS = 24 * 60 * 60_000
/** Clocks of most clusters are closer than what is believed of each other's. */
const CLOSE_MS = 180
const APART_MS = 900

export function generateEventualSchedule(seed: number, operations = OPERATIONS): Schedule {
  const base = generateFlareSchedule(seed, operations)
  const draw = new Randomness(seed).stream('eventual', '')
  const { flare } = base.cluster
  if (flare === undefined) throw new Error('a schedule of FlareDB has its shape')
  const skewMs = draw.below(4) === 0 ? APART_MS : CLOSE_MS
  const shape = {
    ...flare,
    splitBytes: draw.pick([1, 2, 3, 6]) * 1024,
    tombstonesMs: draw.below(2) === 0 ? DAY_MS : draw.between(60, 90) * 1000,
  }
  return {
    ...base,
    name: `eventual seed ${seed}`,
    cluster: { ...base.cluster, flare: shape },
    clocks: Object.fromEntries(
      Object.entries(base.clocks).map(([name, { driftPpm }]) => [
        name,
        { skewMs: draw.between(-skewMs, skewMs), driftPpm },
      ]),
    ),
    workload: { ...base.workload, operations },
    timeline: base.timeline.map((step) => tamed(step, draw)),
  }
}

/** A date that jumps by half a minute would be all that a run is about. */
function tamed(step: Step, draw: Stream): Step {
  const { fault } = step
  if (fault.kind !== 'clock') return step
  return {
    ...step,
    fault: { ...fault, jumpMs: draw.between(-4000, draw.below(3) === 0 ? 3000 : 200) },
  }
}
