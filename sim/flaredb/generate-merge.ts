/**
 * Short schedules for merges of regions: a few regions, told to merge again and again until it comes to that, and faults
 * aimed at moments of a merge. The run ends soon after. Small enough for thousands of seeds.
 */

import { Randomness, type Stream } from '../engine/world/random.ts'
import { DRAWN_FAULTS } from '../engine/faults/generate.ts'
import { generateFlareSchedule } from './generate.ts'
import {
  type ClusterShape,
  type Fault,
  PERSIST_POINTS,
  type REGION_ACTIONS,
  type Schedule,
  type Step,
} from '../engine/faults/schedule.ts'

const SECOND = 1_000_000
/** The first namespace is made and filled by then. */
const BEGIN_US = 4.7 * SECOND
const OPERATIONS = 120
const CLIENTS = 3
const PACE_US = 150_000
/** A region of which little is known yet is neither split nor merged. */
const TRIES = 20
/** What lasts, lasts no longer. */
const LASTS_US = 2 * SECOND
/** A merge that nothing disturbs is over in a tenth of a second: most strike within a sixteenth of this, some later. */
const AFTER_US = 0.04 * SECOND
/** Long enough for a merge to come in between. */
const UNHEARD_US = SECOND

const KINDS = [
  'crash',
  'crash',
  'crash',
  'crash-shard',
  'throw',
  'throw',
  'stop',
  'pause',
  'partition',
  'partition',
  'flap',
  'cut',
  'weather',
  'slow-disk',
  'member',
] as const
const ACTORS = ['region', 'region', 'region', 'store', 'placement-driver', 'raft-group']
const TARGETS = ['there', 'there', 'there', 'region-leader', 'leader', 'random']

/** Every replica leaves those of `each`. */
const MOMENTS = [
  { mark: 'region.prepare-merge', each: false },
  { mark: 'region.sealed', each: true },
  { mark: 'region.commit-merge', each: false },
  { mark: 'region.absorbing', each: true },
  { mark: 'region.merged', each: true },
  { mark: 'driver.merged', each: false },
] as const
/** From one of these moments to the next a thousandth of a second goes by, often. */
const BEFORE_SEALED_US = 0.004 * SECOND
/** When it is sure that nothing but a fault keeps the merge from coming to be. */
const SEALED = MOMENTS.slice(1, 5)
const REPLICAS = 3

export function generateMergeSchedule(seed: number, operations = OPERATIONS): Schedule {
  const schedule = drawMerges(seed, operations)
  const draw = new Randomness(seed).stream('absence', '')
  const whole = draw.below(8) === 0 ? withAbsence(schedule, draw) : schedule
  if (new Randomness(seed).stream('unheard', '').below(4) > 0) return whole
  return { ...whole, workload: { ...whole.workload, unheardUs: UNHEARD_US } }
}

function drawMerges(seed: number, operations: number): Schedule {
  const base = generateFlareSchedule(seed, operations)
  const draw = new Randomness(seed).stream('merge', '')
  const merges = draw.below(6) === 0 ? 2 : 1
  const cluster = shapeOf(base.cluster, draw)
  const timeline = [...changes(draw, cluster, merges), ...strikes(draw, cluster, merges)]
  const workload = {
    ...base.workload,
    clients: CLIENTS,
    operations: operations * merges,
    keys: draw.between(3, 6),
    paceUs: PACE_US,
    until: { mark: 'driver.source-buried', time: merges },
  }
  return { ...base, name: `merge seed ${seed}`, cluster, workload, timeline }
}

/**
 * A store falls in the middle of a merge and is away for long: it was not sealed in time, so the merge is refused; or
 * the others go on without it, and cut their logs, so it gets a snapshot of the target beside its sealed source.
 */
function withAbsence(schedule: Schedule, draw: Stream): Schedule {
  const { cluster, workload, timeline } = schedule
  const { mark, each } = draw.pick(MOMENTS.slice(0, 4))
  const time = each ? draw.between(1, REPLICAS) : 1
  const restartUs = draw.between(4 * SECOND, 14 * SECOND)
  const point = draw.pick(PERSIST_POINTS)
  const fall: Step = {
    atUs: draw.tailed(0, BEFORE_SEALED_US),
    on: { mark, time },
    forUs: 0,
    fault: { kind: 'crash', node: draw.pick(['there', 'random']), point, restartUs },
  }
  return {
    ...schedule,
    cluster: { ...cluster, compactEntries: 10, keepEntries: 0 },
    workload: { ...workload, operations: workload.operations * 3 },
    timeline: [...timeline, fall],
  }
}

/** Some have a fourth store, so that replicas move before regions merge. */
function shapeOf(base: ClusterShape, draw: Stream): ClusterShape {
  const flare = {
    splitBytes: draw.pick([12, 16, 24]) * 1024,
    deadMs: draw.below(3) === 0 ? 3000 : 30 * 60_000,
    keepVersionsMs: draw.pick([2000, 6000, 600_000]),
    windowMs: 1000,
    merge: draw.below(2) === 0,
    tombstonesMs: 0,
    turns: false,
    listeners: 0,
    clusterTime: true,
  }
  return { ...base, nodes: 3, newcomers: draw.below(4) === 0 ? 1 : 0, flare }
}

/** Aimed at each merge that is to be: one when its source is sealed or later, others whenever they like. */
function strikes(draw: Stream, cluster: ClusterShape, merges: number): Step[] {
  return Array.from({ length: merges }, (_, merge) =>
    Array.from({ length: draw.between(1, 3) }, (_, i) => {
      const { mark, each } = draw.pick(i === 0 ? SEALED : MOMENTS)
      const time = each ? merge * REPLICAS + draw.between(1, REPLICAS) : merge + 1
      return { ...at(draw, mark, time), ...faultOf(draw, cluster) }
    }),
  ).flat()
}

const at = (draw: Stream, mark: string, time = 1): Pick<Step, 'atUs' | 'on'> => ({
  atUs: draw.tailed(0, AFTER_US),
  on: { mark, time },
})

function faultOf(draw: Stream, cluster: ClusterShape): Pick<Step, 'fault' | 'forUs'> {
  const kind = draw.pick(KINDS.filter((it) => it !== 'crash-shard' || cluster.shards > 0))
  const make = DRAWN_FAULTS[kind]
  if (make === undefined) throw new Error(`no fault is called ${kind}`)
  const { fault, forUs } = make(draw, cluster)
  return { fault: aimed(fault, draw), forUs: Math.min(forUs, LASTS_US) }
}

function aimed(fault: Fault, draw: Stream): Fault {
  if (fault.kind === 'member') return { ...fault, change: 'transfer' }
  if (fault.kind === 'throw') {
    return { ...fault, actor: draw.pick(ACTORS), node: draw.pick(TARGETS) }
  }
  if (fault.kind === 'crash-shard') {
    return { ...fault, shard: Math.max(1, fault.shard), node: draw.pick(TARGETS) }
  }
  if ('from' in fault) return { ...fault, from: draw.pick(TARGETS), to: 'rest' }
  return 'node' in fault ? { ...fault, node: draw.pick(TARGETS) } : fault
}

/** What an operator does: as many splits and merges as there are to be, one after the other, and whatever else. */
function changes(draw: Stream, cluster: ClusterShape, merges: number): Step[] {
  const steps: Step[] = [
    { atUs: BEGIN_US, ...order('split', TRIES) },
    { ...at(draw, 'region.split'), ...order('merge', TRIES) },
    { ...at(draw, 'driver.merge-given-up'), ...order('merge', TRIES) },
  ]
  if (merges > 1) {
    steps.push({ atUs: BEGIN_US, ...order('split', TRIES) })
    steps.push({ ...at(draw, 'driver.merged'), ...order('merge', TRIES) })
  }
  if (draw.below(6) === 0) steps.push(...upset(draw, cluster))
  const some = (action: RegionAction, times: number): void => {
    for (let i = 0; i < times; i++) {
      steps.push({ atUs: BEGIN_US + draw.below(3 * SECOND), ...order(action) })
    }
  }
  some('split', draw.below(2))
  some('transfer', draw.below(2))
  if (cluster.newcomers === 0) return steps
  some('move', draw.below(3))
  return [...steps, { atUs: draw.below(BEGIN_US), forUs: 0, fault: { kind: 'join', node: 'n4' } }]
}

/** The target may split when the source is sealed for it already. Nothing comes of that merge, but of the next. */
function upset(draw: Stream, cluster: ClusterShape): Step[] {
  return [
    { ...at(draw, 'region.prepare-merge'), ...order('split', 2) },
    { ...at(draw, 'region.sealed', REPLICAS + 1), ...faultOf(draw, cluster) },
  ]
}

type RegionAction = (typeof REGION_ACTIONS)[number]

const order = (action: RegionAction, tries = 1): Pick<Step, 'fault' | 'forUs'> => ({
  forUs: 0,
  fault: { kind: 'region', action, tries },
})
