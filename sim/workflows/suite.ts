/**
 * The suite of workflows. Random programs run under faults, with signals, cancellations, limiters, bugs that a
 * deployment fixes, and keys that expire or are used again. Each commit is compared with a model.
 */

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import { ApplicationError } from 'plasma-cluster/actors'
import type { NodeActorDeps, NodeActorOptions } from '../../src/actors/options.ts'
import { ActorError } from '../../src/client/actors/error.ts'
import { DURABLE_LIMITS } from '../../src/core/durable/limits.ts'
import type { ActorDefinition } from '../../src/runtime/index.ts'
import type { Simulation } from '../engine/simulation.ts'
import { UserSuite } from '../user/suite.ts'
import type {
  CheckContext,
  FakeContext,
  SimulationOptions,
  WorkloadContext,
} from '../user/types.ts'
import { actorsOf, isRepaired, PLANTED, type Work } from './actors.ts'
import { Observer } from './observer.ts'
import { generateProgram, SIGNALS } from './program.ts'

const [OLD, NEW] = [actorsOf(false), actorsOf(true)]
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
/** More than the default, so that such an effect parks its run. */
const FAILED_ATTEMPTS = 9
/** The check waits so often for a run that is tried again, each time for twice as long. */
const MAX_WAITS = 12
const INDEXED_MS = 3000

interface Shared {
  readonly observer: Observer
  serial: number
}

type Client = WorkloadContext<Shared>

export class WorkflowsSuite extends UserSuite<Shared> {
  protected override readonly expiresRuns = true
  protected override readonly eventLimit = {
    events: 200_000,
    advice: 'look for a run that does not end',
  }

  constructor(sim: Simulation) {
    const { world } = sim
    const observer = new Observer(
      (name) => world.mark(`workflows.${name}`, 'n1'),
      (actor, { message }) => world.reportViolation('workflows.model', `${actor}: ${message}`),
    )
    super(sim, optionsOf(observer), observer.watch)
  }

  /** In a third of the seeds no row stays in memory, so that handlers are discarded and run again. */
  override defineActors(options: NodeActorOptions, deps: NodeActorDeps): ActorDefinition[] {
    const small = this.sim.schedule.seed % 3 === 1 && { rowCacheBytes: 1 }
    return super.defineActors({ ...options, durable: { ...DURABLE_LIMITS, ...small } }, deps)
  }
}

const optionsOf = (observer: Observer): SimulationOptions<Shared> => ({
  name: 'workflows',
  actors: NEW.all,
  upgrade: { from: OLD.all },
  // The observer knows which of these are right.
  allow: ['exceptions', 'unread-signals', 'refused-steps'],
  setup: () => ({ observer, serial: 0 }),
  effects: { patient: perform, limited: perform },
  workload,
  check,
})

async function perform({ label, plan }: Work, context: FakeContext<Shared>): Promise<string> {
  const { shared, idempotencyKey, attempt, random, sleep } = context
  const { works } = shared.observer
  const work = works.get(label)
  assert.ok(work, `${label} runs, but has not begun`)
  // It may be a late attempt of the try before.
  if (work.formerKeys.includes(idempotencyKey)) return label
  const owner = [...works].find(([, { key }]) => key === idempotencyKey)?.[0] ?? label
  assert.ok(
    owner === label && (work.key ?? idempotencyKey) === idempotencyKey,
    `${label} has no key of its own`,
  )
  work.key = idempotencyKey
  await sleep(random.pick([0, 0, 20, 300]))
  if (plan === 'bug' && attempt <= FAILED_ATTEMPTS) throw new Error(PLANTED)
  work.isDone = true
  if (plan === 'refuse' && work.formerKeys.length === 0) throw new ApplicationError('refused')
  return label
}

const ACTIONS = [
  start,
  start,
  start,
  signal,
  signal,
  signal,
  ask,
  cancel,
  awaitResult,
  pause,
  repair,
]

async function workload(client: Client): Promise<void> {
  while (client.running()) await unlessItFails(client.random.pick(ACTIONS)(client))
}

/** The observer checks what a call has done, whatever its client learns. */
async function unlessItFails(call: Promise<unknown>): Promise<void> {
  try {
    await call
  } catch (error) {
    if (!(error instanceof ActorError) || error.code === 'invalid') throw error
  }
}

const liveKeys = ({ runs }: Observer): string[] =>
  [...runs].flatMap(([key, { end }]) => (end ? [] : key))

/** Mostly one in progress, which may be a child. */
function anyKey({ random, shared }: Client): string {
  const live = liveKeys(shared.observer)
  return random.pick(live.length > 0 && random() < 0.8 ? live : KEYS)
}

const runOf = ({ cluster }: Pick<Client, 'cluster'>, key: string) => cluster.workflow(NEW.job, key)

function start(client: Client): Promise<unknown> {
  const { random, shared } = client
  const key = random.pick(KEYS)
  const known = shared.observer.runs.get(key)?.program
  const input = known && random() < 0.2 ? known : generateProgram(random)
  if (random() < 0.3) return runOf(client, key).start(input)
  const reuse = random.pick(['never', 'unless-completed', 'always', 'always'] as const)
  const signal = random() < 0.3 && {
    signal: { name: random.pick(SIGNALS), value: ++shared.serial },
  }
  return runOf(client, key).startWith({ input, reuse, ...signal })
}

function signal(client: Client): Promise<unknown> {
  return runOf(client, anyKey(client))[client.random.pick(SIGNALS)](++client.shared.serial)
}

async function ask(client: Client): Promise<void> {
  const number = ++client.shared.serial
  const reply = await runOf(client, anyKey(client)).ask(number)
  assert.equal(Object(reply)[0], number, 'it has got the reply to another signal')
}

function cancel(client: Client): Promise<unknown> {
  const run = runOf(client, anyKey(client))
  return client.random() < 0.2 ? run.resume() : run.cancel({ force: client.random() < 0.15 })
}

/** Several times, because a later retry must deal with what the earlier ones have left. */
async function repair(client: Client): Promise<void> {
  const { random, shared, sleep } = client
  const { runs } = shared.observer
  const keys = [...runs].flatMap(([key, { isRetryable }]) =>
    isRetryable && isRepaired(key) ? key : [],
  )
  const key = random.pick(keys.length > 0 ? keys : KEYS.filter(isRepaired))
  const parked = keys.find((each) => runs.get(each)?.isParkedAtStep)
  if (parked !== undefined && random() < 0.7)
    return void (await client.cluster.retry(NEW.job, parked, { result: 'supplied' }))
  for (let left = random.between(1, 4); left > 0; left--) {
    if (!runs.get(key)?.isRetryable && random() < 0.5) await runOf(client, key).cancel()
    await unlessItFails(retry(client, key))
    await sleep(random.pick([0, 50, 500]))
  }
}

async function retry(client: Client, key: string): Promise<unknown> {
  const { random, cluster } = client
  const all = await runOf(client, key).steps()
  const steps = all.filter(({ type, status }) => type !== 'race' && status !== 'refused')
  const anyId = () => random.pick(steps).id
  if (steps.length === 0 || random() < 0.2) return cluster.retry(NEW.job, key)
  if (random() < 0.2) return cluster.retry(NEW.job, key, { result: 'supplied' })
  const undone = random() < 0.4 ? [] : [random.pick(anyId().match(/s\d+/g) ?? ['none'])]
  return cluster.retry(NEW.job, key, { from: random() < 0.6 ? anyId() : undefined, undone })
}

async function awaitResult(client: Client): Promise<void> {
  const key = anyKey(client)
  const { history } = client.shared.observer
  const first = history.findLastIndex(([each]) => each === key)
  const reply = await client.cluster.actor(NEW.job, key).result()
  const got = reply.status === 'completed' ? reply.value : reply.error.code
  const outcomes = history
    .slice(Math.max(0, first))
    .flatMap(([each, { outcomes }]) => (each === key ? outcomes : []))
  const isKnown = outcomes.some((each) =>
    isDeepStrictEqual(got, 'value' in each ? each.value : each.code),
  )
  assert.ok(isKnown, `no run of ${key} has had the result ${JSON.stringify(got)} since the call`)
}

function pause({ random, sleep }: Client): Promise<void> {
  return sleep(random.pick([10, 500, 3000]))
}

/** A search finds each run in the steps that it has been in for a while. */
async function checkIndex(context: CheckContext<Shared>): Promise<void> {
  const { shared, states, sleep, cluster } = context
  const stepsOf = (key: string) => states(NEW.job).get(key)?.waitingFor ?? []
  const before = new Map(liveKeys(shared.observer).map((key) => [key, stepsOf(key)]))
  await sleep(INDEXED_MS)
  const found = new Set<string>()
  for await (const { key, value } of cluster.search(NEW.job, 'step'))
    found.add(`${key} ${Object(value)[0]}`)
  for (const [key, steps] of before) {
    for (const id of steps.filter((each) => stepsOf(key).includes(each))) {
      const name = id.replace(/^.*\/|#\d+$/g, '')
      assert.ok(found.has(`${key} ${name}`), `no search finds job/${key} in its step ${id}`)
    }
  }
}

/** Every run ends once it is cancelled, and leaves nothing behind. */
async function check(context: CheckContext<Shared>): Promise<void> {
  const { shared, states, rows, sleep, cluster } = context
  const { observer } = shared
  await checkIndex(context)
  // A child that was retried by itself has no parent that would cancel it.
  const orphans = [...observer.runs].flatMap(([key, { parent }]) =>
    parent?.run.hasGivenUp(parent.step) ? key : [],
  )
  for (const key of [...KEYS, ...orphans]) await runOf(context, key).cancel()
  const leftovers = () => [
    ...liveKeys(observer).map((key) => `job/${key} is ${JSON.stringify(states(NEW.job).get(key))}`),
    ...NEW.gates.flatMap((gate) =>
      rows(gate, 'main', 'tickets').map(() => `${gate.kind} has a ticket`),
    ),
    ...Object.keys(states(NEW.ledger).get('main')?.waiting ?? {}).map(
      (label) => `${label} still waits`,
    ),
    ...[...observer.works].flatMap(([label, { applied, expected = applied }]) =>
      applied === expected ? [] : `${label} was applied ${applied} times`,
    ),
  ]
  for (let i = 0; i < MAX_WAITS && leftovers().length > 0; i++) await sleep(250 * 2 ** i)
  assert.deepEqual(leftovers(), [])
  for (const key of observer.runs.keys()) {
    assert.deepEqual(rows(NEW.job, key, 'faults'), [], `job/${key} has a fault`)
    assert.equal((await cluster.inspect(NEW.job, key))?.deadLetters ?? 0, 0)
  }
}
