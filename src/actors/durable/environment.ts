/** Connects the pure logic of durable actors to user code, the clock, logs and metrics. */

import { must } from '../../base/assert.ts'
import type { Mark } from '../../base/marks.ts'
import type {
  CallOutcome,
  Environment,
  Invocation,
  InvocationResult,
} from '../../core/durable/apply.ts'
import type { Batch } from '../../core/durable/batch.ts'
import { type DurableLimits, MAX_RUNS } from '../../core/durable/limits.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import type { Context } from '../../runtime/index.ts'
import type { QueuedJob } from './active-actor.ts'
import { invoke, type UserCode } from './invoke.ts'
import type { Scheduler } from './scheduler.ts'

const LOG_INTERVAL_MS = 1000
const OUTCOME_LABELS = { returned: 'returned', threw: 'threw', rejected: 'postponed' } as const

const TOO_MANY_RUNS: InvocationResult = {
  type: 'threw',
  name: 'RangeError',
  message: `the handler still needed more rows after ${MAX_RUNS} loads; read fewer rows whose keys depend on other rows, and use context.nowMs and context.random()`,
}

export class HostEnvironment implements Environment {
  readonly limits: DurableLimits
  readonly #context: Context
  readonly #code: UserCode
  readonly #scheduler: Scheduler
  /** The messages and timers of the current batch. They count only if it commits. */
  #observed: (readonly [Invocation, CallOutcome])[] = []
  #current: { readonly queued: QueuedJob; readonly batch: Batch } | undefined
  readonly #nextLogMs = { threw: 0, rejected: 0 }

  constructor(context: Context, code: UserCode, limits: DurableLimits, scheduler: Scheduler) {
    this.limits = limits
    this.#context = context
    this.#code = code
    this.#scheduler = scheduler
  }

  get nowMs(): number {
    return this.#context.wallMs
  }

  get hasBudget(): boolean {
    const { queued, batch } = this.#running
    return this.#scheduler.fits(0) && batch.hasSpaceFor(queued.actor)
  }

  get #running() {
    return must(this.#current, 'handlers run within a job')
  }

  mark(name: Mark): void {
    this.#context.mark(name)
  }

  run(queued: QueuedJob, batch: Batch): void {
    this.#current = { queued, batch }
    queued.job.run(batch, queued.actor)
    this.#current = undefined
  }

  invoke(invocation: Invocation, record: ActorRecord): InvocationResult {
    const context = this.#context
    const { queued } = this.#running
    // The replay may be that of another timer, from before this one was due.
    const isUsable = (queued.replay?.nowMs ?? 0) >= (invocation.dueMs ?? 0)
    const replay = (isUsable && queued.replay) || { nowMs: context.wallMs, random: [], runs: 0 }
    queued.replay = undefined
    if (++replay.runs > MAX_RUNS) return TOO_MANY_RUNS
    let drawn = 0
    const random = (bound: number): number => (replay.random[drawn++] ??= context.random(bound))
    const { nowMs } = replay
    const startUs = context.stopwatchUs()
    const result = invoke(this.#code, invocation, record, queued.actor, { nowMs, random })
    const seconds = (context.stopwatchUs() - startUs) / 1e6
    context.meter.observe(
      `plasma_actor_handler_seconds{kind="${this.#label(invocation)}"}`,
      seconds,
    )
    this.#scheduler.countHandler()
    if (result.type === 'missed') {
      this.mark('durable.rows-missed')
      queued.replay = replay
    } else if (
      result.type === 'returned' &&
      result.stateVersion > (record.stateVersion || Infinity)
    ) {
      this.mark('durable.migrated')
    }
    return result
  }

  settle(outcome: 'kept' | 'deleted' | 'undone'): void {
    const { queued, batch } = this.#running
    const { actor } = queued
    if (outcome === 'undone') {
      actor.state?.rollback()
      actor.usedRows?.rollback()
      return
    }
    actor.state?.commit()
    actor.usedRows?.commit(batch.write)
    if (outcome === 'deleted') actor.state = undefined
  }

  iamVersion(kind: string): number | undefined {
    const definition = this.#code.kinds.get(kind)
    return definition?.iam && definition.version
  }

  observe(invocation: Invocation, outcome: CallOutcome): void {
    this.#observed.push([invocation, outcome])
  }

  endBatch(isCommitted: boolean): void {
    const observed = this.#observed
    this.#observed = []
    if (isCommitted) for (const [invocation, outcome] of observed) this.#report(invocation, outcome)
  }

  #report(invocation: Invocation, outcome: CallOutcome): void {
    const { log, meter, nowMs } = this.#context
    const { kind, key, handler, source } = invocation
    const label = OUTCOME_LABELS[outcome.type]
    meter.count(
      `plasma_actor_${source}s_total{kind="${this.#label(invocation)}",outcome="${label}"}`,
    )
    if (outcome.type === 'returned' || source === 'call') return
    this.mark(`durable.${source}-${OUTCOME_LABELS[outcome.type]}`)
    if (nowMs < this.#nextLogMs[outcome.type]) return
    this.#nextLogMs[outcome.type] = nowMs + LOG_INTERVAL_MS
    const fields = { kind, key, handler, source }
    if (outcome.type === 'threw')
      log.warn({ ...fields, error: outcome.message }, 'actor handler threw')
    else log.warn({ ...fields, reason: outcome.text }, 'actor handler postponed')
  }

  /** Callers choose the kind, so unknown ones share a time series. */
  #label({ kind }: Invocation): string {
    return this.#code.kinds.has(kind) ? kind : 'unknown'
  }
}
