/**
 * A request of calls, deliveries or reports, which a host runs as one job each. They may be spread over several
 * commits. So that one actor does not delay the others, the reply leaves out those that are not done soon after the
 * first. It also leaves out those that failed.
 */

import type { KeyText } from '../../../base/bytes.ts'
import type { Transactor } from '../../../core/durable/transactor.ts'
import type { RegionWriteError } from '../../../core/flaredb/region/types.ts'
import type { Caller, Context, Timer } from '../../../runtime/index.ts'
import type { ActiveActor, Job, QueuedJob } from './active-actor.ts'
import type { Executor } from './executor.ts'
import { UNDETERMINED } from './region-client.ts'
import type { UserUsage } from './user-usage.ts'

/** How long the results of a request wait for its other items. */
const STRAGGLER_MS = 10

/** One call, delivery or report. */
export interface Item<Result> {
  readonly actor: KeyText
  readonly bytes: number
  readonly isQuery?: boolean
  /** An item that is sent again while the first still waits has the same ID, and shares its job. */
  readonly id?: string
  /** The end user whose share of the queue it takes. */
  readonly user?: string | undefined
  /** Replaces `run` for an item that needs no data of its actor. */
  readonly immediate?: (() => Result) | undefined
  readonly isHeld?: NonNullable<Job['isHeld']>
  /** Does the work. It returns undefined if the item is left out of the reply, so that it is sent again. */
  run(actor: Transactor<ActiveActor>): Result | undefined
}

export type RequestCaller<Result> = Caller<readonly (Result | undefined)[], RegionWriteError>

export interface RequestOptions<Result> {
  readonly caller: RequestCaller<Result>
  readonly items: readonly Item<Result>[]
  /** The result of an item for which the queue has no space. */
  readonly whenFull?: Result
  /** An item that is left out must have no effect. Otherwise it keeps its place in the queue. */
  readonly withdraws?: boolean
  /** The host's jobs of items with IDs. */
  readonly shared?: Map<string, SharedJob<Result>>
}

/** Only the latest request waits for it. */
export interface SharedJob<Result> {
  readonly queued: QueuedJob
  onDone(result: Result | undefined, error: RegionWriteError | undefined): void
}

type JobQueue = Pick<Executor, 'hasSpaceFor' | 'submit' | 'withdraw'>

export class HostRequest<Result> {
  readonly #context: Context
  readonly #executor: JobQueue
  readonly #usage: UserUsage
  readonly #options: RequestOptions<Result>
  readonly #results: (Result | undefined)[]
  readonly #pending = new Map<QueuedJob, Item<Result>>()
  readonly #timer: Timer
  /** It has several actors, and none of its items is done yet. */
  #awaitsFirst: boolean
  #failure: RegionWriteError | undefined
  #failedItems = 0

  constructor(
    context: Context,
    executor: JobQueue,
    usage: UserUsage,
    options: RequestOptions<Result>,
  ) {
    const { items } = options
    this.#context = context
    this.#executor = executor
    this.#usage = usage
    this.#options = options
    this.#results = items.map(() => undefined)
    this.#awaitsFirst = items.some(({ actor }) => actor !== items[0]?.actor)
    this.#timer = context.createTimer(() => this.#leaveOutRest())
  }

  /** Items that have not started after `waitMs` are left out. */
  start(waitMs: number): void {
    this.#timer.start(waitMs)
    for (const [index, item] of this.#options.items.entries()) {
      if (item.immediate !== undefined) this.#results[index] = item.immediate()
      else if (this.#hasSpaceFor(item)) this.#submit(item, index)
      else {
        this.#context.mark('durable.queue-full')
        this.#results[index] = this.#options.whenFull
      }
    }
    this.#replyIfDone()
  }

  #hasSpaceFor({ actor, user, bytes }: Item<Result>): boolean {
    if (user === undefined) return this.#executor.hasSpaceFor(actor)
    const fits = this.#usage.queued.fits(user, bytes)
    if (!fits) this.#usage.countRefusal('memory')
    return fits
  }

  #submit(item: Item<Result>, index: number): void {
    const earlier = item.id === undefined ? undefined : this.#options.shared?.get(item.id)
    const job = earlier ?? this.#createJob(item)
    job.onDone = (result, error) => {
      if (this.#remove(job.queued)) this.#onDone(index, result, error)
    }
    this.#pending.set(job.queued, item)
    if (item.user !== undefined) this.#usage.queued.add(item.user, item.bytes)
  }

  #createJob(item: Item<Result>): SharedJob<Result> {
    const { id } = item
    const { shared } = this.#options
    let result: Result | undefined
    const queued = this.#executor.submit({
      ...item,
      bytes: item.user === undefined ? item.bytes : 0,
      run(actor) {
        result = item.run(actor)
      },
      done(error) {
        if (id !== undefined) shared?.delete(id)
        job.onDone(result, error)
      },
    })
    const job: SharedJob<Result> = { queued, onDone() {} }
    if (id !== undefined) shared?.set(id, job)
    return job
  }

  #remove(queued: QueuedJob): boolean {
    const item = this.#pending.get(queued)
    if (item?.user !== undefined) this.#usage.queued.add(item.user, -item.bytes)
    return this.#pending.delete(queued)
  }

  #onDone(index: number, result: Result | undefined, error: RegionWriteError | undefined): void {
    if (error === undefined) this.#results[index] = result
    else {
      this.#failedItems++
      if (this.#failure !== UNDETERMINED) this.#failure = error
    }
    if (this.#awaitsFirst && this.#pending.size > 0) this.#timer.start(STRAGGLER_MS)
    this.#awaitsFirst = false
    this.#replyIfDone()
  }

  #leaveOutRest(): void {
    for (const queued of this.#pending.keys()) {
      if (!this.#options.withdraws || this.#executor.withdraw(queued)) this.#remove(queued)
    }
    this.#context.mark('durable.stragglers')
    this.#replyIfDone()
  }

  #replyIfDone(): void {
    if (this.#pending.size > 0) return
    const { caller, items } = this.#options
    const failure = this.#failure
    this.#timer.cancel()
    // The failure of some items is not that of the others.
    const isOfAll = failure === UNDETERMINED || this.#failedItems === items.length
    if (failure !== undefined && isOfAll) caller.rejectNow(failure)
    else caller.replyNow(this.#results)
  }
}
