/**
 * Generates schedules for the `flare`, `eventual` and `mode` suites: the common faults plus
 * operations on regions and stores.
 */

import { generateSchedule, generateTimeline, hasMemberChanges } from '../engine/faults/generate.ts'
import { FAULT_WINDOW_US, generateSlowReads } from '../engine/faults/generate-aimed.ts'
import { generateMembership } from '../engine/faults/generate-membership.ts'
import {
  type Fault,
  type FlareSpec,
  PERSIST_POINTS,
  REGION_ACTIONS,
  type Schedule,
  type Step,
  type WorkloadSpec,
} from '../engine/faults/schedule.ts'
import { Randomness, type RandomStream } from '../engine/world/random.ts'

const SECOND = 1_000_000
/** Faults start after the default namespace has been created. */
export const FAULTS_START_US = 5 * SECOND
const OPERATIONS = 1200
const DAY_MS = 24 * 60 * 60_000
const NEVER_DEAD_MS = 30 * 60_000

const late = (percent: number, lowMs: number, highMs: number) =>
  ({ ppm: percent * 10_000, byUs: [lowMs * 1000, highMs * 1000] }) as const

/** The seed selects one. The usual mix seldom keeps a lock or a session for long. */
const WORKLOADS: readonly Partial<WorkloadSpec>[] = [
  {},
  {},
  { late: late(10, 1, 300), lostResponseRetryUs: 3 * SECOND },
  // Regions hold several locks of half-committed transactions when they are scanned, split or copied.
  { keys: 18, late: late(30, 100, 900), mix: ['transfer', 'transfer', 'scan', 'scan-past', 'put'] },
]

/** Accompanies slow reads, so that writes overtake some of those that fill a cache. */
const RACES: Fault = { kind: 'probe', node: 'all', calls: 'races', intervalUs: 3 * SECOND }

export function generateFlareSchedule(seed: number, operations = OPERATIONS): Schedule {
  const randomness = new Randomness(seed)
  const random = randomness.stream('flare', '')
  const base = generateSchedule(seed, operations)
  const shape = { ...base.cluster, flare: generateSpec(random, seed) }
  const changes = generateMembership(randomness, shape, hasMemberChanges(seed))
  // Regions move only if there are more stores than replicas.
  const addsStore = !hasMemberChanges(seed) && random.below(3) === 0
  const cluster = { ...shape, joiningNodes: addsStore ? 1 : changes.joiningNodes }
  // The checkers of regions do not model a disk that is wiped.
  const steps = generateTimeline(randomness, cluster, changes.steps).filter(
    ({ fault }) => fault.kind !== 'wipe',
  )
  const flareSteps = [
    ...(hasHotKey(seed) ? generateHotKey(randomness.stream('fault', 'hot-key')) : []),
    ...generateRegionActions(randomness),
    ...generateSlowReads(randomness, FAULT_WINDOW_US).flatMap((step) => [
      step,
      { ...step, fault: RACES },
    ]),
    ...(addsStore ? generateStoreActions(random, cluster.nodes) : []),
    ...(cluster.flare.clusterTime
      ? generateClockError(randomness.stream('fault', 'wrong-date'))
      : []),
  ]
  const timeline = [...steps.map((step) => retarget(step, random)), ...flareSteps]
    .map((step) => (step.on ? step : { ...step, atUs: step.atUs + FAULTS_START_US }))
    .sort((a, b) => a.atUs - b.atUs)
  return {
    ...base,
    name: `flare seed ${seed}`,
    cluster,
    workload: {
      ...base.workload,
      watchers: 0,
      keys: random.between(3, 6),
      ...(seed % 5 === 2 && { flareBackups: true }),
      ...randomness.stream('workloads', '').pick(WORKLOADS),
    },
    timeline,
  }
}

function generateSpec(random: RandomStream, seed: number): FlareSpec {
  return {
    splitBytes: random.pick([3, 5, 8, 16]) * 1024,
    deadMs: random.below(3) === 0 ? 4000 : NEVER_DEAD_MS,
    keepVersionsMs: random.pick([6000, 15_000, 600_000]),
    windowMs: random.pick([300, 1000, 3000]),
    clusterTime: seed % 4 === 0 || seed % 4 === 3,
    merge: random.below(4) === 0,
    tombstonesMs: 0,
    modeChanges: false,
    subscribers: hasHotKey(seed) ? 1 : 0,
    ...(hasHotKey(seed) && seed % 2 === 0 && { uncommittedBytes: 256 }),
  }
}

const hasHotKey = (seed: number): boolean => seed % 7 < 2

/** Sends bursts of writes to one key, and splits regions, moves leaders and crashes nodes while those writes are pipelined. */
function generateHotKey(random: RandomStream): Step[] {
  const bursts = Array.from(
    { length: 4 },
    (): Step => ({
      atUs: random.below(FAULT_WINDOW_US),
      forUs: SECOND / 4,
      fault: { kind: 'probe', node: 'all', calls: 'hot-key', intervalUs: SECOND / 10 },
    }),
  )
  const interruptions: readonly Fault[] = [
    { kind: 'region', action: 'split', tries: 1 },
    { kind: 'region', action: 'transfer', tries: 1 },
    { kind: 'crash', node: 'trigger', point: random.pick(PERSIST_POINTS), restartUs: SECOND },
    { kind: 'partition', from: 'trigger', to: 'rest', oneWay: false },
  ]
  const interrupt = (fault: Fault): Step => ({
    on: { mark: 'region.write-pipelined', occurrence: random.between(1, 60) },
    atUs: 0,
    forUs: fault.kind === 'partition' ? 3 * SECOND : 0,
    fault,
  })
  return [...bursts, ...interruptions.map(interrupt)]
}

/**
 * Redirects half of the faults on the system group's leader to a region leader, and spreads
 * exceptions over FlareDB's actors.
 */
function retarget(step: Step, random: RandomStream): Step {
  const { fault } = step
  if (step.on !== undefined) return step
  if (fault.kind === 'throw') {
    const actor = random.pick(['region', 'region', 'raft-group', ...FLARE_ACTORS])
    return { ...step, fault: { ...fault, actor } }
  }
  if (!('node' in fault) || fault.node !== 'leader' || random.below(2) === 0) return step
  return { ...step, fault: { ...fault, node: 'region-leader' } }
}

const FLARE_ACTORS = ['timestamp-oracle', 'placement-driver', 'store']

/**
 * In half of the runs with cluster time, temporarily shifts the wall clock of one or all nodes by a
 * day.
 */
function generateClockError(random: RandomStream): Step[] {
  if (random.below(2) === 0) return []
  const node = random.pick(['leader', 'all', 'all'])
  const fault = {
    kind: 'clock',
    node,
    jumpMs: random.pick([DAY_MS, -DAY_MS]),
    driftPpm: 0,
  } as const
  return [
    { atUs: random.below(FAULT_WINDOW_US / 2), forUs: random.between(SECOND, 10 * SECOND), fault },
  ]
}

function generateRegionActions(randomness: Randomness): Step[] {
  return REGION_ACTIONS.flatMap((action) => {
    const random = randomness.stream('region', action)
    return Array.from({ length: random.below(6) }, () => ({
      atUs: random.below(FAULT_WINDOW_US),
      forUs: 0,
      fault: { kind: 'region' as const, action, tries: 1 },
    }))
  })
}

/** Adds a store. May then drain another store and bring it back. */
function generateStoreActions(random: RandomStream, nodes: number): Step[] {
  const randomStep = (fault: Fault, windowUs: number, from = 0): Step => ({
    atUs: from + random.below(windowUs),
    forUs: 0,
    fault,
  })
  const steps = [
    randomStep({ kind: 'join', node: `n${nodes + 1}`, role: 'store' }, FAULT_WINDOW_US / 3),
  ]
  if (random.below(2) === 0) return steps
  const node = `n${random.between(1, nodes)}`
  steps.push(
    randomStep(
      { kind: 'store', node, state: 'draining' },
      FAULT_WINDOW_US / 3,
      FAULT_WINDOW_US / 3,
    ),
  )
  if (random.below(2) === 0) {
    steps.push(
      randomStep(
        { kind: 'store', node, state: 'up' },
        FAULT_WINDOW_US / 3,
        (2 * FAULT_WINDOW_US) / 3,
      ),
    )
  }
  return steps
}

/** Operations on the strong namespace in the `eventual` suite. */
const EVENTUAL_OPERATIONS = 150
/** Most runs keep the clock skew below what eventual replicas tolerate. */
const SMALL_SKEW_MS = 180
const LARGE_SKEW_MS = 900

/** Adds an eventual namespace, with smaller regions and less clock skew. Even seeds use TTLs and scans. */
export function generateEventualSchedule(seed: number, operations = EVENTUAL_OPERATIONS): Schedule {
  const base = generateFlareSchedule(seed, operations)
  const random = new Randomness(seed).stream('eventual', '')
  const { flare } = base.cluster
  if (flare === undefined) throw new Error('the base schedule must configure FlareDB')
  const skewMs = random.below(4) === 0 ? LARGE_SKEW_MS : SMALL_SKEW_MS
  const spec = {
    ...flare,
    splitBytes: random.pick([1, 2, 3, 6]) * 1024,
    tombstonesMs: random.below(2) === 0 ? DAY_MS : random.between(60, 90) * 1000,
  }
  return {
    ...base,
    name: `eventual seed ${seed}`,
    cluster: { ...base.cluster, flare: spec },
    clocks: Object.fromEntries(
      Object.entries(base.clocks).map(([name, { driftPpm }]) => [
        name,
        { skewMs: random.between(-skewMs, skewMs), driftPpm },
      ]),
    ),
    workload: { ...base.workload, operations, eventualOptions: seed % 2 === 0 },
    timeline: base.timeline.map((step) => keepDisk(limitClockJump(step, random))),
  }
}

/** A node that never returns can take the only copy of an eventual write with it. */
const keepDisk = (step: Step): Step =>
  'dead' in step.fault ? { ...step, fault: { ...step.fault, dead: false } } : step

/** Limits clock jumps, which would otherwise dominate the run. */
function limitClockJump(step: Step, random: RandomStream): Step {
  const { fault } = step
  if (fault.kind !== 'clock') return step
  return {
    ...step,
    fault: { ...fault, jumpMs: random.between(-4000, random.below(3) === 0 ? 3000 : 200) },
  }
}

const MODE_OPERATIONS = 80

/** Adds a namespace that keeps changing its mode. */
export function generateModeSchedule(seed: number, operations = MODE_OPERATIONS): Schedule {
  const base = generateEventualSchedule(seed, operations)
  const { flare } = base.cluster
  if (flare === undefined) throw new Error('the base schedule must configure FlareDB')
  const spec = { ...flare, modeChanges: true }
  return { ...base, name: `mode seed ${seed}`, cluster: { ...base.cluster, flare: spec } }
}

const RANDOM_REQUESTS = 500
const REQUEST_FAULTS = 8

/** Few faults and small regions, because the subject is the options of requests. */
export function generateRequestsSchedule(seed: number, operations = RANDOM_REQUESTS): Schedule {
  const base = generateFlareSchedule(seed, operations)
  const random = new Randomness(seed).stream('requests', '')
  const flare = {
    ...generateSpec(random, seed),
    splitBytes: 8192,
    keepVersionsMs: seed % 4 === 0 ? 600_000 : 3000,
    merge: true,
  }
  const cluster = { ...base.cluster, nodes: 3, joiningNodes: 0, flare }
  const faults = generateTimeline(new Randomness(seed), cluster, []).filter(
    ({ fault }) => fault.kind !== 'wipe',
  )
  return {
    ...base,
    name: `requests seed ${seed}`,
    cluster,
    clocks: Object.fromEntries(Object.entries(base.clocks).slice(0, cluster.nodes)),
    workload: {
      ...base.workload,
      clients: 1,
      operations: 20,
      randomRequests: operations,
      reservations: true,
    },
    timeline: [...faults.slice(0, REQUEST_FAULTS), ...generateRegionActions(new Randomness(seed))]
      .map((step) => (step.on ? step : { ...step, atUs: step.atUs + FAULTS_START_US }))
      .sort((a, b) => a.atUs - b.atUs),
  }
}
