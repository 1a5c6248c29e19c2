/**
 * Shares a thread among its durable actors by the time that they use, with start-time fair queueing (Goyal,
 * Vin and Cheng, 1996). The actor that has used the least virtual time runs next, in whichever region.
 */

import type { DurableLimits } from '../../../core/durable/limits.ts'
import type { Context, Task, Timer } from '../../../runtime/index.ts'
import type { ActiveActor } from './active-actor.ts'

/** A slice ends before a job that would probably take it beyond this. Its batches are then committed. */
const SLICE_US = 10_000
/** A job counts as at least this long, so that time also advances in the simulator. */
const MIN_JOB_US = 10
/** An actor is charged at most its `peakUs`, plus this much. */
const MAX_CHARGE_STEP_US = 1000
/** Among many busy actors, that step shrinks, so that paying for it takes at most this much of the others' work. */
const MAX_STEP_DELAY_US = 50_000
const PEAK_DECAY = 0.95

/** The executor of one region. */
export interface Runnable {
  /** Its actor with the least virtual time, if it can run one now. */
  readonly next: ActiveActor | undefined
  /** Runs jobs while the slice lasts, and commits them. */
  runBatch(): void
  /** Starts to load the rows that its jobs need, if it can. */
  load(): void
}

/** What one job counts towards its actor's limit, so that a large input does not keep out all others. */
const MAX_JOB_SHARE_BYTES = 256 * 1024

export class Scheduler {
  /** The size of all jobs on the thread. */
  jobBytes = 0
  readonly #context: Context
  readonly #limits: DurableLimits
  readonly #runnable = new Set<Runnable>()
  readonly #task: Task
  readonly #nextTurn: Timer
  /** The number of actors with jobs. */
  #busyActors = 0
  #virtualUs = 0
  /** When the latest job of the background may start. */
  #backgroundUs = 0
  #sliceStartUs = 0
  #sliceHandlers = 0

  constructor(context: Context, limits: DurableLimits) {
    this.#context = context
    this.#limits = limits
    // As a task, a slice runs after the messages that have arrived.
    this.#task = context.createTask('normal', () => this.#runSlice())
    this.#nextTurn = context.createTimer(() => this.#task.schedule())
  }

  /** Call it when an executor has new work. */
  wake(executor: Runnable): void {
    this.#runnable.add(executor)
    this.#task.schedule()
  }

  remove(executor: Runnable): void {
    this.#runnable.delete(executor)
  }

  /** Runs no more handlers in this turn. Messages leave at its end, and must not wait for a slow one. */
  yieldTurn(): void {
    if (!this.#nextTurn.pending) this.#nextTurn.start(0)
  }

  addJob(actor: ActiveActor, bytes: number, isBackground = false): void {
    this.jobBytes += bytes
    actor.jobBytes += Math.min(bytes, MAX_JOB_SHARE_BYTES)
    if (actor.jobs++ > 0) return
    this.#busyActors++
    // These start one after another, so that a call need not wait for all of them.
    if (isBackground)
      this.#backgroundUs = Math.max(this.#backgroundUs + MIN_JOB_US, this.#virtualUs)
    // An actor that was idle has saved no time.
    actor.virtualUs = Math.max(actor.virtualUs, isBackground ? this.#backgroundUs : this.#virtualUs)
  }

  removeJob(actor: ActiveActor, bytes: number): void {
    this.jobBytes -= bytes
    actor.jobBytes -= Math.min(bytes, MAX_JOB_SHARE_BYTES)
    if (--actor.jobs === 0) this.#busyActors--
  }

  /** Whether the slice has room for a handler that takes this long. The first always fits. */
  fits(costUs: number): boolean {
    const usedUs = this.#context.stopwatchUs() - this.#sliceStartUs
    const handlers = this.#sliceHandlers
    return handlers === 0 || (handlers < this.#limits.sliceHandlers && usedUs + costUs < SLICE_US)
  }

  countHandler(): void {
    this.#sliceHandlers++
  }

  /** Runs one job of an actor, and returns its time in microseconds. */
  charge(actor: ActiveActor, run: () => void): number {
    const handlers = this.#sliceHandlers
    const startUs = this.#context.stopwatchUs()
    run()
    if (this.#sliceHandlers === handlers) this.countHandler()
    actor.costUs = Math.max(MIN_JOB_US, this.#context.stopwatchUs() - startUs)
    // It advances by each actor's fair share, or a stream of new actors could hold it back forever.
    const shareUs = actor.costUs / this.#busyActors
    this.#virtualUs = Math.max(this.#virtualUs + shareUs, actor.virtualUs)
    // A slow job may only have met a garbage collection. Its actor would wait until every other one has used as much
    // time, which takes seconds among a thousand. So the charge reaches the real cost only after several slow jobs.
    const affordableUs = MAX_STEP_DELAY_US / this.#busyActors
    const stepUs = Math.min(MAX_CHARGE_STEP_US, affordableUs)
    const chargeUs = Math.min(actor.costUs, actor.peakUs + stepUs)
    actor.virtualUs += chargeUs
    const provenUs = Math.min(actor.costUs, 2 * chargeUs + affordableUs)
    actor.peakUs = Math.max(provenUs, PEAK_DECAY * actor.peakUs)
    return actor.costUs
  }

  #runSlice(): void {
    if (this.#nextTurn.pending) return
    this.#sliceStartUs = this.#context.stopwatchUs()
    this.#sliceHandlers = 0
    for (const executor of this.#runnable) executor.load()
    for (let first = this.#first(); first !== undefined; first = this.#first()) {
      if (!this.fits((first.next as ActiveActor).costUs)) break
      first.runBatch()
      first.load()
    }
    if (this.#runnable.size > 0) this.yieldTurn()
  }

  #first(): Runnable | undefined {
    let first: Runnable | undefined
    for (const executor of this.#runnable) {
      const { next } = executor
      if (next === undefined) this.#runnable.delete(executor)
      else if (next.virtualUs < (first?.next?.virtualUs ?? Number.POSITIVE_INFINITY))
        first = executor
    }
    return first
  }
}
