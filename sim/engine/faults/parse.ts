/** Parses schedule files. Errors list every problem with its line and, where possible, a fix. */

import { readDocument } from '../../../src/node/config/document.ts'
import { ConfigError } from '../../../src/node/config/problem.ts'
import { Fields } from './fields.ts'
import {
  type ClusterSpec,
  type Fault,
  FLARE_OPERATION_NAMES,
  type FlareSpec,
  INVALID_CHANGES,
  type MarkTrigger,
  MEMBER_ROLES,
  MISTAKES,
  nodeNames,
  PERSIST_POINTS,
  REGION_ACTIONS,
  type Schedule,
  STORE_STATES,
  type Step,
  type WorkloadSpec,
} from './schedule.ts'

export { ConfigError as ScheduleError }

/** Targets other than node names. `there` is the node whose coverage mark triggered the step. */
const ROLES = ['leader', 'follower', 'region-leader', 'random', 'minority', 'all', 'rest', 'there']
const FORMAT = 1

export function parseSchedule(file: string, text: string): Schedule {
  const root = Fields.root(readDocument(file, text))
  root.integer('schedule', FORMAT, FORMAT)
  const cluster = readCluster(root.nested('cluster'))
  const names = nodeNames(cluster)
  const schedule: Schedule = {
    name: root.string('name'),
    seed: root.integer('seed', 0, Number.MAX_SAFE_INTEGER),
    cluster,
    clocks: readClocks(root.nested('clocks'), names),
    workload: readWorkload(root.nested('workload')),
    timeline: root.list('timeline').flatMap((step) => readStep(step, names)),
    marks: readMarks(root.nested('expect')),
  }
  root.close()
  root.throwProblems()
  return { ...schedule, timeline: schedule.timeline.toSorted((a, b) => a.atUs - b.atUs) }
}

function readCluster(fields: Fields): ClusterSpec {
  const compactEntries = fields.integer('compact-entries', 4, 1_000_000, 1000)
  const cluster: ClusterSpec = {
    nodes: fields.integer('nodes', 1, 9, 3),
    joiningNodes: fields.integer('newcomers', 0, 4, 0),
    shards: fields.integer('shards', 0, 4, 0),
    fidelity: fields.oneOf('fidelity', ['faithful', 'adversarial'], 'faithful'),
    compactEntries,
    keepEntries: fields.integer('keep-entries', 0, 1_000_000, Math.floor(compactEntries / 4)),
    disk: fields.oneOf('disk', ['together', 'apart'], 'together'),
    messages: fields.oneOf('messages', ['freeze', 'encode'], 'freeze'),
    flare: fields.has('flare') ? readFlare(fields.nested('flare')) : undefined,
    iam: fields.boolean('iam', false),
  }
  fields.close()
  return cluster
}

function readFlare(fields: Fields): FlareSpec {
  const flare: FlareSpec = {
    splitBytes: fields.bytes('split', 6 * 1024),
    deadMs: fields.duration('dead', 30 * 60_000_000) / 1000,
    keepVersionsMs: fields.duration('keep-versions', 10 * 60_000_000) / 1000,
    windowMs: fields.duration('window', 3_000_000) / 1000,
    merge: fields.boolean('merge', false),
    tombstonesMs: fields.duration('tombstones', 0) / 1000,
    clusterTime: true,
    modeChanges: fields.boolean('turns', false),
    subscribers: fields.integer('listeners', 0, 16, 0),
  }
  fields.close()
  return flare
}

function readClocks(fields: Fields, names: readonly string[]): Schedule['clocks'] {
  const clocks: Record<string, { skewMs: number; driftPpm: number }> = {}
  for (const name of names) {
    if (!fields.has(name)) continue
    const clock = fields.nested(name)
    clocks[name] = {
      skewMs: Math.round(clock.duration('skew', 0) / 1000),
      driftPpm: clock.ppm('drift', 0),
    }
    clock.close()
  }
  fields.close()
  return clocks
}

function readWorkload(fields: Fields): WorkloadSpec {
  const workload: WorkloadSpec = {
    clients: fields.integer('clients', 1, 64, 6),
    watchers: fields.integer('watchers', 0, 64, 2),
    keys: fields.integer('keys', 1, 64, 8),
    operations: fields.integer('operations', 1, 1_000_000, 2000),
    thinkTimeUs: fields.duration('pace', 30_000),
    valueBytes: fields.bytes('value', 0),
    ...(fields.has('large') ? { largeKeys: fields.integer('large', 16, 100_000) } : {}),
    ...(fields.has('unheard') ? { lostResponseRetryUs: fields.duration('unheard') } : {}),
    ...(fields.has('until') ? { until: readTrigger(fields.nested('until')) } : {}),
    ...(fields.has('mix') ? { mix: fields.someOf('mix', FLARE_OPERATION_NAMES) } : {}),
    ...(fields.has('late') ? { late: readLate(fields.nested('late')) } : {}),
    ...(fields.has('eventual-until') ? { eventualUntilUs: fields.duration('eventual-until') } : {}),
  }
  fields.close()
  return workload
}

function readLate(fields: Fields): NonNullable<WorkloadSpec['late']> {
  const late = { ppm: fields.percentage('share', 1_000_000), byUs: fields.durations('by') }
  fields.close()
  return late
}

function readTrigger(fields: Fields): MarkTrigger {
  const trigger = { mark: fields.string('mark'), time: fields.integer('time', 1, 1000, 1) }
  fields.close()
  return trigger
}

function readMarks(fields: Fields): string[] {
  const marks = fields.strings('marks')
  fields.close()
  return marks
}

type FaultParser = (fields: Fields, names: readonly string[]) => Fault

const TIMING_KEYS = ['at', 'for', 'every', 'until', 'on', 'after']

/**
 * Reads a step, which has exactly one fault. `every` and `until` repeat it, and `on` triggers it at
 * a coverage mark.
 */
function readStep(fields: Fields, names: readonly string[]): Step[] {
  const kinds = Object.keys(FAULT_PARSERS) as Fault['kind'][]
  const found = kinds.filter((kind) => fields.has(kind))
  const forUs = fields.duration('for', 0)
  const times = fields.has('on') ? readTriggeredTime(fields) : readTimes(fields)
  const kind = found[0]
  if (kind === undefined || found.length > 1) {
    const faultKey = fields.keys().find((key) => !TIMING_KEYS.includes(key))
    fields.close()
    if (faultKey === undefined || found.length > 1) {
      fields.problem(
        'at',
        `the step has ${found.length} faults`,
        `use exactly one of ${kinds.join(', ')}`,
      )
    }
    return []
  }
  const options = fields.nested(kind)
  const fault = FAULT_PARSERS[kind](options, names)
  options.close()
  fields.close()
  return times.map((time) => ({ ...time, forUs, fault }))
}

type Time = Pick<Step, 'atUs' | 'on'>

function readTriggeredTime(fields: Fields): Time[] {
  return [{ atUs: fields.duration('after', 0), on: readTrigger(fields.nested('on')) }]
}

function readTimes(fields: Fields): Time[] {
  if (!fields.has('every')) return [{ atUs: fields.duration('at') }]
  const every = fields.duration('every')
  const until = fields.duration('until')
  const times: Time[] = []
  for (let atUs = fields.duration('at', every); every > 0 && atUs <= until; atUs += every) {
    times.push({ atUs })
  }
  return times
}

function target(fields: Fields, key: string, names: readonly string[]): string {
  return fields.oneOf(key, [...ROLES, ...names])
}

const point = (fields: Fields) => fields.oneOf('point', PERSIST_POINTS, 'now')

const FAULT_PARSERS: Readonly<Record<Fault['kind'], FaultParser>> = {
  crash: (fields, names) => ({
    kind: 'crash',
    node: target(fields, 'node', names),
    point: point(fields),
    restartUs: fields.duration('restart', 1_000_000),
  }),
  'crash-shard': (fields, names) => ({
    kind: 'crash-shard',
    node: target(fields, 'node', names),
    shard: fields.integer('shard', 1, 4, 1),
    point: point(fields),
  }),
  throw: (fields, names) => ({
    kind: 'throw',
    node: target(fields, 'node', names),
    actor: fields.string('actor', 'raft-group'),
    point: point(fields),
  }),
  stop: (fields, names) => ({
    kind: 'stop',
    node: target(fields, 'node', names),
    restartUs: fields.duration('restart', 1_000_000),
  }),
  pause: (fields, names) => ({ kind: 'pause', node: target(fields, 'node', names) }),
  partition: (fields, names) => ({
    kind: 'partition',
    from: target(fields, 'from', names),
    to: target(fields, 'to', names),
    oneWay: fields.oneOf('direction', ['both', 'one-way'], 'both') === 'one-way',
  }),
  flap: (fields, names) => ({
    kind: 'flap',
    from: target(fields, 'from', names),
    to: target(fields, 'to', names),
    openUs: fields.duration('open', 200_000),
    closedUs: fields.duration('closed', 500_000),
  }),
  cut: (fields, names) => ({
    kind: 'cut',
    from: target(fields, 'from', names),
    to: target(fields, 'to', names),
  }),
  weather: (fields) => ({
    kind: 'weather',
    dropPpm: fields.percentage('drop', 0),
    reorderPpm: fields.percentage('reorder', 0),
    latencyUs: fields.durations('latency', [40, 4000]),
  }),
  clock: (fields, names) => ({
    kind: 'clock',
    node: target(fields, 'node', names),
    jumpMs: Math.round(fields.duration('jump', 0) / 1000),
    driftPpm: fields.ppm('drift', 0),
  }),
  'slow-disk': (fields, names) => ({
    kind: 'slow-disk',
    node: target(fields, 'node', names),
    syncUs: fields.durations('sync'),
  }),
  'stall-disk': (fields, names) => ({ kind: 'stall-disk', node: target(fields, 'node', names) }),
  'full-disk': (fields, names) => ({
    kind: 'full-disk',
    node: target(fields, 'node', names),
    freeBytes: fields.bytes('free', 0),
  }),
  wipe: (fields, names) => ({
    kind: 'wipe',
    node: target(fields, 'node', names),
    restartUs: fields.duration('restart', 1_000_000),
    rejoin: fields.boolean('rejoin', true),
  }),
  transfer: (fields, names) => ({ kind: 'transfer', node: target(fields, 'node', names) }),
  misconfigure: (fields, names) => ({
    kind: 'misconfigure',
    node: target(fields, 'node', names),
    mistake: fields.oneOf('mistake', MISTAKES),
  }),
  lull: () => ({ kind: 'lull' }),
  region: (fields) => ({
    kind: 'region',
    action: fields.oneOf('action', REGION_ACTIONS),
    tries: fields.integer('tries', 1, 1000, 1),
  }),
  store: (fields, names) => ({
    kind: 'store',
    node: target(fields, 'node', names),
    state: fields.oneOf('state', STORE_STATES),
  }),
  join: (fields, names) => ({
    kind: 'join',
    node: fields.oneOf('node', names),
    role: fields.oneOf('role', MEMBER_ROLES, 'voter'),
  }),
  promote: (fields, names) => ({ kind: 'promote', node: target(fields, 'node', names) }),
  remove: (fields, names) => ({
    kind: 'remove',
    node: target(fields, 'node', names),
    dead: fields.boolean('dead', false),
  }),
  replace: (fields, names) => ({
    kind: 'replace',
    node: target(fields, 'node', names),
    by: fields.has('by') ? fields.oneOf('by', names) : undefined,
    dead: fields.boolean('dead', false),
  }),
  'invalid-change': (fields) => ({
    kind: 'invalid-change',
    change: fields.oneOf('change', INVALID_CHANGES),
  }),
}
