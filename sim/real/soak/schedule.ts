/** The schedule of a soak test: rounds that each have every kind of step. */

import {
  type Fault,
  FLARE_OPERATION_NAMES,
  type Schedule,
  type WorkloadSpec,
} from '../../engine/faults/schedule.ts'
import { Randomness } from '../../engine/world/random.ts'
import { parseSchedule } from '../../parse.ts'

/**
 * The join, the removal and the replacement of a round each move replicas, which can take minutes
 * on two cores. A round is long, so that it also has time without such moves.
 */
const ROUND_US = 360_000_000
/** A partial fault lasts this share of a round, which is a minute in a long run. */
const PARTIAL_SHARE = 1 / 6

const PAIRS = [
  ['n1', 'n2'],
  ['n2', 'n3'],
  ['n3', 'n1'],
] as const

/** The node that is never restarted, because a fresh start would hide a leak. */
export const LASTING_NODE = 'n1'

/**
 * Long think times keep the rate of calls almost independent of their latency. Large values make
 * the Raft segments fill and retire several times in each third of an hour.
 */
const BASE = `schedule: 1
name: soak
seed: 0
cluster: { nodes: 3, joining-nodes: 1, compact-entries: 1000, flare: { split-size: 4MiB } }
workload: { clients: 4, keys: 64, think-time: 1s, value-size: 16KiB }
timeline: []
`

/**
 * The workload of the simulator's Chainfire suite. It runs beside the clients above, on keys of its
 * own.
 */
export const CHAINFIRE_WORKLOAD: WorkloadSpec = {
  ...{ clients: 3, watchers: 2, keys: 10, operations: 0, thinkTimeUs: 500_000, valueBytes: 0 },
  keyShape: 'binary',
}

/**
 * The workload of the simulator's FlareDB suites, with every operation. It has namespaces of its
 * own.
 */
export const FLARE_WORKLOAD: WorkloadSpec = {
  ...CHAINFIRE_WORKLOAD,
  watchers: 1,
  mix: FLARE_OPERATION_NAMES,
  background: ['regions', 'feeds', 'modes', 'drops'],
}

export function soakSchedule(seed: number, durationUs: number): Schedule {
  const random = new Randomness(seed).stream('soak', '')
  const target = (): string => random.pick(['leader', 'random'])
  const lastingUs = (): number => random.between(1_000_000, 5_000_000)
  const partial = (index: number): Fault => {
    const [from, to] = random.pick(PAIRS)
    const faults: Fault[] = [
      { kind: 'full-disk', node: target(), freeBytes: 0 },
      { kind: 'partition', from, to, oneWay: false },
      { kind: 'slow-disk', node: target(), syncUs: [400_000, 400_000] },
      { kind: 'partition', from, to, oneWay: true },
    ]
    return faults[index % faults.length] as Fault
  }
  const brief = (): Fault[] => [
    { kind: 'join', node: 'n4', role: 'voter' },
    { kind: 'pause', node: target() },
    { kind: 'crash', node: random.pick(['n2', 'n3']), point: 'now', restartUs: lastingUs() },
    { kind: 'remove', node: 'n4', dead: false, stop: true },
    { kind: 'partition', from: target(), to: 'rest', oneWay: random.below(4) === 0 },
    { kind: 'replace', node: 'n3', dead: true },
  ]
  const rounds = Math.ceil(durationUs / ROUND_US)
  const steps = Array.from({ length: rounds }, (_, index) => [
    { fault: partial(index), forUs: Math.round((PARTIAL_SHARE * durationUs) / rounds) },
    ...brief().map((fault) => ({ fault, forUs: lastingUs() })),
  ]).flat()
  const timeline = steps.map((step, i) => ({
    ...step,
    atUs: Math.round(((i + 0.5) * durationUs) / steps.length),
  }))
  const base = parseSchedule('soak', BASE)
  const workload = { ...base.workload, durationUs }
  return { ...base, name: `soak, seed ${seed}`, seed, workload, timeline }
}
