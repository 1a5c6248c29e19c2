/**
 * A shard runs the actors of one thread. It gets time, randomness and I/O from its `Platform`, so
 * the same platform behaviour always gives the same run.
 *
 * It works in turns. A turn handles queued inputs until its budget is spent. All writes of the turn
 * go to disk as one synced batch, and outgoing messages wait until that batch is durable.
 */

import type { NodeName } from '../base/ids.ts'
import { explainStoreError } from '../storage/record.ts'
import type { StoreOp } from '../storage/store.ts'
import type { ActorDefinition } from './actor.ts'
import { type Cell, RunQueue } from './cell.ts'
import { Codec } from './codec.ts'
import { Compactions } from './compactions.ts'
import { Deadlines, type TimerDeadline } from './deadlines.ts'
import { type BatchStats, DiskQueue } from './disk-queue.ts'
import { DurabilityQueue } from './durability-queue.ts'
import { type ExternalCaller, ShardCaller } from './external.ts'
import { inspectCell, type ShardInfo } from './inspect.ts'
import { SHARD_LIMITS, type ShardLimits } from './limits.ts'
import { isUserThread, Registry } from './placement.ts'
import type { Platform } from './platform.ts'
import type { ActorKind } from './protocol.ts'
import { type LocalMode, Router } from './router.ts'
import { Supervisor } from './supervisor.ts'
import { TurnClock, TurnMetrics } from './turn.ts'

/** The actor kinds and port kinds that a shard runs. They are the same on every shard of a node. */
export interface ShardProgram {
  /** In start order; they stop in reverse order. */
  readonly actors: readonly ActorDefinition[]
  /** The kinds that `ExternalCaller.openPort` accepts. */
  readonly ports?: readonly ActorKind[]
  /** Default: `plain`. */
  readonly local?: LocalMode
  readonly limits?: Partial<ShardLimits>
}

const RUNS = 2 ** 32
const GENERATIONS_PER_RUN = 2 ** 20

/**
 * The turn's time budget is checked after this many inputs of one actor, except on a user thread.
 */
const INPUTS_PER_CLOCK_CHECK = 4

export class Shard {
  readonly #platform: Platform
  readonly #limits: ShardLimits
  readonly #registry: Registry
  readonly #clock: TurnClock
  readonly #metrics: TurnMetrics
  readonly #timers = new Deadlines<TimerDeadline>()
  readonly #runQueue = new RunQueue()
  readonly #disk: DiskQueue
  readonly #durability: DurabilityQueue
  readonly #router: Router
  readonly #external: ShardCaller
  readonly #supervisor: Supervisor
  #state: 'new' | 'running' | 'draining' | 'ended' = 'new'
  #inTurn = false
  #drainTurns = 0
  #onDrained: () => void = () => {}

  /** Nothing runs before `start`. */
  constructor(platform: Platform, program: ShardProgram) {
    const { actors, ports = [], local = 'plain' } = program
    const limits = { ...SHARD_LIMITS, ...program.limits }
    const registry = new Registry(actors, ports)
    const run = platform.random.below(RUNS)
    const schedule = (cell: Cell): void => this.#schedule(cell)
    this.#platform = platform
    this.#limits = limits
    this.#registry = registry
    this.#clock = new TurnClock(platform.clock)
    this.#metrics = new TurnMetrics(platform, limits.slowTurnMs)
    this.#disk = this.#createDiskQueue()
    this.#durability = new DurabilityQueue(this.#disk)
    this.#router = new Router({
      platform,
      codec: new Codec([...actors, ...ports]),
      registry,
      local,
      run,
      maxDeadLetters: limits.deadLetters,
      findCell: ({ kind, key }) => this.#supervisor.find(kind, key),
      schedule,
      deliverToPort: (envelope) => this.#external.deliverToPort(envelope),
    })
    this.#external = new ShardCaller({
      platform,
      router: this.#router,
      registry,
      timers: this.#timers,
      maxPending: limits.maxPendingRequests,
      run,
      isAccepting: () => this.#state === 'running',
      scheduleTurn: () => this.#scheduleNextTurn(),
    })
    this.#supervisor = new Supervisor({
      registry,
      limits,
      metrics: this.#metrics,
      firstGeneration: run * GENERATIONS_PER_RUN,
      hasEnded: () => this.ended,
      services: {
        platform,
        clock: this.#clock,
        router: this.#router,
        disk: this.#disk,
        durability: this.#durability,
        compactions: new Compactions({
          compact: (range, done) => platform.store.compact(range, done),
          // Closing the store fails a compaction that is still running.
          onError: (error) => {
            if (!this.ended) this.#fatal(`failed to compact the store: ${explainStoreError(error)}`)
          },
        }),
        timers: this.#timers,
        maxPendingRequests: limits.maxPendingRequests,
        maxPage: limits.page,
        schedule,
        start: (kind, key) => this.#supervisor.start(kind, key),
        stop: (kind, key) => this.#supervisor.stop(kind, key),
        fatal: (reason) => this.#fatal(reason),
      },
    })
  }

  get external(): ExternalCaller {
    return this.#external
  }

  get ended(): boolean {
    return this.#state === 'ended'
  }

  /** No input, message or synced write is outstanding. Timers and requests may be pending. */
  get idle(): boolean {
    return !this.#hasInputs && this.#durability.size === 0 && this.#disk.onlyLazyPending
  }

  get #hasInputs(): boolean {
    return this.#runQueue.size > 0 || this.#supervisor.hasOpenInputs
  }

  /** Starts the actors placed on this shard. */
  start(): void {
    const platform = this.#platform
    this.#state = 'running'
    this.#clock.update()
    for (const { kind, key } of this.#registry.initialActors(platform.shard, platform)) {
      this.#supervisor.start(kind, key)
    }
    this.#platform.wake()
  }

  /**
   * Runs one turn. The platform calls it after `Platform.wake`, and at the time given to
   * `Platform.wakeAt`.
   */
  turn(): void {
    if (this.#state === 'ended' || this.#state === 'new') return
    this.#metrics.beginTurn()
    this.#inTurn = true
    this.#clock.update()
    if (this.#state === 'running') this.#fireDeadlines()
    const inputs = this.#runActors()
    this.#inTurn = false
    this.#endTurn()
    this.#metrics.endTurn(inputs)
  }

  /**
   * Delivers encoded envelopes from another shard, or from the node `peer`. If one is invalid, it
   * throws `MalformedMessage` or `ForeignEnvelope` and delivers none.
   */
  receive(tuples: readonly unknown[], peer?: NodeName): void {
    if (this.#state === 'ended' || this.#state === 'new') return
    this.#router.receive(tuples, peer, this.#state === 'running')
    this.#scheduleNextTurn()
  }

  /**
   * Takes back envelopes from `Platform.transmit` that a link has refused. Call it between turns.
   */
  onUnsent(tuples: readonly unknown[]): void {
    if (this.#state === 'ended' || this.#state === 'new') return
    this.#router.onUnsent(tuples)
    this.#scheduleNextTurn()
  }

  /** Stops gracefully: handles the queued inputs, flushes all writes, then stops the actors. */
  drain(done: () => void): void {
    if (this.#state !== 'running') {
      done()
      return
    }
    this.#state = 'draining'
    this.#onDrained = done
    this.#platform.wake()
  }

  /** Stops at once, as a crash would. */
  kill(): void {
    this.#state = 'ended'
  }

  /** Returns the result of an actor's `inspect`, or undefined if the actor is not running. */
  inspectActor({ kind }: ActorKind, key: string): object | undefined {
    const actor = this.#supervisor.find(kind, key)?.actor
    return actor && (actor.inspect?.() ?? {})
  }

  /** Returns the writes of rows that are not durable yet, for the simulator's checkers. */
  inspectUnwritten(): readonly StoreOp[] {
    return this.#disk.unwritten
  }

  /** The number of inputs that an actor has handled. Its state cannot change without one. */
  inputCount({ kind }: ActorKind, key: string): number {
    return this.#supervisor.find(kind, key)?.stats.inputs ?? 0
  }

  /**
   * Fault injection: makes an actor's next input throw. Returns false if there is no such actor.
   */
  throwNext(kind: string, key: string): boolean {
    const cell = this.#supervisor.find(kind, key)
    if (cell !== undefined) cell.throwNext = true
    return cell !== undefined
  }

  inspect(): ShardInfo {
    const { deadLetters, pendingRequests } = this.#router
    return {
      node: this.#platform.node,
      shard: this.#platform.shard,
      turns: this.#metrics.turns,
      inputs: this.#metrics.inputs,
      batch: this.#disk.batch,
      queuedBytes: this.#disk.queuedBytes,
      buffered: this.#durability.size,
      pendingRequests,
      openPorts: this.#external.openPorts,
      actors: this.#supervisor.cells().map(inspectCell),
      deadLetters: { counts: deadLetters.counts(), recent: deadLetters.recent() },
    }
  }

  #fireDeadlines(): void {
    const { nowMs } = this.#clock
    for (let due = this.#timers.popDue(nowMs); due; due = this.#timers.popDue(nowMs)) due.fire()
    this.#router.expireRequests(nowMs)
    this.#supervisor.restartDue(nowMs)
  }

  /** Returns the number of inputs handled. */
  #runActors(): number {
    let inputs = 0
    while (inputs < this.#limits.turnInputs) {
      const cell = this.#runQueue.next()
      if (cell === undefined) break
      inputs += this.#runActor(cell)
      if (this.#isOutOfTime()) break
    }
    return inputs
  }

  #runActor(cell: Cell): number {
    const { inputsPerActor } = this.#limits
    const inputsPerCheck = isUserThread(this.#platform) ? 1 : INPUTS_PER_CLOCK_CHECK
    let inputs = 0
    while (cell.handlesInputs && inputs < inputsPerActor) {
      const input = cell.mailbox.take()
      if (input === undefined) break
      inputs++
      this.#supervisor.run(cell, input)
      if (inputs % inputsPerCheck === 0 && this.#isOutOfTime()) break
    }
    if (!cell.handlesInputs) return inputs
    if (cell.mailbox.size > 0) this.#runQueue.add(cell)
    else if (cell.state === 'stopping') this.#supervisor.terminate(cell)
    return inputs
  }

  #isOutOfTime(): boolean {
    return this.#platform.clock.monotonicMs() - this.#clock.nowMs >= this.#limits.turnMs
  }

  #endTurn(): void {
    this.#durability.endTurn()
    this.#durability.release()
    // Sending first lets the network and the disk work in parallel.
    this.#router.flush()
    this.#disk.submitNextBatch()
    if (this.#state === 'draining') this.#continueDrain()
    this.#scheduleNextTurn()
  }

  /** Requests a turn for when there is work. A running turn does so at its end. */
  #scheduleNextTurn(): void {
    if (this.#inTurn || this.#state === 'ended') return
    if (this.#runQueue.size > 0 || this.#router.needsFlush) {
      this.#platform.wake()
      return
    }
    if (this.#state === 'draining') return
    const times = [
      this.#timers.nextAtMs(),
      this.#router.nextDeadline(),
      this.#supervisor.nextRestartMs(this.#clock.nowMs),
    ].filter((time) => time !== undefined)
    if (times.length > 0) this.#platform.wakeAt(Math.min(...times))
  }

  #onBatchDurable({ bytes, durationUs }: BatchStats): void {
    if (this.#state === 'ended') return
    const { meter } = this.#platform
    meter.count('plasma_batches_total')
    meter.observe('plasma_batch_bytes', bytes)
    meter.observe('plasma_batch_seconds', durationUs / 1e6)
    this.#durability.release()
    if (!this.#inTurn) this.#router.flush()
    this.#disk.submitNextBatch()
    this.#platform.wake()
  }

  #continueDrain(): void {
    this.#drainTurns++
    if (this.#hasInputs && this.#drainTurns < this.#limits.drainTurns) return
    this.#disk.flush()
    this.#disk.submitNextBatch()
    if (!this.#disk.idle || this.#durability.size > 0) return
    this.#router.flush()
    for (const cell of this.#supervisor.cells().reverse()) this.#supervisor.terminate(cell)
    this.#state = 'ended'
    this.#onDrained()
  }

  #schedule(cell: Cell): void {
    if (this.#state === 'ended') return
    this.#runQueue.add(cell)
    if (!this.#inTurn) this.#platform.wake()
  }

  #fatal(reason: string): never {
    this.#state = 'ended'
    return this.#platform.fatal(reason)
  }

  #createDiskQueue(): DiskQueue {
    const { store, shard, clock } = this.#platform
    return new DiskQueue({
      store,
      shard,
      batchBytes: this.#limits.batchBytes,
      lazyBytes: this.#limits.lazyBytes,
      lazyMs: this.#limits.lazyMs,
      nowMs: () => clock.monotonicMs(),
      stopwatchUs: () => this.#platform.stopwatchUs(),
      onDurable: (stats) => this.#onBatchDurable(stats),
      onError: (reason) => {
        if (this.#state !== 'ended') this.#fatal(reason)
      },
    })
  }
}
