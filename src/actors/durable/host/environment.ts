/** Connects the pure logic of durable actors to user code, the clock, logs and metrics. */

import { must } from '../../../base/assert.ts'
import type { Bytes, KeyText } from '../../../base/bytes.ts'
import type { Mark } from '../../../base/marks.ts'
import type { Broadcast } from '../../../core/durable/attachments.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import { ChunkLog } from '../../../core/durable/chunk-log.ts'
import {
  type AccessRequest,
  type Authorizer,
  type Decision,
  denied,
} from '../../../core/durable/end-users.ts'
import { Floors } from '../../../core/durable/floors.ts'
import type { KeptHistory } from '../../../core/durable/history.ts'
import { HISTORY_DEFAULTS, type RunEntry } from '../../../core/durable/history-entry.ts'
import { roleOf } from '../../../core/durable/iam.ts'
import { type DurableLimits, MAX_RUNS } from '../../../core/durable/limits.ts'
import { type Interruption, lossOf } from '../../../core/durable/lost-attempts.ts'
import type { Missed, Threw, WaitChange } from '../../../core/durable/outcomes.ts'
import type { RunIdentity } from '../../../core/durable/preconditions.ts'
import type { LeasedTask } from '../../../core/durable/queues.ts'
import type { ActorRecord, PendingTimer, Task } from '../../../core/durable/record.ts'
import type { Misses } from '../../../core/durable/row-cache.ts'
import {
  concealed,
  type Environment,
  type Invocation,
  type InvocationResult,
  type Observed,
} from '../../../core/durable/run.ts'
import { applyReport, type ChunkReport } from '../../../core/durable/run-tasks.ts'
import type { SavedValues } from '../../../core/durable/saved.ts'
import { resultBytes } from '../../../core/durable/sessions.ts'
import { type AttemptEnd, retryDelayMs, timedOut } from '../../../core/durable/tasks.ts'
import type { ActorId, CallAnswer } from '../../../core/durable/types.ts'
import { authorize, refusal } from '../code/authorize.ts'
import { invoke, rejected, type UserCode, workerQueueOf } from '../code/invoke.ts'
import { nextDueMs } from '../code/repeat.ts'
import { runEntry } from '../code/run-entry.ts'
import { type Claim, conclude } from '../effects/attempt.ts'
import type { Claims } from '../effects/claims.ts'
import { checksumOf } from '../protocol.ts'
import type { ActiveActor, QueuedJob } from './active-actor.ts'
import { ErrorLog, THREW } from './error-log.ts'
import type { HostContext } from './host-context.ts'
import { RunReports } from './run-reports.ts'
import type { Scheduler } from './scheduler.ts'
import type { UserUsage } from './user-usage.ts'

const UNKNOWN_ZONE_MS = 24 * 60 * 60 * 1000
/** From about this size, writing the state costs more than the rest of a call. */
const LARGE_STATE_BYTES = 32 * 1024
const OUTCOME_LABELS = {
  returned: 'returned',
  deferred: 'returned',
  threw: 'threw',
  rejected: 'postponed',
  dropped: 'dropped',
} as const

export const TOO_MANY_RUNS: Threw = {
  type: 'threw',
  name: 'RangeError',
  message: `the handler still needed more rows after ${MAX_RUNS} loads; read fewer rows whose keys depend on other rows, and use context.nowMs and context.random()`,
}

interface Shared {
  readonly code: UserCode
  readonly limits: DurableLimits
  readonly usage: UserUsage
  readonly scheduler: Pick<Scheduler, 'fits' | 'countHandler'>
  readonly hasClusterVersion: Environment['hasClusterVersion']
  readonly codeAgeMs: Environment['codeAgeMs']
  readonly floors?: Floors
  readonly region?: { readonly descriptor: Pick<Environment, 'recoveredMs'> }
}

/** What the attachments of a host do around each change of an actor, and at the end of a batch. */
export interface AudienceHooks {
  checkBeforeChange(actor: ActiveActor, record: ActorRecord): void
  onChange(
    actor: ActiveActor,
    before: ActorRecord,
    after: ActorRecord,
    broadcasts: readonly Broadcast[],
  ): void
  onWaits(actor: ActiveActor, changes: readonly WaitChange[]): void
  publish(report: ChunkReport): boolean
  endStream(actor: ActorId, task: number): void
  endBatch(isCommitted: boolean): void
}

type Running = Pick<QueuedJob, 'actor' | 'replay'>

const rowsOf = (current: () => ActiveActor): Environment['rows'] => ({
  get actor() {
    return current().row
  },
  get: (key) => current().rows.get(key),
  set: (key, value) => current().rows.set(key, value),
  scan: (scan, visit) => current().rows.scan(scan, visit),
  takeMisses: () => current().rows.takeMisses(),
  forceMiss: () => current().rows.forceMiss(),
  get hasMissed() {
    return current().usedRows?.hasMissed === true
  },
})

export class HostEnvironment implements Environment, Authorizer {
  failedBatches = 0
  /** The region's, as committed. */
  floors: Floors
  readonly limits: DurableLimits
  readonly hasClusterVersion: Environment['hasClusterVersion']
  readonly codeAgeMs: Environment['codeAgeMs']
  readonly recoveredMs: number | undefined
  readonly openedMs: number
  readonly reports: RunReports
  readonly usage: UserUsage
  readonly errors: ErrorLog
  audiences: AudienceHooks | undefined
  readonly #context: HostContext
  readonly #code: UserCode
  readonly #scheduler: Shared['scheduler']
  /** The messages and timers of the current batch. They count only if it commits. */
  #observed: (readonly [Invocation, Observed])[] = []
  #current: { readonly queued: Running; readonly batch: Batch } | undefined
  readonly #claims: Claims
  readonly #largeKinds = new Set<string>()
  #lastRunUs = 0

  constructor(context: HostContext, shared: Shared, claims: Claims) {
    const { code, limits, scheduler, region } = shared
    this.hasClusterVersion = shared.hasClusterVersion
    this.codeAgeMs = shared.codeAgeMs
    this.#claims = claims
    this.limits = limits
    this.floors = shared.floors ?? new Floors()
    this.recoveredMs = region?.descriptor.recoveredMs
    this.openedMs = context.wallMs
    this.#context = context
    this.#code = code
    this.reports = new RunReports(code, context.meter)
    this.usage = shared.usage
    this.errors = new ErrorLog(context)
    this.#scheduler = scheduler
  }

  get nowMs(): number {
    return this.#context.wallMs
  }

  get promiseMs(): number {
    return this.floors.counters.promiseMs
  }

  get hasBudget(): boolean {
    const { queued, batch } = this.#running
    return this.#scheduler.fits(0) && batch.hasSpaceFor(queued.actor)
  }

  get trace(): string | undefined {
    return this.reports.trace
  }

  /** Those of the actor whose job is running. */
  readonly rows = rowsOf(() => this.#running.queued.actor)

  get #running() {
    return must(this.#current, 'handlers run within a job')
  }

  mark(name: Mark): void {
    this.#context.mark(name)
  }

  run<T>(queued: Running, batch: Batch, job: (batch: Batch, actor: ActiveActor) => T): T {
    this.#current = { queued, batch }
    const result = job(batch, queued.actor)
    this.#current = undefined
    return result
  }

  invoke(invocation: Invocation, record: ActorRecord): InvocationResult {
    const context = this.#context
    const { queued, batch } = this.#running
    // The replay may be that of another timer, from before this one was due.
    const isUsable = (queued.replay?.nowMs ?? 0) >= (invocation.dueMs ?? 0)
    const replay = (isUsable && queued.replay) || { nowMs: context.wallMs, random: [], runs: 0 }
    queued.replay = undefined
    if (++replay.runs > MAX_RUNS) return TOO_MANY_RUNS
    if (invocation.source === 'result') this.#claims.beforeResult(invocation, invocation.task ?? 0)
    let drawn = 0
    const random = (bound: number): number => (replay.random[drawn++] ??= context.random(bound))
    const { nowMs } = replay
    const startUs = context.stopwatchUs()
    const { actor } = queued
    const report = this.reports.begin(invocation)
    const { notes } = report
    const { recoveredMs, limits } = this
    const deployment = this.#code.deployment?.()
    const { lacksWorker } = this.#claims
    const pauses = this.#code.pauses?.()
    const conceal = (error: string) => concealed(this.errors.conceal(invocation, { error }))
    const lookups = { lacksWorker, pauses, conceal }
    const services = { nowMs, random, recoveredMs, limits, notes, deployment, ...lookups }
    const run = () => invoke(this.#code, invocation, record, actor, services)
    const result = this.#code.intercept?.({ invocation, record, actor, nowMs, notes }, run) ?? run()
    this.#lastRunUs = context.stopwatchUs() - startUs
    const seconds = this.#lastRunUs / 1e6
    const { kind, handler, source } = invocation
    const isQuery = source === 'call' && roleOf(this.#code.kinds.get(kind), handler) === 'query'
    this.reports.end(report, result, isQuery)
    // Callers choose the names, but only those that the code has get further.
    if (result.type !== 'rejected')
      context.meter.observe(
        `plasma_actor_handler_seconds{kind="${kind}",handler="${handler}"}`,
        seconds,
      )
    this.#scheduler.countHandler()
    if (result.type === 'returned' && record.state.length > LARGE_STATE_BYTES)
      this.#noteLargeState(invocation, record)
    if (result.type === 'returned' && result.reported) this.#noteError(invocation, result.reported)
    // A call needs space only if it is recorded, which its job knows.
    const hasRun = result.type === 'returned' || result.type === 'threw'
    batch.needsSpace ||= hasRun && invocation.source !== 'call'
    if (result.type === 'missed') {
      this.mark('durable.rows-missed')
      queued.replay = replay
    } else if (
      result.type === 'returned' &&
      result.record.stateVersion > (record.stateVersion || Infinity)
    ) {
      this.mark('durable.migrated')
    }
    return this.#logged(invocation, result)
  }

  /** An end user gets the ID of the log's line instead of what went wrong. */
  #logged(invocation: Invocation, result: InvocationResult): InvocationResult {
    const isOfUser = invocation.caller.user !== undefined
    if (result.type === 'threw' && result.code === undefined) {
      const exception = { error: result.message, stack: result.stack }
      if (isOfUser) return { ...result, errorId: this.errors.conceal(invocation, exception) }
      this.errors.warn(THREW, invocation, exception)
    } else if (isOfUser && result.type === 'rejected' && result.code === 'incompatible') {
      const exception = { error: result.text, stack: result.stack }
      return { ...result, errorId: this.errors.conceal(invocation, exception) }
    }
    return result
  }

  authorize(request: AccessRequest, record: ActorRecord): Decision | Missed {
    const { queued } = this.#running
    const { actor } = queued
    if ((queued.replay?.runs ?? 0) >= MAX_RUNS) return refusal(denied(TOO_MANY_RUNS.message))
    const { exception, ...decision } = authorize(this.#code, request, record, actor)
    this.#scheduler.countHandler()
    if (actor.usedRows?.hasMissed) {
      queued.replay ??= { nowMs: this.nowMs, random: [], runs: 0 }
      queued.replay.runs++
      return { type: 'missed' }
    }
    if (exception === undefined) return decision
    const { kind } = request.actor
    this.#context.meter.count(`plasma_actor_reported_errors_total{kind="${kind}"}`)
    this.#code.onAuthorizeThrew?.(request, exception)
    const site = { ...request.actor, handler: 'authorize', source: 'call' } as const
    const text = concealed(this.errors.conceal(site, exception))
    return { ...decision, denial: rejected(decision.denial?.code ?? 'denied', text) }
  }

  readonly checksumOf = checksumOf
  readonly checkTime: Authorizer['checkTime'] = (call) => this.usage.checkTime(call)

  mayStore(user: string | undefined, result: CallAnswer, ttlMs: number): boolean {
    if (user === undefined) return true
    return this.usage.store(user, resultBytes(result), ttlMs)
  }

  /** Ends a part of a job that is independent of the next, and returns the rows that it has missed. */
  endPart(): Misses | undefined {
    const { queued } = this.#running
    queued.replay = undefined
    return queued.actor.usedRows?.takeMisses()
  }

  checkAudience(record: ActorRecord): boolean {
    const { queued } = this.#running
    const { replay, actor } = queued
    this.audiences?.checkBeforeChange(actor, record)
    queued.replay = replay
    return actor.usedRows?.hasMissed !== true
  }

  announce(before: ActorRecord, after: ActorRecord, broadcasts: readonly Broadcast[]): void {
    const { queued, batch } = this.#running
    batch.holdBroadcasts(broadcasts)
    this.audiences?.onChange(queued.actor, before, after, broadcasts)
  }

  onWaits(changes: readonly WaitChange[]): void {
    if (changes.length > 0) this.audiences?.onWaits(this.#running.queued.actor, changes)
  }

  settle(outcome: 'kept' | 'deleted' | 'undone'): void {
    const { queued, batch } = this.#running
    const { actor } = queued
    this.reports.settle(outcome === 'undone')
    if (outcome === 'undone') {
      actor.state?.rollback()
      actor.usedRows?.rollback()
      return
    }
    actor.state?.commit()
    actor.usedRows?.commit(batch.write)
    if (outcome === 'deleted') actor.state = undefined
  }

  keepRows(): void {
    const { queued, batch } = this.#running
    queued.actor.rows.commit(batch.write)
  }

  write(row: KeyText, value: Bytes | undefined, ttlMs?: number): void {
    this.#running.batch.write(row, value, ttlMs)
  }

  historyOf(kind: string): KeptHistory | undefined {
    const history = this.#code.kinds.get(kind)?.history ?? this.limits.keepsHistory
    if (!history) return undefined
    return history === true ? HISTORY_DEFAULTS : { ...HISTORY_DEFAULTS, ...history }
  }

  effectNameOf(kind: string, resultHandler: string): string {
    return this.#code.kinds.get(kind)?.handlers[resultHandler]?.effect?.name ?? resultHandler
  }

  describe(
    invocation: Invocation,
    record: ActorRecord,
    result: InvocationResult,
    { omit }: KeptHistory,
  ): RunEntry {
    const { actor } = this.#running.queued
    const definition = this.#code.kinds.get(invocation.kind)
    const times = { nowMs: this.nowMs, durationMs: Math.round(this.#lastRunUs) / 1000 }
    return runEntry({ invocation, record, actor, definition, ...times }, result, omit)
  }

  iamVersion(kind: string): number | undefined {
    const definition = this.#code.kinds.get(kind)
    return definition?.iam && definition.version
  }

  retryDelayMs(kind: string, attempts: number): number | undefined {
    const { retry } = must(this.#code.kinds.get(kind), 'a handler that threw has a kind')
    return retryDelayMs(retry, attempts, (bound) => this.#context.random(bound))
  }

  nextDueMs(timer: PendingTimer): number | undefined {
    try {
      return nextDueMs(timer, this.nowMs)
    } catch {
      // This node does not know its time zone. Another may.
      return this.nowMs + UNKNOWN_ZONE_MS
    }
  }

  claim(actor: ActorId, task: Task, saved?: SavedValues) {
    const { kind } = actor
    const definition = this.#code.kinds.get(kind)
    const effect = definition?.handlers[task.handler]?.effect
    if (effect === undefined)
      return { missing: `${kind} has no result handler ${task.handler} for an effect` }
    const needsWorker = workerQueueOf(this.#code, effect, task.queue) !== undefined
    const suspension = this.#code.suspensionOf?.({
      ...actor,
      handler: effect.name,
      input: task.input,
    })
    // A run cannot see its dead letters, and would look healthy.
    if (suspension !== undefined)
      return { missing: suspension, isFailure: definition?.role === 'workflow' }
    const chunks = effect.chunk !== undefined && !needsWorker ? new ChunkLog() : undefined
    const isTimed = this.historyOf(kind) !== undefined
    const claim = this.#claims.claim(
      { effect, actor, task, saved, chunks, isTimed },
      this.#running.queued.actor,
      needsWorker,
    )
    this.#running.batch.needsSpace ||= claim === 'claimed'
    return claim
  }

  runStateOf(kind: string, record: ActorRecord): RunIdentity | undefined {
    if (this.#code.kinds.get(kind)?.role !== 'workflow') return undefined
    return this.#running.queued.actor.state?.view ?? JSON.parse(record.state || '{}')
  }

  onWorkerLost(actor: ActorId, task: LeasedTask): void {
    this.observeWorker(actor, task, { type: 'lost', message: lossOf(task) })
  }

  /** Counts and logs an attempt of a worker that has no result, if the batch commits. */
  observeWorker(actor: ActorId, task: LeasedTask, end: Interruption): void {
    const effect = this.#code.kinds.get(actor.kind)?.handlers[task.handler]?.effect
    const durationMs = Math.max(0, task.worker.renewedMs - task.worker.startedMs)
    if (effect !== undefined) this.#claims.onRemoteEnd({ effect, actor, task }, end, durationMs)
  }

  /** Fails the attempt of a worker. Returns undefined if rows were missed, and `missing` if the code lacks the effect. */
  timeOut(record: ActorRecord, actor: ActorId, task: LeasedTask) {
    const effect = this.#code.kinds.get(actor.kind)?.handlers[task.handler]?.effect
    if (effect === undefined) return 'missing'
    const end = timedOut(effect.timeoutMs)
    this.mark('durable.effect-timeout')
    return this.endAttempt(record, { effect, actor, task }, end)
  }

  /** Ends the attempt of a worker. Returns undefined if rows were missed. */
  endAttempt(record: ActorRecord, claim: Claim & { task: LeasedTask }, end: AttemptEnd) {
    const { actor, task } = claim
    const durationMs = Math.max(0, this.nowMs - task.worker.startedMs)
    const conclusion = conclude(claim, end, (bound) => this.#context.random(bound))
    const report = { actor, task: task.id, attempt: task.attempts, durationMs, ...conclusion }
    const after = applyReport(record, report, this)
    if (after !== undefined) this.#claims.onRemoteEnd(claim, end, durationMs)
    return after?.record
  }

  observe(invocation: Invocation, outcome: Observed): void {
    this.#observed.push([invocation, outcome])
    if (outcome.type === 'rejected') this.reports.discard(invocation)
  }

  endBatch(isCommitted: boolean): void {
    const observed = this.#observed
    this.#observed = []
    if (!isCommitted) this.failedBatches++
    this.reports.endBatch(isCommitted)
    const { begun, ended } = this.#claims.endBatch(isCommitted)
    // Clients drop the chunks of the earlier attempt, even if this one has none.
    for (const claim of begun) if (claim.task.attempts > 1) this.#markStream(claim, false)
    for (const claim of ended) this.#markStream(claim, true)
    this.audiences?.endBatch(isCommitted)
    if (isCommitted) for (const [invocation, outcome] of observed) this.#report(invocation, outcome)
  }

  #markStream({ effect, actor, task }: Claim, isDone: boolean): void {
    if (effect.chunk === undefined) return
    const chunks = { name: effect.name, from: 0, texts: [], isWhole: true, isDone }
    this.audiences?.publish({ actor, task: task.id, attempt: task.attempts, chunks })
  }

  /** A cancelled attempt on a node ends its own stream, but a worker's cannot. */
  #onResult(invocation: Invocation, task: number): void {
    const effect = this.#code.kinds.get(invocation.kind)?.handlers[invocation.handler]?.effect
    this.#claims.onResult(invocation, task)
    if (effect?.queue !== undefined && !this.#code.fakesWorkers)
      this.audiences?.endStream(invocation, task)
  }

  #report(invocation: Invocation, outcome: Observed): void {
    const { meter } = this.#context
    const { source, task, dueMs } = invocation
    const kind = this.#label(invocation)
    if (outcome.type === 'dead') {
      this.mark('durable.dead-letter')
      meter.count(`plasma_actor_dead_letters_total{kind="${kind}"}`)
      this.errors.warn('actor has a new dead letter', invocation, {})
      return
    }
    const label = OUTCOME_LABELS[outcome.type]
    meter.count(`plasma_actor_${source}s_total{kind="${kind}",outcome="${label}"}`)
    if (dueMs !== undefined && outcome.type !== 'rejected')
      meter.observe(
        `plasma_actor_timer_lag_seconds{kind="${kind}"}`,
        Math.max(0, this.nowMs - dueMs) / 1000,
      )
    if (source === 'result' && task !== undefined) this.#onResult(invocation, task)
    if (outcome.type !== 'threw' && outcome.type !== 'rejected') return
    this.mark(`durable.${source === 'timer' ? source : 'message'}-${OUTCOME_LABELS[outcome.type]}`)
    if (outcome.type === 'rejected') {
      this.errors.warn('actor handler postponed', invocation, { reason: outcome.text })
    }
  }

  #noteError(invocation: Invocation, { message, stack }: { message: string; stack: string }): void {
    this.#context.meter.count(`plasma_actor_reported_errors_total{kind="${invocation.kind}"}`)
    this.errors.warn('actor reported an error', invocation, { error: message, stack })
  }

  #noteLargeState({ kind, key, handler }: Invocation, { state }: ActorRecord): void {
    const { meter, log } = this.#context
    meter.count(`plasma_actor_large_state_runs_total{kind="${kind}"}`)
    if (this.#largeKinds.has(kind)) return
    this.#largeKinds.add(kind)
    log.warn({ kind, key, handler, bytes: state.length }, 'actor state is large')
  }

  /** Callers choose the kind, so unknown ones share a time series. */
  #label({ kind }: Invocation): string {
    return this.#code.kinds.has(kind) ? kind : 'unknown'
  }
}
