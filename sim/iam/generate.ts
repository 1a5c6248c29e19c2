/**
 * A schedule of Chainfire with IAM beside it. Disks are not lost: what was noted on one alone would rightly be gone. Dates stay
 * within the half minute that tokens allow for. Some crashes are aimed: what a node signs of its audit must not be known to others
 * before it is on disk, and on a disk that is quick that moment is too short to be met by chance.
 */

import { Randomness, type Stream } from '../engine/world/random.ts'
import { generateSchedule } from '../engine/faults/generate.ts'
import { type Fault, nodeNames, type Schedule, type Step } from '../engine/faults/schedule.ts'

const OPERATIONS = 300
const SECOND = 1_000_000
/** For so long a disk is slow, from about these times on. */
const SLOW_US = 2 * SECOND
const SLOW_FROM_US = [5, 11, 17].map((seconds) => seconds * SECOND)
const SLOW_SYNC_US = [120_000, 400_000] as const
/** Of each jump of a clock this part is left. */
const JUMP = 0.1

export function generateIamSchedule(seed: number, operations = OPERATIONS): Schedule {
  const base = generateSchedule(seed, operations)
  const cluster = { ...base.cluster, newcomers: 0, iam: true }
  const names = new Set(nodeNames(cluster))
  /** Faults of newcomers have nobody to strike. */
  const strikes = (fault: Fault): boolean =>
    (JSON.stringify(fault).match(/(?<=")n\d+(?=")/g) ?? []).every((name) => names.has(name))
  return {
    ...base,
    name: `iam seed ${seed}`,
    cluster,
    timeline: [
      ...base.timeline
        .filter(({ fault }) => fault.kind !== 'wipe' && strikes(fault))
        .map((step) => ({ ...step, fault: tamed(step.fault) })),
      ...crashesOnSlowDisks(new Randomness(seed).stream('slow-crashes', ''), [...names]),
    ],
  }
}

/** The node dies while much of what it did is not on disk yet. */
function crashesOnSlowDisks(random: Stream, names: readonly string[]): readonly Step[] {
  return SLOW_FROM_US.flatMap((fromUs): Step[] => {
    const node = random.pick(names)
    const atUs = fromUs + random.below(2 * SLOW_US)
    const slow = { kind: 'slow-disk', node, syncUs: SLOW_SYNC_US } as const
    const crash = { kind: 'crash', node, point: 'in-flight', restartUs: SECOND } as const
    return [
      { atUs, forUs: SLOW_US, fault: slow },
      { atUs: atUs + random.between(SLOW_US / 2, SLOW_US), forUs: 0, fault: crash },
    ]
  })
}

const tamed = (fault: Fault): Fault =>
  fault.kind === 'clock' ? { ...fault, jumpMs: Math.round(fault.jumpMs * JUMP) } : fault
