/**
 * The FlareDB workload. Callers make random calls through the shipped client (`operations.ts`),
 * while an administrator changes the regions and namespaces under them. It needs nothing but a
 * `ClientHost`, so it runs in the simulator and against real processes.
 *
 * A run calls `setUp`, `start`, `stop` and, once the faults are healed, `finish`.
 * `checkers/check.ts` then checks `history`.
 */

import type { ClientHost } from '../../clients/host.ts'
import type { FaultOf, FlareBackground, WorkloadSpec } from '../../engine/faults/schedule.ts'
import {
  changeRegion,
  createNamespace,
  dropNamespace,
  limitNamespace,
  lookUp,
  persist,
  requestMode,
} from './administration.ts'
import { chooseStyle, Knowledge, type Namespaces } from './arguments.ts'
import { Caller, type Shared } from './caller.ts'
import {
  checkContention,
  checkEventualQuota,
  checkQuota,
  readEverything,
  settleMode,
} from './epilogue.ts'
import { type FlareHistory, failuresOf, type Mode } from './history.ts'
import { FILLER_BYTES, keySpace } from './keys.ts'
import { makeLargeRequests } from './large-requests.ts'
import { reachLimits } from './limits.ts'
import { chooseMix, runOperation, type Surroundings } from './operations.ts'
import { getKeys, takeTimestamps } from './reads.ts'
import { subscribe } from './watches.ts'
import { writeBatch } from './writes.ts'

export interface WorkloadOptions {
  readonly spec: WorkloadSpec
  /** The other namespace is used only if the background needs it. */
  readonly names: { readonly main: string; readonly other: string }
  /** Multiplies the pauses of the background work, which suit a run of a minute. */
  readonly pauseFactor?: number | undefined
  /** Takes one operation from the run's budget. Returns false once the workload is over. */
  takeOperation(): boolean
  /** Whether the schedule has paused the workload. */
  isIdle(): boolean
  /** Is called with the ID of a namespace that is about to be dropped. */
  onDrop?(id: number): void
  /** Restarts the running nodes of the healed cluster, if the run can do that. */
  readonly restartNodes?: () => Promise<void>
}

const SECOND = 1_000_000
const IDLE_POLL_US = 150_000
const SUBSCRIBERS = 2
const PROBE_OPERATIONS = {
  races: ['race'],
  'hot-key': ['burst'],
  eventual: ['eventual-write', 'eventual-read'],
} as const
/**
 * In some seeds, callers make this many calls without a pause, all at the same time. They then rest
 * for that much longer.
 */
const BURST_LENGTHS = [1, 1, 4, 16]
const FLURRY_LANES = 6
const FLURRY_CALLS = 3
const NEEDS_OTHER_NAMESPACE: readonly FlareBackground[] = [
  'second-namespace',
  'eventual',
  'modes',
  'drops',
  'limits',
]

export class FlareWorkload {
  readonly history: FlareHistory = { calls: [], resets: [] }
  /** The caller that changes the namespaces. Whoever else does must go through `exclusively`. */
  readonly administrator: Caller
  readonly #options: WorkloadOptions
  readonly #shared: Shared
  readonly #background: readonly FlareBackground[]
  readonly #callers: readonly Caller[]
  readonly #probes = new Map<string, Caller>()
  readonly #surroundings: Surroundings
  readonly #burstLength: number
  /** The names of the tasks that are running. */
  readonly #tasks = new Set<{ readonly name: string; readonly isEndless: boolean }>()
  #turn: Promise<unknown> = Promise.resolve()
  /** The timestamp that the subscribers must reach. It is undefined until the last write. */
  #finalTimestamp: bigint | undefined
  #isStarted = false
  #isStopped = false

  constructor(host: ClientHost, options: WorkloadOptions) {
    const { spec, names } = options
    const background = spec.background ?? []
    const hasOther = background.some((each) => NEEDS_OTHER_NAMESPACE.includes(each))
    const namespaces = { main: names.main, other: hasOther ? names.other : undefined }
    const knowledge = new Knowledge(
      chooseStyle(host.random('style', '')),
      keySpace(spec),
      namespaces,
    )
    const isEventual = background.includes('eventual') || background.includes('modes')
    const random = host.random('pace', '')
    this.#options = options
    this.#background = background
    this.#shared = { host, history: this.history, knowledge }
    this.administrator = new Caller(this.#shared, 'admin', { isPatient: true })
    this.#callers = Array.from(
      { length: spec.clients },
      (_, i) => new Caller(this.#shared, `c${i + 1}`),
    )
    this.#surroundings = {
      mix: spec.mix ?? chooseMix(host.random('mix', ''), isEventual),
      anyCaller: () => random.pick([this.administrator, ...this.#callers]),
    }
    this.#burstLength = random.pick(BURST_LENGTHS)
  }

  get namespaces(): Namespaces {
    return this.#shared.knowledge.namespaces
  }

  get keys() {
    return this.#shared.knowledge.keys
  }

  /** Whether the callers have used up their operations. */
  get finished(): boolean {
    return [...this.#tasks].every(({ isEndless }) => isEndless)
  }

  /** Says what the workload is waiting for, and why its last failed call has failed. */
  describeProgress(): string {
    const tasks = [...new Set([...this.#tasks].map(({ name }) => name))].join(', ') || 'none'
    const { client, method } =
      this.history.calls.findLast((call) => call.client === this.administrator.name) ?? {}
    const failure = this.history.calls.flatMap(failuresOf).at(-1)
    return `unfinished tasks: ${tasks}; last call of ${client}: ${method}; last error: ${failure?.reason}: ${failure?.text}`
  }

  /** Creates the namespaces, and fills the main one. */
  async setUp(): Promise<void> {
    const { administrator: caller, namespaces, keys } = this
    const { main, other } = namespaces
    if (main !== 'default') await createNamespace(caller, main, 'strong')
    await persist(caller, () => {
      const filler = () => caller.choose.uniqueText().padEnd(FILLER_BYTES, '.')
      const puts = keys.fillers.map(
        (key) => ({ namespace: main, key, action: 'put', value: filler() }) as const,
      )
      return writeBatch(caller, main, puts)
    })
    if (other !== undefined) await this.#createOther(other)
  }

  start(): void {
    const { inFlight = 1, largeKeys } = this.#options.spec
    this.#isStarted = true
    for (const caller of this.#callers)
      for (let i = 0; i < inFlight; i++)
        this.spawn(caller.name, () => this.#makeCalls(caller, inFlight))
    if (largeKeys !== undefined)
      this.spawn('large requests', async () => {
        const { main, other } = this.namespaces
        await makeLargeRequests(this.newCaller('large'), other ?? main, largeKeys)
        if (other !== undefined) await this.exclusively(() => this.#recreate(other))
      })
    this.#startBackground()
  }

  /**
   * Runs a task that `finished` waits for. An endless one goes on until `stop`, and only `finish`
   * waits for it.
   */
  spawn(name: string, run: () => Promise<unknown> | undefined, isEndless = false): void {
    const task = { name, isEndless }
    this.#tasks.add(task)
    this.#shared.host.spawn(name, async () => {
      await run()
      this.#tasks.delete(task)
    })
  }

  /**
   * Runs one change of the namespaces at a time, because the history can describe a reset only if
   * it knows what was reset.
   */
  exclusively<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(change)
    this.#turn = result
    return result
  }

  /**
   * Makes calls through one node, without waiting for them. Ordinary callers would soon all be
   * stuck on a faulty node.
   */
  probe(endpoint: string, calls: FaultOf<'probe'>['calls']): void {
    if (this.#isStarted && calls === 'flurry') this.#flurry()
    if (!this.#isStarted || calls === 'flurry') return
    const name = `probe-${this.#shared.host.nameOf(endpoint)}`
    const caller = this.#probes.get(name) ?? this.newCaller(name, [endpoint])
    const { hot, fillers } = this.keys
    const everywhere = [...hot, ...fillers.filter((key) => key.endsWith('0'))]
    this.#probes.set(name, caller)
    this.spawn(
      name,
      () =>
        calls === 'reads'
          ? Promise.all([
              takeTimestamps(caller),
              ...everywhere.slice(-6).map((key) => getKeys(caller, this.namespaces.main, [key])),
            ])
          : Promise.all(
              PROBE_OPERATIONS[calls].map((each) => runOperation(each, caller, this.#surroundings)),
            ),
      true,
    )
  }

  /** Ends the background work. The callers end by themselves when `takeOperation` says so. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Checks what a healthy cluster must do, and reads everything once more. Resolves to the problems
   * that it has met. `converge` resolves once the replicas of eventual regions agree, if the run
   * can tell.
   */
  async finish(converge?: () => Promise<void>): Promise<string[]> {
    const { administrator: caller, namespaces } = this
    const waitsFor = (name: string): boolean => !name.startsWith('subscriber')
    await persist(caller, async () => ![...this.#tasks].some(({ name }) => waitsFor(name)))
    if (namespaces.other !== undefined) await settleMode(caller, namespaces.other, converge)
    const contenders = (count: number) =>
      Array.from({ length: count }, (_, i) => this.newCaller(`contender${i + 1}`))
    const problems = [
      ...(await checkContention(contenders)),
      ...(this.#background.includes('quotas') ? await checkQuota(caller) : []),
    ]
    this.#finalTimestamp = await readEverything(caller)
    await persist(caller, async () => this.#tasks.size === 0)
    const { other } = namespaces
    if (other !== undefined && this.#background.includes('limits'))
      problems.push(...(await reachLimits(caller, other, this.#options.onDrop)))
    if (other === undefined || !this.#background.includes('quotas')) return problems
    await dropNamespace(caller, other, this.#options.onDrop)
    await createNamespace(caller, other, 'eventual')
    problems.push(...(await checkEventualQuota(caller, other, this.#options.restartNodes)))
    await settleMode(caller, other, converge)
    return problems
  }

  /** Returns another caller, whose client has the default options. */
  newCaller(name: string, endpoints?: readonly string[]): Caller {
    return new Caller(this.#shared, name, { isPatient: true, ...(endpoints && { endpoints }) })
  }

  async #makeCalls(caller: Caller, inFlight: number): Promise<void> {
    const { spec, takeOperation, isIdle } = this.#options
    const { random } = caller
    const thinkTimeUs = spec.thinkTimeUs * inFlight
    await caller.sleep(random.below(50_000))
    for (let count = 1; ; count++) {
      while (isIdle()) await caller.sleep(IDLE_POLL_US)
      if (!takeOperation()) return
      await this.#runOne(caller)
      const { followsUp } = this.#shared.knowledge.style
      caller.choose.isFollowingUp = followsUp && random.below(2) === 0
      if (this.#burstLength > 1)
        await caller.sleep(count % this.#burstLength === 0 ? this.#untilNextBurstUs() : 0)
      else
        await caller.sleep(
          caller.choose.isFollowingUp
            ? 0
            : random.longTailed(0, thinkTimeUs * (followsUp ? 32 : 16)),
        )
    }
  }

  /**
   * A follow-up ignores the weights, so that every operation often comes straight after every
   * other.
   */
  async #runOne(caller: Caller): Promise<void> {
    const { mix } = this.#surroundings
    const name = caller.random.pick(caller.choose.isFollowingUp ? [...new Set(mix)] : mix)
    await runOperation(name, caller, this.#surroundings)
  }

  /**
   * Lets all callers make a few calls at once. Most events take a millisecond, so calls at random
   * times would seldom meet them.
   */
  #flurry(): void {
    const makeCalls = async (caller: Caller): Promise<void> => {
      for (let left = FLURRY_CALLS; left > 0 && this.#options.takeOperation(); left--)
        await this.#runOne(caller)
    }
    const lanes = Array.from(
      { length: FLURRY_LANES },
      (_, i) => this.#callers[i % this.#callers.length],
    )
    for (const caller of lanes) if (caller) this.spawn(caller.name, () => makeCalls(caller), true)
  }

  #untilNextBurstUs(): number {
    const { thinkTimeUs, inFlight = 1 } = this.#options.spec
    const periodUs = Math.max(1, thinkTimeUs * inFlight * this.#burstLength)
    return periodUs - (this.#shared.host.nowUs % periodUs)
  }

  #startBackground(): void {
    const { main, other = main } = this.namespaces
    const has = (name: FlareBackground): boolean => this.#background.includes(name)
    const { administrator: caller } = this
    if (has('regions')) {
      const operator = this.newCaller('operator')
      this.repeat('regions', operator.random.pick([0.5, 1.5, 4]), () => changeRegion(operator))
    }
    if (has('modes')) this.repeat('modes', 7, () => this.exclusively(() => this.#changeMode(other)))
    if (has('drops')) this.repeat('drops', 8, () => this.exclusively(() => this.#recreate(other)))
    if (has('quotas'))
      this.repeat('quotas', 10, async () => {
        const namespace = caller.random.pick([main, other])
        await limitNamespace(caller, namespace, true)
        await caller.sleep(caller.random.below(1.5 * SECOND))
        await persist(
          caller,
          async () =>
            (await limitNamespace(caller, namespace, false)) ??
            (await lookUp(caller, namespace)) === 'absent',
        )
      })
    for (let i = 1; has('feeds') && i <= SUBSCRIBERS; i++) {
      const subscriber = this.newCaller(`subscriber${i}`)
      this.spawn(subscriber.name, () => subscribe(subscriber, () => this.#finalTimestamp), true)
    }
  }

  /** Repeats a piece of background work until `stop`, with pauses of up to `maxSeconds`. */
  repeat(name: string, maxSeconds: number, work: () => Promise<unknown>): void {
    const { host } = this.#shared
    const random = host.random('background', name)
    const { pauseFactor = 1 } = this.#options
    const loop = async (): Promise<void> => {
      for (;;) {
        await host.sleep(name, pauseFactor * random.below(maxSeconds * SECOND))
        if (this.#isStopped) return
        if (this.#options.isIdle()) continue
        if (this.#shared.knowledge.style.flurries && random.below(2) === 0) this.#flurry()
        await work()
      }
    }
    this.spawn(name, loop, true)
  }

  /** Asks for the other mode, or sometimes cancels a change that is in progress. */
  async #changeMode(namespace: string): Promise<void> {
    const { administrator: caller } = this
    const found = await lookUp(caller, namespace)
    if (found === 'absent' || (found.doing !== '' && !caller.choose.oneIn(3))) return
    const otherMode = found.mode === 'strong' ? 'eventual' : 'strong'
    await requestMode(caller, namespace, found.doing === '' ? otherMode : found.mode)
  }

  async #recreate(namespace: string): Promise<void> {
    const { administrator: caller } = this
    await dropNamespace(caller, namespace, this.#options.onDrop)
    await caller.sleep(caller.random.longTailed(0, 2 * SECOND))
    await this.#createOther(namespace)
  }

  async #createOther(namespace: string): Promise<void> {
    const mode: Mode = this.#background.includes('eventual') ? 'eventual' : 'strong'
    await createNamespace(this.administrator, namespace, mode)
    this.#shared.knowledge.otherMode = mode
  }
}
