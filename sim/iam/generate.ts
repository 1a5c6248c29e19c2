/**
 * Generates schedules for Chainfire with IAM. Disks are never wiped, because a node's audit log has
 * only one copy. Clock jumps stay within the 30 s that tokens tolerate. Extra crashes on slow disks
 * test that an audit checkpoint is not published before it is durable, a window that random crashes
 * rarely hit.
 */

import { generateSchedule } from '../engine/faults/generate.ts'
import { type Fault, nodeNames, type Schedule, type Step } from '../engine/faults/schedule.ts'
import { Randomness, type RandomStream } from '../engine/world/random.ts'

const OPERATIONS = 300
const SECOND = 1_000_000
/** Duration of each slow-disk fault. */
const SLOW_US = 2 * SECOND
const SLOW_FROM_US = [5, 11, 17].map((seconds) => seconds * SECOND)
const SLOW_SYNC_US = [120_000, 400_000] as const
/** Scales down clock jumps. */
const CLOCK_JUMP_FACTOR = 0.1

export function generateIamSchedule(seed: number, operations = OPERATIONS): Schedule {
  const base = generateSchedule(seed, operations)
  const cluster = { ...base.cluster, iam: true }
  return {
    ...base,
    name: `iam seed ${seed}`,
    cluster,
    timeline: [
      ...base.timeline
        .filter(({ fault }) => !wipesDisk(fault))
        .map((step) => ({ ...step, fault: limitClockJump(step.fault) })),
      ...crashesOnSlowDisks(new Randomness(seed).stream('slow-crashes', ''), nodeNames(cluster)),
    ],
  }
}

/** Tenants take the place of the other IAM workloads, because an administrator ends the bootstrap credential. */
export function generateTenantsSchedule(seed: number, operations = OPERATIONS / 5): Schedule {
  const base = generateIamSchedule(seed, operations)
  return {
    ...base,
    name: `tenants seed ${seed}`,
    workload: { ...base.workload, watchers: 0, tenants: true },
  }
}

const wipesDisk = (fault: Fault): boolean =>
  fault.kind === 'wipe' || (fault.kind === 'replace' && fault.by === undefined)

/** Crashes nodes while many of their writes are not durable yet. */
function crashesOnSlowDisks(random: RandomStream, names: readonly string[]): readonly Step[] {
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

const limitClockJump = (fault: Fault): Fault =>
  fault.kind === 'clock'
    ? { ...fault, jumpMs: Math.round(fault.jumpMs * CLOCK_JUMP_FACTOR) || 0 }
    : fault
