/** Checks the options of a simulation, and fills in the defaults. */

import { inspect, types } from 'node:util'
import { isRuntimeActor } from '../../src/actors/standalone/definition.ts'
import { durableActorsOf, isDurableActor } from '../../src/actors/user/definitions.ts'
import { suggest } from '../engine/faults/fields.ts'
import { parseSchedule, ScheduleError } from '../engine/faults/parse.ts'
import { ACTOR_FAULTS, type Schedule } from '../engine/faults/schedule.ts'
import { Randomness } from '../engine/world/random.ts'
import { type Exported, readExported } from './exported.ts'
import { effectNames } from './fakes.ts'
import { asCustom, generateActorSchedule, withActorFaults } from './generate.ts'
import {
  NODE_FAULTS,
  type SeedOptions,
  type SimulationOptions,
  type TimelineStep,
} from './types.ts'

const FAULT_KINDS = [...ACTOR_FAULTS, ...NODE_FAULTS]
/** At the actor level. Most bugs need few operations, and many short runs find them sooner than a few long ones. */
const OPERATIONS = [3, 4, 5, 6, 6, 8, 8, 10, 12, 16, 24, 40]

// biome-ignore lint/suspicious/noExplicitAny: nothing here depends on the type of `shared`
type Options = SimulationOptions<any> & SeedOptions
/** A test of a value, and what the test demands. */
export type Rule = readonly [isValid: (value: unknown) => boolean, expected: string]

/** A call of a generator function runs none of its code. */
export const isRunnable = (value: unknown): boolean =>
  typeof value === 'function' && !types.isGeneratorFunction(value)
export const RUNNABLE = 'a function without *'
const isMapping = (value: unknown): value is object =>
  Object.prototype.toString.call(value).match(/Object]|Module]/) !== null
const isDurableList = (value: unknown): boolean =>
  Array.isArray(value) && value.length > 0 && value.every((actor) => actor?.durable === true)

export const integer = (low: number, high: number): Rule => [
  (value) => Number.isInteger(value) && Number(value) >= low && Number(value) <= high,
  `an integer from ${low} to ${high}`,
]
const FUNCTION: Rule = [isRunnable, RUNNABLE]
const FUNCTIONS: Rule = [
  (value) => isMapping(value) && Object.values(value).every(isRunnable),
  'an object of functions without *',
]
const PATH: Rule = [(value) => typeof value === 'string' && value !== '', 'a path']

const ALLOWED = ['dead-letters', 'exceptions', 'invalid-calls', 'unread-signals', 'refused-steps']

export const RULES: Readonly<Record<keyof Options, Rule>> = {
  name: [(value) => typeof value === 'string' && /^.{1,200}$/.test(value), 'a short line of text'],
  actors: [(value) => Array.isArray(value) && value.length > 0, 'a list of actor definitions'],
  level: [(value) => value === 'actor' || value === 'cluster', "'actor' or 'cluster'"],
  from: PATH,
  upgrade: [
    (value) =>
      isMapping(value) && Object.keys(value).join() === 'from' && isDurableList(Object(value).from),
    '{ from: [the old durable actors] }',
  ],
  allow: [
    (value) => Array.isArray(value) && value.every((each) => ALLOWED.includes(each)),
    `a list with some of ${ALLOWED.join(', ')}`,
  ],
  nodes: integer(1, 7),
  clients: integer(1, 64),
  operations: integer(1, 1_000_000),
  faults: [
    (value) =>
      Array.isArray(value) &&
      (value.every((fault) => typeof fault === 'string') || value.every(isMapping)),
    'a list of either fault kinds or timeline steps',
  ],
  timeoutMs: integer(100, 600_000),
  stageLimitMs: integer(10_000, 86_400_000),
  setup: FUNCTION,
  workload: FUNCTION,
  effects: FUNCTIONS,
  invariants: FUNCTIONS,
  sometimes: FUNCTIONS,
  check: FUNCTION,
  seeds: integer(1, 1_000_000),
  seed: integer(0, Number.MAX_SAFE_INTEGER),
  schedule: PATH,
  directory: PATH,
  shrinkMs: integer(0, 86_400_000),
}

export const invalidOptions = (problem: string): TypeError =>
  new TypeError(`invalid simulation: ${problem}`)

/**
 * The members that defining a simulation adds to its options. They are ignored, so that a user can spread a definition
 * into new options, as in `{ ...simulation, seeds: 50 }`.
 */
const DEFINED = ['run', 'runReal', 'scheduleForSeed', 'scheduleDefaults']

/** Returns a copy of the options. Throws a `TypeError` that names the first unknown, missing or invalid one. */
export function checkRules<T extends object>(
  given: T,
  rules: Readonly<Record<string, Rule>>,
  required: readonly string[],
): T {
  if (!isMapping(given)) throw invalidOptions('pass an object with actors and a workload')
  const isOption = (key: string) => !('scheduleForSeed' in given && DEFINED.includes(key))
  const options = Object.fromEntries(Object.entries(given).filter(([key]) => isOption(key)))
  const known = Object.keys(rules)
  for (const key of Object.keys(options).filter((each) => !known.includes(each))) {
    throw invalidOptions(`unknown option ${key}; ${suggest(key, known)}`)
  }
  for (const [key, [isValid, expected]] of Object.entries(rules)) {
    const value = options[key]
    if (value === undefined ? !required.includes(key) : isValid(value)) continue
    throw invalidOptions(`${key} must be ${expected}, not ${inspect(value, { depth: 1 })}`)
  }
  if ([options.seeds, options.seed, options.schedule].filter((v) => v !== undefined).length > 1) {
    throw invalidOptions('set only one of seeds, seed and schedule')
  }
  return options as T
}

export function checkFaultKinds(faults: readonly unknown[] | undefined, known: readonly string[]) {
  for (const fault of faults ?? []) {
    if (typeof fault !== 'string' || known.includes(fault)) continue
    throw invalidOptions(`unknown fault ${fault}; ${suggest(fault, known)}`)
  }
}

/** Returns a copy of the options. Throws a `TypeError` that names the first invalid one. */
export function checkOptions<T extends Options>(given: T): T {
  if (Array.isArray(given?.actors) && given.actors.some(isRuntimeActor))
    throw invalidOptions('these are runtime actors; use simulateRuntime or defineRuntimeSimulation')
  const options = checkRules(given, RULES, ['actors', 'workload'])
  checkFaultKinds(options.faults, FAULT_KINDS)
  try {
    durableActorsOf(options.actors)
    durableActorsOf(options.upgrade?.from ?? [])
  } catch (error) {
    throw invalidOptions((error as Error).message)
  }
  const other = options.actors.findIndex((actor) => !isDurableActor(actor))
  if (other >= 0) throw invalidOptions(`actors[${other}] is not a result of defineDurableActor`)
  const reason = needsNodes(options)
  if (options.level === 'actor' && reason) throw invalidOptions(`${reason} needs level: 'cluster'`)
  const effects = [...new Set(effectNames([...options.actors, ...(options.upgrade?.from ?? [])]))]
  for (const name of Object.keys(options.effects ?? {}).filter((each) => !effects.includes(each))) {
    const advice = effects.length > 0 ? suggest(name, effects) : 'no result handler names an effect'
    throw invalidOptions(`unknown effect ${name}; ${advice}`)
  }
  exportedOf(options, hasNodes(options))
  return options
}

/** Every run of a simulation starts from the same reading of its file. */
const exports = new WeakMap<Options, Exported>()

/** The actors in the file `from`. Throws a `TypeError` if the simulation cannot start with them. */
export function exportedOf(options: Options, isOnNodes: boolean): Exported | undefined {
  const { from, actors, upgrade } = options
  if (from === undefined) return undefined
  if (isOnNodes)
    throw invalidOptions(
      "the option from needs level: 'actor', so it cannot be combined with the option nodes or with faults of nodes",
    )
  if (exports.has(options)) return exports.get(options)
  const exported = readExported(from, invalidOptions)
  const kinds = [...actors, ...(upgrade?.from ?? [])].map(({ kind }) => kind)
  for (const { id } of exported.actors.values()) {
    if (kinds.includes(id.kind)) continue
    throw invalidOptions(`${from} has ${id.kind}/${id.key}, but ${id.kind} is not listed in actors`)
  }
  exports.set(options, exported)
  return exported
}

export const nameOf = ({ name, actors }: Options): string => name ?? actors[0]?.kind ?? ''

/** Names an option that the model cannot serve. */
function needsNodes({ nodes, faults = [] }: Options): string | undefined {
  const fault = faults.find((each) => !ACTOR_FAULTS.includes(each as never))
  if (fault !== undefined)
    return typeof fault === 'string' ? `the fault ${fault}` : 'a timeline of faults'
  return nodes === undefined ? undefined : 'the option nodes'
}

export const hasNodes = (options: Options): boolean =>
  options.level === 'cluster' || needsNodes(options) !== undefined

/** Returns the generator of schedules. Throws a `TypeError` if the timeline is invalid. */
export function schedulesOf(options: Options): (seed: number) => Schedule {
  const { nodes = hasNodes(options) ? 3 : 0, clients = 3, faults = FAULT_KINDS } = options
  const shape = { name: nameOf(options), nodes, clients }
  const isEnabled = (kind: string): boolean => faults.includes(kind as never)
  const actorFaults = ACTOR_FAULTS.filter(isEnabled)
  const nodeFaults = nodes > 0 ? NODE_FAULTS.filter(isEnabled) : []
  const written = faults.some((fault) => typeof fault !== 'string')
    ? parseTimeline(faults as TimelineStep[], nodes)
    : undefined
  const needsShards = written?.timeline.some(({ fault }) => fault.kind === 'crash-shard')
  return (seed) => {
    // The first seeds have the fewest faults, so that a simple bug gets a simple schedule.
    const base = generateActorSchedule(seed, {
      ...shape,
      operations:
        options.operations ??
        (nodes > 0 ? 30 : new Randomness(seed).stream('operations', '').pick(OPERATIONS)),
      faults: nodeFaults,
      intensity: (seed + 9) % 10,
    })
    const cluster = needsShards ? { ...base.cluster, shards: 2 } : base.cluster
    const { timeline, expect } = written ?? base
    const schedule = { ...base, cluster, timeline, expect }
    return asCustom(withActorFaults(schedule, actorFaults, options.upgrade !== undefined))
  }
}

/** As in a schedule file, every step must take effect. */
function parseTimeline(steps: readonly TimelineStep[], nodes: number): Schedule {
  // Step n is on line n + 1, which is how a report names it.
  const text = `{ timeline: [${steps.map((step) => JSON.stringify(step)).join(',\n ')}],
    schedule: 1, name: faults, seed: 1, cluster: { nodes: ${nodes}, flare: {} }, workload: { actors: true } }`
  try {
    return parseSchedule('faults', text)
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error
    const problems = error.problems.map(
      ({ path, message }) => `${path.replace(/^timeline\.(\d+)/, 'faults[$1]')}: ${message}`,
    )
    throw invalidOptions(problems.join('\n'))
  }
}
