/** The simulated clients of one run, and the contexts through which user code reaches them. */

import type { UserActorDeps } from '../../src/actors/user/definitions.ts'
import type { Simulation } from '../engine/simulation.ts'
import { type CallId, idsOf } from '../engine/violation.ts'
import type { RandomStream } from '../engine/world/random.ts'
import { type RecordedCall, RecordingClient } from './client.ts'
import { simulatedServices } from './services.ts'
import type { Tasks } from './tasks.ts'
import { SimulatedTransport } from './transport.ts'
import type { ClientContext } from './types.ts'

const MAX_SUSPECTS = 3
const POLL_US = 100_000
const ANY_ACTOR = { kind: 'any', key: 'any' }

export class Clients {
  /** In the order of invocation. */
  readonly history: RecordedCall[] = []
  readonly #sim: Simulation
  readonly #tasks: Tasks
  readonly #actors: UserActorDeps
  readonly #clients = new Map<string, RecordingClient>()
  readonly #transports: SimulatedTransport[] = []

  constructor(sim: Simulation, tasks: Tasks, actors: UserActorDeps) {
    this.#actors = actors
    this.#sim = sim
    this.#tasks = tasks
  }

  /** Waits until calls can be served, so that a run without faults has no timeouts. */
  async awaitCluster(): Promise<void> {
    const transport = this.#connect('start')
    while (!(await transport.inspect(ANY_ACTOR, 1000)).ok) await this.#tasks.sleep(POLL_US, 'poll')
  }

  create(name: string, timeoutMs: number, thinkTimeUs: number): ClientContext {
    const { scheduler, randomness } = this.#sim.world
    const pauses = randomness.stream('think', name)
    const cluster = new RecordingClient({
      name,
      scheduler,
      timeoutMs,
      transport: this.#connect(name),
      history: this.history,
      think: () => this.#think(pauses, thinkTimeUs),
    })
    this.#clients.set(name, cluster)
    const onSleep = (untilUs: number): void => cluster.stayActive(untilUs)
    return { cluster, ...simulatedServices(this.#sim.world, this.#tasks, name, onSleep) }
  }

  /** Returns the latest calls of a client, or else those that most likely explain a wrong result. */
  suspects(client?: string): CallId[] {
    const calls = this.history.filter((call) => client === undefined || call.client === client)
    const failed = (code: string) =>
      calls.filter(({ outcome }) => outcome?.ok === false && outcome.code === code)
    const lists = client === undefined ? [failed('undetermined'), failed('unavailable')] : []
    return idsOf(...(lists.find((list) => list.length > 0) ?? calls).slice(-MAX_SUSPECTS))
  }

  /** Returns the names of the clients that have unfinished calls. */
  busy(): string[] {
    return [...this.#clients].flatMap(([name, client]) => (client.isBusy ? [name] : []))
  }

  /** Returns the names of the clients that only wait for events. */
  listening(): string[] {
    return [...this.#clients].flatMap(([name, client]) => (client.isListening ? [name] : []))
  }

  /** Describes the open subscriptions that lack a committed event. */
  behind(lastEventOf: (actor: string) => number): string[] {
    return [...this.#clients].flatMap(([name, { subscriptions }]) =>
      [...subscriptions]
        .filter(({ actor, last = Infinity }) => last < lastEventOf(actor))
        .map(({ actor, last = 0 }) => `${name} still lacked event ${last + 1} of ${actor}`),
    )
  }

  nodesWithCalls(): string[] {
    return this.#transports.flatMap((transport) => transport.nodesWithCalls())
  }

  onExit(node: string, shard: number | undefined): void {
    for (const transport of this.#transports) transport.onExit(node, shard)
  }

  #connect(name: string): SimulatedTransport {
    const transport = new SimulatedTransport(this.#sim, this.#tasks, name, this.#actors)
    this.#transports.push(transport)
    return transport
  }

  /** Half of the pauses end at a time that all clients share, so that their calls overlap. */
  async #think(random: RandomStream, meanUs: number): Promise<void> {
    const { nowUs } = this.#sim.world.scheduler
    const isAligned = meanUs > 0 && random.below(2) === 0
    const pauseUs = isAligned ? meanUs - (nowUs % meanUs) : random.below(2 * meanUs + 1)
    await this.#tasks.sleep(Math.max(pauseUs, 100), 'think')
    while (this.#sim.isIdle) await this.#tasks.sleep(POLL_US, 'poll')
  }
}
