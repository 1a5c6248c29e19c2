/** Runs the user's fakes in place of effects, through the code that starts real attempts. */

import type { StartAttempt } from '../../src/actors/durable/attempt.ts'
import type { Effect, EffectContext } from '../../src/actors/durable/effect.ts'
import type { UserActor } from '../../src/actors/user/definitions.ts'
import { attemptStarter } from '../../src/node/actors/effects.ts'
import type { World } from '../engine/world/world.ts'
import { simulatedServices } from './services.ts'
import type { Tasks } from './tasks.ts'
import type { FakeContext, SimulationOptions } from './types.ts'

/** What our own checkers get besides. */
export interface AttemptContext<Shared> extends FakeContext<Shared> {
  /** Names the thread, until it or its host actor restarts. */
  readonly thread: string
}

const MADE_UP_SECRETS = new Proxy({}, { get: (_, name) => `made-up-secret-${String(name)}` })
/** The tokens of one `EffectRunner` differ only below this. */
const TOKENS_PER_RUNNER = 2 ** 26

export const effectNames = (actors: readonly UserActor[]): string[] =>
  actors.flatMap((actor) =>
    'durable' in actor
      ? Object.values(actor.handlers).flatMap((run) => run.effect?.name ?? [])
      : [],
  )

export class Fakes<Shared> {
  readonly #world: World
  readonly #tasks: Tasks
  readonly #fakes: NonNullable<SimulationOptions<Shared>['effects']>
  readonly #services: ReturnType<typeof simulatedServices>
  readonly #setup = Promise.withResolvers<void>()
  #shared: { readonly shared: Shared } | undefined
  #isHeld = false
  #busyUntilUs = 0

  constructor(world: World, tasks: Tasks, fakes: SimulationOptions<Shared>['effects'] = {}) {
    this.#world = world
    this.#tasks = tasks
    this.#fakes = fakes
    this.#services = simulatedServices(world, tasks, 'fakes', (untilUs) => {
      this.#busyUntilUs = Math.max(this.#busyUntilUs, untilUs)
    })
  }

  /** Whether an attempt waits for the end of the setup. */
  get isHeld(): boolean {
    return this.#isHeld && this.#shared === undefined
  }

  /** A fake may still change `shared` after its attempt has timed out or was lost. */
  get isSleeping(): boolean {
    return this.#busyUntilUs >= this.#world.scheduler.nowUs
  }

  open(shared: Shared): void {
    this.#shared = { shared }
    this.#setup.resolve()
  }

  readonly startAttempt: StartAttempt = (claim, host, token) => {
    const { microtasks } = this.#world
    const node = this.#world.node(host.node)
    const shard = node.shards[Number(host.key)]
    const thread = `${host.node}/${host.key}/${Math.floor(token / TOKENS_PER_RUNNER)}`
    const abort = attemptStarter({
      external: () => (node.shards[Number(host.key)] === shard ? shard?.external : undefined),
      runUserCode: ({ handler }, run) => this.#tasks.guard(`the fake of ${handler}`, run),
      environment: MADE_UP_SECRETS,
      run: (effect, input, context) => this.#run(effect, input, { ...context, thread }),
    })(claim, host, token)
    microtasks.requestDrain()
    return (reason) => {
      abort(reason)
      microtasks.requestDrain()
    }
  }

  async #run(
    { name }: Effect,
    input: unknown,
    context: EffectContext<string> & { readonly thread: string },
  ): Promise<unknown> {
    const fake = Object.hasOwn(this.#fakes, name) ? this.#fakes[name] : undefined
    const actor = `${context.actor.kind}/${context.actor.key}`
    const step = { invariant: `effect.${name}`, evidence: () => ({ keys: [actor] }) }
    if (fake === undefined) {
      const advice = `add effects: { ${JSON.stringify(name)}: async (input, context) => … }`
      this.#tasks.report(
        { ...step, name: `the effect ${name} of ${actor}` },
        `has no fake; ${advice}`,
      )
      return undefined
    }
    if (this.#shared === undefined) {
      this.#isHeld = true
      await this.#setup.promise
    }
    try {
      return await fake(input, { ...context, ...this.#services, ...this.#shared } as never)
    } catch (error) {
      // Any other exception is how a fake fails on purpose.
      if (error instanceof Error && error.name === 'AssertionError') {
        this.#tasks.reportThrown({ ...step, name: `the fake of ${name}` }, error)
      }
      throw error
    }
  }
}
