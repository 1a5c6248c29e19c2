/** Holds the log lines, the counts and the spans of handlers until it is known whether their runs count. */

import type { Meter } from '../../../base/ports.ts'
import { type Span, type Tracer, traceIdOf } from '../../../base/tracer.ts'
import type { Invocation, InvocationResult } from '../../../core/durable/run.ts'
import { counterName, RunNotes } from '../code/run-notes.ts'
import type { UserLog } from '../logger.ts'

export interface Telemetry {
  /** Without it, the lines of users' code are discarded. */
  readonly userLog?: UserLog | undefined
  /** Undefined while tracing is off. */
  readonly tracer?: Tracer | undefined
}

export interface RunReport {
  readonly invocation: Invocation
  readonly notes: RunNotes
  readonly span: Span | undefined
  result?: InvocationResult
}

export class RunReports {
  readonly #telemetry: Telemetry
  readonly #changes: RunReport[] = []
  /** They count once the host has confirmed that it still leads. */
  readonly #queries: RunReport[] = []
  /** The run whose changes are not settled yet. */
  #current: RunReport | undefined

  readonly #meter: Meter
  /** The names of each kind's counters. */
  readonly #counters = new Map<string, Set<string>>()

  constructor(telemetry: Telemetry, meter: Meter) {
    this.#meter = meter
    this.#telemetry = telemetry
  }

  /** The trace context of that run. */
  get trace(): string | undefined {
    return this.#current?.span?.trace
  }

  begin(invocation: Invocation): RunReport {
    const { userLog, tracer } = this.#telemetry
    const { kind, handler, trace, isRepeating } = invocation
    const isTraced = trace !== undefined || isRepeating
    const span = isTraced ? tracer?.start(`${kind}.${handler}`, trace) : undefined
    const notes = new RunNotes(userLog?.level ?? 'debug', span !== undefined)
    this.#current = { invocation, notes, span }
    return this.#current
  }

  end(report: RunReport, result: InvocationResult, isQuery: boolean): void {
    const { notes, span } = report
    notes.isClosed = true
    span?.stop()
    if (result.type === 'missed' || result.type === 'rejected') return
    const hasLines = notes.lines.length > 0 && this.#telemetry.userLog !== undefined
    if (span === undefined && notes.counts === undefined && !hasLines) return
    report.result = result
    const held = isQuery ? this.#queries : this.#changes
    held.push(report)
  }

  /** A handler that has returned is undone only if it must wait, or is refused. */
  settle(isUndone: boolean): void {
    const current = this.#current
    this.#current = undefined
    if (isUndone && current?.result?.type === 'returned') this.discard(current.invocation)
  }

  /** Forgets the latest run, if it is that of this invocation. */
  discard(invocation: Invocation): void {
    if (this.#changes.at(-1)?.invocation === invocation) this.#changes.pop()
  }

  endBatch(isCommitted: boolean): void {
    for (const report of this.#changes.splice(0)) if (isCommitted) this.#publish(report)
  }

  endQueries(isConfirmed: boolean): void {
    for (const report of this.#queries.splice(0)) if (isConfirmed) this.#publish(report)
  }

  #publish({ invocation, notes, span, result }: RunReport): void {
    const { kind, key, handler, source } = invocation
    const origin = { kind, key, handler, traceId: traceIdOf(span?.trace) }
    this.#telemetry.userLog?.write(origin, notes.lines, notes.droppedLines)
    const error = result?.type === 'threw' ? result.message : undefined
    span?.finish({ kind, key, handler, source }, error, error === undefined ? notes.steps : [])
    if (error === undefined && notes.counts !== undefined) this.#count(kind, notes.counts)
  }

  #count(kind: string, counts: ReadonlyMap<string, number>): void {
    const used = this.#counters.get(kind) ?? new Set()
    for (const [given, amount] of counts) {
      const name = counterName(given, used)
      this.#counters.set(kind, used.add(name))
      this.#meter.count(`plasma_actor_counts_total{kind="${kind}",name="${name}"}`, amount)
    }
  }
}
