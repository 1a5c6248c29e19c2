/** A client's connection to one node at a time, with latency, lost messages and dead nodes. */

import type { DurableActor } from '../../src/actors/durable/definition.ts'
import { DurableRouter } from '../../src/api/durable/router.ts'
import type { Subscription } from '../../src/api/durable/subscriptions.ts'
import type { ActorTransport, TransportOutcome } from '../../src/client/actors/transport.ts'
import { manifestOf } from '../../src/node/actors/manifest.ts'
import type { SearchRequest } from '../../src/core/durable/indexes.ts'
import type {
  ActorCall,
  ActorId,
  EventPage,
  ListOptions,
  SubscribeRequest,
} from '../../src/core/durable/types.ts'
import type { Shard } from '../../src/runtime/shard.ts'
import type { ShardTarget, Simulation } from '../engine/simulation.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { Tasks } from './tasks.ts'

/** The node's deadline is earlier than the client's, so that its own error can arrive. */
const REPLY_MARGIN_MS = 20
const HEARTBEAT_MS = 15_000

type Done<T> = (outcome: TransportOutcome<T>) => void
type Send<T> = (target: ShardTarget, timeoutMs: number, done: Done<T>) => void
type Result<Method extends keyof ActorTransport> = ReturnType<ActorTransport[Method]>

interface Attempt {
  readonly target: ShardTarget
  fail(text: string): void
}

/** As in a real node, the clients of a shard share its router. */
const routers = new WeakMap<Shard, DurableRouter>()

export function routerOf(
  { node, shard }: ShardTarget,
  kinds: readonly DurableActor[],
): DurableRouter {
  const options = { node, timeoutMs: Number.POSITIVE_INFINITY, kinds: kinds.map(manifestOf) }
  const router = routers.get(shard) ?? DurableRouter.create(shard.external, options)
  routers.set(shard, router)
  return router
}

export class SimulatedTransport implements ActorTransport {
  /** The node of the latest attempt. */
  node = ''
  readonly #sim: Simulation
  readonly #tasks: Tasks
  readonly #name: string
  readonly #actors: readonly DurableActor[]
  readonly #random: RandomStream
  readonly #attempts = new Set<Attempt>()
  #target: ShardTarget | undefined

  constructor(sim: Simulation, tasks: Tasks, name: string, actors: readonly DurableActor[]) {
    this.#actors = actors
    this.#sim = sim
    this.#tasks = tasks
    this.#name = name
    this.#random = sim.world.randomness.stream('transport', name)
  }

  openSession(timeoutMs: number): Result<'openSession'> {
    return this.#request(timeoutMs, (target, ms, done) =>
      this.#router(target, ms).openSession(done),
    )
  }

  call(call: ActorCall, timeoutMs: number): Result<'call'> {
    return this.#request(
      timeoutMs,
      (target, ms, done) => this.#router(target, ms).call(call, done),
      'undetermined',
    )
  }

  inspect(actor: ActorId, timeoutMs: number): Result<'inspect'> {
    return this.#request(timeoutMs, (target, ms, done) =>
      this.#router(target, ms).inspect(actor, done),
    )
  }

  list(kind: string, options: ListOptions, timeoutMs: number): Result<'list'> {
    return this.#request(timeoutMs, (target, ms, done) =>
      this.#router(target, ms).list(kind, options, done),
    )
  }

  search(request: SearchRequest, timeoutMs: number): Result<'search'> {
    return this.#request(timeoutMs, (target, ms, done) =>
      this.#router(target, ms).search(request, undefined, done),
    )
  }

  /** Each page is a request that may be lost. An idle stream lasts while its node could send heartbeats. */
  async *subscribe(request: SubscribeRequest, signal: AbortSignal | undefined) {
    let stream: { readonly target: ShardTarget; readonly subscription: Subscription } | undefined
    let isOpen = true
    const send: Send<EventPage> = (target, ms, done) => {
      if (!isOpen) return
      if (stream) return stream.subscription.read(done)
      this.#router(target, ms).subscribe(request, (opened) => {
        if (!opened.ok) return done(opened)
        stream = { target, subscription: opened.value }
        if (isOpen) opened.value.read(done)
        else opened.value.close()
      })
    }
    try {
      while (isOpen && !signal?.aborted) {
        const page = await this.#request(HEARTBEAT_MS, send, 'unavailable', {
          signal,
          target: stream?.target,
        })
        if (signal?.aborted) return
        isOpen = page.ok
        yield page
      }
    } finally {
      isOpen = false
      stream?.subscription.close()
    }
  }

  nowMs(): number {
    return this.#sim.world.scheduler.nowUs / 1000
  }

  sleep(ms: number): Promise<void> {
    return this.#tasks.sleep(Math.ceil(ms * 1000), 'backoff')
  }

  nodesWithCalls(): string[] {
    return [...this.#attempts].map(({ target }) => target.node)
  }

  onExit(node: string, shard: number | undefined): void {
    for (const { target, fail } of this.#attempts) {
      if (target.node !== node || (shard !== undefined && shard !== target.number)) continue
      this.#transmit('reset', () => fail(`the connection to ${node} was reset`))
    }
  }

  #router(target: ShardTarget, timeoutMs: number): DurableRouter {
    return routerOf(target, this.#actors).within(timeoutMs)
  }

  /** `code` is the outcome if the request was sent and no reply arrives. */
  #request<T>(
    timeoutMs: number,
    send: Send<T>,
    code: 'unavailable' | 'undetermined' = 'unavailable',
    stream?: { readonly signal: AbortSignal | undefined; readonly target: ShardTarget | undefined },
  ): Promise<TransportOutcome<T>> {
    const { scheduler, recorder } = this.#sim.world
    const target = stream?.target ?? this.#connect()
    return this.#tasks.wait((resolve) => {
      if (target === undefined) {
        const problem = { code: 'unavailable', text: 'no node accepts connections' } as const
        this.#transmit('refused', () => resolve({ ok: false, problem }))
        return
      }
      const finish: Done<T> = (outcome) => {
        if (!this.#attempts.delete(attempt)) return
        scheduler.cancel(timer)
        stream?.signal?.removeEventListener('abort', onAbort)
        if (!outcome.ok && !stream?.signal?.aborted) this.#target = undefined
        resolve(outcome)
      }
      const attempt: Attempt = {
        target,
        fail: (text) => finish({ ok: false, problem: { code, text } }),
      }
      const label = { node: this.#name, kind: 'call.timeout' }
      let isAtNode = false
      const startTimer = () =>
        scheduler.after(Math.ceil(timeoutMs * 1000), label, (): void => {
          const isAlive = this.#isRunning(target) && !this.#sim.world.node(target.node).paused
          if (stream && isAtNode && isAlive) timer = startTimer()
          else attempt.fail(`${target.node} did not reply in time`)
        })
      let timer = startTimer()
      const onAbort = (): void => attempt.fail('the subscription was aborted')
      stream?.signal?.addEventListener('abort', onAbort)
      this.#attempts.add(attempt)
      this.#deliver('request', attempt, () => {
        if (!this.#isRunning(target)) return attempt.fail(`${target.node} closed the connection`)
        recorder?.onTransfer('request', this.#name, target.node)
        isAtNode = true
        send(target, Math.max(1, Math.floor(timeoutMs) - REPLY_MARGIN_MS), (outcome) => {
          isAtNode = false
          recorder?.onTransfer('reply', this.#name, target.node)
          this.#deliver('reply', attempt, () => finish(outcome))
        })
      })
    })
  }

  #connect(): ShardTarget | undefined {
    if (this.#target === undefined || !this.#isRunning(this.#target)) {
      this.#target = this.#sim.pickShard(this.#random)
    }
    this.node = this.#target?.node ?? this.node
    return this.#target
  }

  #isRunning({ node, number, shard }: ShardTarget): boolean {
    return this.#sim.world.node(node).shards[number] === shard
  }

  #deliver(what: 'request' | 'reply', attempt: Attempt, arrive: () => void): void {
    const lossPpm = this.#sim.injector.callLoss?.[`${what}Ppm`] ?? 0
    if (lossPpm === 0 || !this.#random.perMillion(lossPpm)) this.#transmit(what, arrive)
    // The client usually notices a loss at once, because the connection breaks.
    else if (this.#random.below(8) > 0) {
      this.#transmit('reset', () => attempt.fail(`the ${what} was lost`))
    }
  }

  #transmit(what: string, arrive: () => void): void {
    const label = { node: this.#name, kind: `call.${what}` }
    this.#sim.world.scheduler.after(this.#random.longTailed(50, 5000), label, arrive)
  }
}
