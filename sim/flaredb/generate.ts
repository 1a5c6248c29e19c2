/**
 * The generator of FlareDB's schedules. A seed chooses the background work, the limits, the pace of
 * the clients, the clocks and the faults. Each choice has a random stream of its own, so any two of
 * them meet in some seed. The workload then chooses its operations and options in the same way
 * (`workload/operations.ts`). `profiles.ts` narrows these choices for each suite.
 */

import { generateSchedule, generateTimeline } from '../engine/faults/generate.ts'
import { FAULT_WINDOW_US, generateSlowReads } from '../engine/faults/generate-aimed.ts'
import { generateCallFaults } from '../engine/faults/generate-calls.ts'
import { generateMembership } from '../engine/faults/generate-membership.ts'
import {
  type ClusterSpec,
  type Delay,
  type Fault,
  type FlareBackground,
  type FlareSpec,
  PERSIST_POINTS,
  REGION_ACTIONS,
  type Schedule,
  type Step,
  type WorkloadSpec,
} from '../engine/faults/schedule.ts'
import type { SimMark } from '../engine/marks.ts'
import { FILE_BYTES } from '../engine/world/compactor.ts'
import { Randomness, type RandomStream } from '../engine/world/random.ts'
import { withClocks } from './generate-clocks.ts'
import { asSprint } from './generate-sprint.ts'
import { undisturbed } from './undisturbed.ts'

const SECOND = 1_000_000
/** Faults start after the default namespace has been created. */
export const FAULTS_START_US = SECOND
export const NEVER_DEAD_MS = 30 * 60_000
const DAY_MS = 24 * 60 * 60_000

/** The choices that a suite takes away from its seeds. */
export interface Profile {
  readonly operations: number
  /** The background work that every seed has. */
  readonly always?: readonly FlareBackground[]
  /** If set, seeds choose their other background work only from this list. */
  readonly only?: readonly FlareBackground[]
  /**
   * If true, the nodes have few faults, so that most calls succeed and the checkers can say more
   * about each.
   */
  readonly isCalm?: boolean
  /** If true, every seed is a sprint. Otherwise a third of the calm seeds are. */
  readonly isSprint?: boolean
}

/** One seed in so many has each kind of background work. */
const ONE_IN: Readonly<Record<FlareBackground, number>> = {
  regions: 2,
  'stale-requests': 3,
  feeds: 3,
  quotas: 5,
  backups: 5,
  limits: 16,
  'second-namespace': 4,
  eventual: 8,
  modes: 8,
  drops: 4,
  restore: 12,
  'forced-recovery': 12,
}

export function generateFlareSchedule(seed: number, profile: Profile): Schedule {
  const randomness = new Randomness(seed)
  const base = generateSchedule(seed, profile.operations)
  const workload = generateWorkload(
    randomness,
    base.workload,
    generateBackground(randomness, profile),
  )
  const hasHotKey = randomness.stream('hot-key', '').below(4) === 0
  const isSprint =
    profile.isSprint ?? (profile.isCalm && randomness.stream('sprint', '').below(3) === 0)
  const isUndisturbed =
    profile.isCalm && randomness.stream('undisturbed', '').below(isSprint ? 2 : 3) === 0
  const pageRows = randomness.stream('page-rows', '').pick([2, 5, undefined, undefined])
  const flare = {
    ...generateLimits(randomness.stream('limits', ''), workload, hasHotKey),
    ...(pageRows && { pageRows }),
  }
  const {
    cluster,
    steps: changes,
    reservations,
  } = generateMembers(randomness, { ...base.cluster, flare }, workload, profile)
  const steps = [
    ...generateNodeFaults(randomness, cluster, changes, profile),
    ...generateRegionActions(randomness),
    ...generateFlurries(randomness.stream('fault', 'flurries')),
    ...generateSlowReads(randomness, FAULT_WINDOW_US).flatMap((step) => [
      step,
      { ...step, fault: RACES },
    ]),
    ...(profile.isCalm
      ? []
      : generateCollectorCrashes(randomness.stream('fault', 'values'), cluster)),
    ...generateDebt(randomness.stream('fault', 'debt')),
    ...(hasHotKey ? generateHotKey(randomness.stream('fault', 'hot-key')) : []),
  ]
  const timeline = [
    ...generateCallFaults(randomness, FAULTS_START_US + 2 * FAULT_WINDOW_US),
    ...postpone(steps, FAULTS_START_US),
  ]
  const ordinary = withClocks({
    ...base,
    cluster,
    workload: { ...workload, ...(reservations && { reservations }) },
    timeline: timeline.sort((a, b) => a.atUs - b.atUs),
  })
  const schedule = isSprint ? asSprint(ordinary, FAULTS_START_US) : ordinary
  return isUndisturbed ? undisturbed(schedule) : schedule
}

export const postpone = (steps: readonly Step[], byUs: number): Step[] =>
  steps.map((step) => (step.on ? step : { ...step, atUs: step.atUs + byUs }))

/** Accompanies slow reads, so that writes overtake some of those that fill a cache. */
const RACES: Fault = { kind: 'probe', node: 'all', calls: 'races', intervalUs: 3 * SECOND }

function generateBackground(
  randomness: Randomness,
  { always = [], only }: Profile,
): FlareBackground[] {
  const chosen = (only ?? (Object.keys(ONE_IN) as FlareBackground[])).filter(
    (name) => randomness.stream('background', name).below(ONE_IN[name]) === 0,
  )
  // The two disasters need clusters of different sizes.
  const possible = chosen.filter(
    (name) => name !== 'forced-recovery' || !chosen.includes('restore'),
  )
  return [...new Set([...always, ...possible])]
}

const percent = (share: number, lowMs: number, highMs: number): Delay => ({
  ppm: share * 10_000,
  byUs: [lowMs * 1000, highMs * 1000],
})

/**
 * With the longer delays, regions hold several locks of half-committed transactions when they are
 * scanned, split or copied.
 */
const LATE_REQUESTS = [
  undefined,
  undefined,
  percent(10, 1, 30),
  percent(10, 1, 300),
  percent(20, 100, 900),
  percent(1, 1000, 5000),
]

function generateWorkload(
  randomness: Randomness,
  base: WorkloadSpec,
  background: FlareBackground[],
): WorkloadSpec {
  const choose = <T>(name: string, options: readonly T[]): T =>
    randomness.stream('workload', name).pick(options)
  const clients = choose('clients', [2, 3, 5, 8])
  const late = choose('late', LATE_REQUESTS)
  const routerCrashPpm = choose('router-crashes', [0, 0, 0, 2000])
  return {
    clients,
    watchers: 0,
    keys: choose('keys', [3, 4, 6, 10, 18]),
    operations: base.operations,
    // Spreads the operations over the same window as the faults.
    thinkTimeUs: Math.floor((clients * FAULT_WINDOW_US) / base.operations),
    inFlight: choose('in-flight', [1, 1, 2, 4]),
    keyShape: choose('key-shape', [
      'text',
      'text',
      'text',
      'text',
      'binary',
      'binary',
      'binary',
      'long',
    ] as const),
    valueBytes: 0,
    background,
    ...(late && { late }),
    ...(routerCrashPpm > 0 && { routerCrashPpm }),
  }
}

/**
 * Scales the limits down, so that collections, evictions, splits and merges happen during the calls
 * of a short run.
 */
function generateLimits(
  random: RandomStream,
  { keyShape, background = [] }: WorkloadSpec,
  hasHotKey: boolean,
): FlareSpec {
  const isEventual = background.includes('eventual') || background.includes('modes')
  const tombstonesMs = random.pick([DAY_MS, random.between(60, 90) * 1000])
  const uncommittedBytes = random.below(2) === 0 && hasHotKey ? 256 : undefined
  return {
    // A region must have room for many versions of the longest key.
    splitBytes: random.pick([3, 5, 8, 16]) * (keyShape === 'long' ? 256 : 1) * 1024,
    deadMs: random.below(3) === 0 ? 4000 : NEVER_DEAD_MS,
    keepVersionsMs: random.pick([1000, 3000, 6000, 600_000]),
    collectEveryMs: random.pick([500, 2000]),
    windowMs: random.pick([300, 1000, 1500]),
    ...sessionLimit(random.pick([2, 5, undefined, undefined])),
    merge: random.below(3) === 0,
    ...(isEventual && { tombstonesMs }),
    // Only a region without other replicas can be lost altogether while the system group survives.
    ...(random.below(3) === 0 && background.includes('forced-recovery') && { replicas: 1 }),
    ...(uncommittedBytes && { uncommittedBytes }),
  }
}

const sessionLimit = (sessions: number | undefined) => sessions && { sessions }

/** Chooses the size of the cluster, and the steps that change its members or stores. */
function generateMembers(
  randomness: Randomness,
  shape: ClusterSpec,
  { background = [] }: WorkloadSpec,
  { isCalm }: Profile,
): { cluster: ClusterSpec; steps: readonly Step[]; reservations?: boolean } {
  const random = randomness.stream('members', '')
  const fixed = (nodes: number) => ({ cluster: { ...shape, nodes, joiningNodes: 0 }, steps: [] })
  if (background.includes('restore')) return fixed(1)
  if (background.includes('forced-recovery')) return fixed(5)
  const choice = isCalm
    ? 'fixed'
    : random.pick(['fixed', 'fixed', 'fixed', 'changes', 'changes', 'store'])
  const nodes = isCalm ? random.pick([1, 3, 3]) : Math.max(3, shape.nodes)
  // The model of reserved places needs a roster that nothing else changes.
  if (choice === 'fixed') return { ...fixed(nodes), reservations: random.below(3) === 0 }
  // Regions move only if there are more stores than replicas.
  if (choice === 'store')
    return {
      cluster: { ...shape, nodes: 3, joiningNodes: 1 },
      steps: generateStoreActions(random, 3),
    }
  const { steps, joiningNodes } = generateMembership(randomness, shape, true)
  // A node that never returns can take the only copy of an eventual write with it.
  const keepDisk = (step: Step): Step =>
    'dead' in step.fault ? { ...step, fault: { ...step.fault, dead: false } } : step
  return {
    cluster: { ...shape, joiningNodes },
    steps: shape.flare?.tombstonesMs ? steps.map(keepDisk) : steps,
  }
}

/** A calm seed keeps one in so many of the faults that it would otherwise have. */
const CALM_ONE_IN = 6

export function generateNodeFaults(
  randomness: Randomness,
  cluster: ClusterSpec,
  changes: readonly Step[],
  { isCalm }: Pick<Profile, 'isCalm'>,
): Step[] {
  const random = randomness.stream('fault', 'targets')
  // The checkers of regions do not model a disk that is wiped. A sole node has nobody whom a
  // mistake could deceive.
  const isModelled = ({ fault: { kind } }: Step): boolean =>
    kind !== 'wipe' && (kind !== 'misconfigure' || cluster.nodes > 1)
  return generateTimeline(randomness, cluster, changes)
    .filter((step) => isModelled(step) && (!isCalm || random.below(CALM_ONE_IN) === 0))
    .map((step) => retarget(step, random))
}

/**
 * In a third of the seeds, stores fall behind with their compactions for some seconds, so that
 * regions pace the clients' writes. The workload is too small to cause such a backlog by itself.
 */
function generateDebt(random: RandomStream): Step[] {
  if (random.below(3) > 0) return []
  const fault: Fault = {
    kind: 'slow-compaction',
    node: random.pick(['all', 'region-leader', 'random']),
    bytesPerSecond: 1024,
    backlogBytes: random.between(8, 10) * FILE_BYTES,
  }
  return [{ atUs: random.below(FAULT_WINDOW_US), forUs: random.between(2, 10) * SECOND, fault }]
}

/** Crashes a node while it collects the files of its values, or one shard of that node. */
function generateCollectorCrashes(random: RandomStream, { shards }: ClusterSpec): Step[] {
  return (['values.moved', 'values.removed'] as const).map((mark) => {
    const target = { node: 'trigger', point: random.pick(PERSIST_POINTS) } as const
    const fault: Fault =
      shards > 0 && random.below(3) === 0
        ? { kind: 'crash-shard', ...target, shard: random.between(1, shards) }
        : { kind: 'crash', ...target, restartUs: SECOND / 4 }
    return { on: { mark, occurrence: random.between(1, 12) }, atUs: 0, forUs: 0, fault }
  })
}

/**
 * Sends bursts of writes to one key, and splits regions, moves leaders and crashes nodes while
 * those writes are pipelined.
 */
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

/** The first steps of events that the cluster begins by itself, or some time after a request. */
const FIRST_STEPS: readonly SimMark[] = [
  'region.prepare-merge',
  'region.commit-merge',
  'region.split',
  'region.mode-seal',
  'region.mode-convert',
  'region.collected',
  'region.session-evicted',
  'region.write-paced',
  'raft.unfit-leader',
  'values.moved',
]

/** Makes many calls in the middle of some of those events. */
const generateFlurries = (random: RandomStream): Step[] =>
  FIRST_STEPS.map((mark) => ({
    on: { mark, occurrence: random.between(1, 6) },
    ...{ atUs: 0, forUs: 1 },
    fault: { kind: 'probe', node: 'trigger', calls: 'flurry', intervalUs: SECOND },
  }))

function generateRegionActions(randomness: Randomness): Step[] {
  return REGION_ACTIONS.flatMap((action) => {
    const random = randomness.stream('region', action)
    return Array.from({ length: random.below(4) }, () => ({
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
