/**
 * Runs users' handlers and `authorize` functions within a transaction. It supplies their time and
 * random numbers, and measures them.
 *
 * Users' code does not stop at a row that is not loaded. It finds no row and runs on, which
 * collects further misses, and then its transaction is discarded. The rerun gets the same time and
 * random numbers, and so reads the rows that were loaded for it.
 */

import { assert } from '../../../base/assert.ts'
import type { AccessRequest, Decision } from '../../core/end-users.ts'
import { denied } from '../../core/end-users.ts'
import type { KeptHistory, RunEntry } from '../../core/history-entry.ts'
import { roleOf } from '../../core/iam.ts'
import type { HandlerRun, Invocation, Observed } from '../../core/invocation.ts'
import { MAX_RUNS } from '../../core/limits.ts'
import type { Threw } from '../../core/outcomes.ts'
import type { RunIdentity } from '../../core/preconditions.ts'
import { concealed } from '../../core/run.ts'
import type { HandlerRunner, Rerun } from '../../core/transaction.ts'
import { authorize, refusal } from '../code/authorize.ts'
import type { HandlerServices } from '../code/handler-context.ts'
import type { UserCode } from '../code/invoke.ts'
import { invoke, rejected } from '../code/invoke.ts'
import { runEntry } from '../code/run-entry.ts'
import type { Reservations } from '../effects/reservations.ts'
import type { HostTransaction } from './active-actor.ts'
import { HandlerMonitor } from './handler-monitor.ts'
import type { HostContext } from './host-context.ts'
import type { RunReport } from './run-reports.ts'
import { RunReports } from './run-reports.ts'
import type { Scheduler } from './scheduler.ts'

export const TOO_MANY_RUNS: Threw = {
  type: 'threw',
  name: 'RangeError',
  message: `the handler still needed more rows after ${MAX_RUNS} loads; read fewer rows whose keys depend on other rows, and use context.nowMs and context.random()`,
}

export interface UserHandlersOptions {
  readonly context: HostContext
  readonly code: UserCode
  readonly scheduler: Pick<Scheduler, 'countHandler'>
  readonly attempts: Reservations
}

export class UserHandlers implements HandlerRunner {
  readonly reports: RunReports
  readonly monitor: HandlerMonitor
  readonly #options: UserHandlersOptions

  constructor(options: UserHandlersOptions) {
    const { context, code } = options
    this.#options = options
    this.reports = new RunReports(code, context.meter)
    this.monitor = new HandlerMonitor(context, code)
  }

  invoke(tx: HostTransaction, invocation: Invocation): HandlerRun {
    const { work } = tx
    // The work item's last miss may have been that of another timer, from before this one was due.
    const isUsable = (work.rerun?.nowMs ?? 0) >= (invocation.dueMs ?? 0)
    const rerun = (isUsable && work.rerun) || { nowMs: tx.nowMs, random: [], runs: 0 }
    work.rerun = undefined
    if (++rerun.runs > MAX_RUNS) return { result: TOO_MANY_RUNS, durationMs: 0 }
    if (invocation.source === 'result')
      this.#options.attempts.beforeResult(invocation, invocation.task ?? 0)

    const report = this.reports.begin(invocation)
    const { result, us } = tx.readTogether(() => this.#run(tx, invocation, rerun, report))
    assert(result.type !== 'missed', 'a handler that has missed rows ends its transaction')
    const { kind, handler, source } = invocation
    // A call needs space only if it is recorded, which its work item decides.
    tx.needsSpace ||= source !== 'call' && (result.type === 'returned' || result.type === 'threw')
    const isQuery =
      source === 'call' && roleOf(this.#options.code.kinds.get(kind), handler) === 'query'
    return {
      result: this.monitor.logged(invocation, result),
      durationMs: Math.round(us) / 1000,
      trace: report.span?.trace,
      publish: this.reports.hold(report, result, isQuery),
    }
  }

  authorize(tx: HostTransaction, request: AccessRequest): Decision {
    const { code, scheduler } = this.#options
    const { work } = tx
    const { rerun } = work
    const runs = rerun?.runs ?? 0
    if (runs >= MAX_RUNS) return refusal(denied(TOO_MANY_RUNS.message))
    scheduler.countHandler()
    // The higher count stays only if this run misses rows.
    work.rerun = { nowMs: tx.nowMs, random: [], ...rerun, runs: runs + 1 }
    const { exception, ...decision } = tx.readTogether(() =>
      authorize(code, request, tx.record, work.actor),
    )
    work.rerun = rerun
    if (exception === undefined) return decision
    const text = this.monitor.onAuthorizeThrew(request, exception)
    return { ...decision, denial: rejected(decision.denial?.code ?? 'denied', text) }
  }

  describe(
    { record, work, nowMs }: HostTransaction,
    invocation: Invocation,
    { result, durationMs }: HandlerRun,
    { omit }: KeptHistory,
  ): RunEntry {
    const definition = this.#options.code.kinds.get(invocation.kind)
    return runEntry(
      { invocation, record, actor: work.actor, definition, nowMs, durationMs },
      result,
      omit,
    )
  }

  runStateOf({ work, record }: HostTransaction): RunIdentity {
    return work.actor.state?.view ?? JSON.parse(record.state || '{}')
  }

  observe(invocation: Invocation, outcome: Observed): void {
    const { source, task } = invocation
    this.monitor.onOutcome(invocation, outcome)
    if (source === 'result' && task !== undefined && outcome.type !== 'dead')
      this.#options.attempts.onResult(invocation, task)
  }

  /** Runs the handler once, and returns its result with the microseconds that it took. */
  #run(
    { host, work, record }: HostTransaction,
    invocation: Invocation,
    rerun: Rerun,
    { notes, span }: RunReport,
  ) {
    const { context, code, scheduler, attempts } = this.#options
    const { actor } = work
    const { nowMs } = rerun
    let drawn = 0
    const services: HandlerServices = {
      nowMs,
      random: (bound) => (rerun.random[drawn++] ??= context.random(bound)),
      recoveredMs: host.recoveredMs,
      hasClusterVersion: host.hasClusterVersion,
      limits: host.limits,
      notes,
      deployment: code.deployment?.(),
      lacksWorker: attempts.lacksWorker,
      pauses: code.pauses?.(),
      conceal: (error) => concealed(this.monitor.errors.conceal(invocation, { error })),
    }
    const startUs = context.stopwatchUs()
    const run = () => invoke(code, invocation, record, actor, services)
    const result = code.intercept?.({ invocation, record, actor, nowMs, notes }, run) ?? run()
    const us = context.stopwatchUs() - startUs
    notes.isClosed = true
    span?.stop()

    scheduler.countHandler()
    this.monitor.onRun(invocation, record, result, us)
    if (result.type === 'missed') work.rerun = rerun
    return { result, us }
  }
}
