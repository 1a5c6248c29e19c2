/** Connects the pure logic of durable actors to user code, the clock, logs and metrics. */

import type { Mark } from '../../base/marks.ts'
import type {
  CallOutcome,
  Environment,
  Invocation,
  InvocationResult,
} from '../../core/durable/apply.ts'
import type { DurableLimits } from '../../core/durable/limits.ts'
import type { ActorRecord } from '../../core/durable/record.ts'
import type { Context } from '../../runtime/index.ts'
import type { HandlerServices } from './handler-context.ts'
import { invoke, type UserCode } from './invoke.ts'

/** Parsing and checking this much state counts as one more handler. */
const STATE_CHARACTERS_PER_HANDLER = 4096
const LOG_INTERVAL_MS = 1000
const OUTCOME_LABELS = { returned: 'returned', threw: 'threw', rejected: 'postponed' } as const

export class HostEnvironment implements Environment, HandlerServices {
  readonly limits: DurableLimits
  readonly #context: Context
  readonly #code: UserCode
  /** The messages and timers of the current batch. They count only if it commits. */
  #observed: (readonly [Invocation, CallOutcome])[] = []
  #work = 0
  readonly #nextLogMs = { threw: 0, rejected: 0 }

  constructor(context: Context, code: UserCode, limits: DurableLimits) {
    this.limits = limits
    this.#context = context
    this.#code = code
  }

  get nowMs(): number {
    return this.#context.wallMs
  }

  get hasBudget(): boolean {
    return this.#work < this.limits.sliceHandlers
  }

  random(bound: number): number {
    return this.#context.random(bound)
  }

  mark(name: Mark): void {
    this.#context.mark(name)
  }

  beginSlice(): void {
    this.#work = 0
  }

  invoke(invocation: Invocation, record: ActorRecord): InvocationResult {
    const context = this.#context
    const startUs = context.stopwatchUs()
    const result = invoke(this.#code, invocation, record, this)
    const seconds = (context.stopwatchUs() - startUs) / 1e6
    context.meter.observe(
      `plasma_actor_handler_seconds{kind="${this.#label(invocation)}"}`,
      seconds,
    )
    const { state, stateVersion } = result.type === 'returned' ? result : record
    this.#work += 1 + Math.floor(state.length / STATE_CHARACTERS_PER_HANDLER)
    if (record.stateVersion > 0 && stateVersion > record.stateVersion) this.mark('durable.migrated')
    return result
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
