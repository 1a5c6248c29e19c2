/**
 * Runs the attempts of effects on one thread, within each effect's limit of concurrency. An attempt does not belong
 * to a host. It reports to whichever region has its actor, so a split or a new leader does not interrupt it.
 */

import { keyBytes } from '../../../base/bytes.ts'
import { LogLimit } from '../../../base/log-limit.ts'
import { type Span, type Tracer, traceIdOf } from '../../../base/tracer.ts'
import { actorRow } from '../../../core/durable/keys.ts'
import type { DurableLimits } from '../../../core/durable/limits.ts'
import { isFinal } from '../../../core/durable/run.ts'
import type { AttemptReport } from '../../../core/durable/run-tasks.ts'
import {
  failedAttempts,
  failedOutcome,
  outcomeOf,
  retryDelayMs,
} from '../../../core/durable/tasks.ts'
import type { ActorId, AttemptResult } from '../../../core/durable/types.ts'
import type { Timer } from '../../../runtime/index.ts'
import type { Effect } from '../effect.ts'
import type { BatchItem, BatchSenderOptions } from '../host/batch-sender.ts'
import type { HostContext } from '../host/host-context.ts'
import type { Claim, StartAttempt } from './attempt.ts'

const RENEWALS_PER_LEASE = 3
/** Chunks that follow each other within this time share a report. */
const PUBLISH_MS = 20
/** The next report makes up for one that is given up. */
const PUBLISH_ATTEMPTS = 6
const LOG_INTERVAL_MS = 1000

/** A line of actors that wait for a place. */
export interface WaitingLine {
  /** Lets the first one claim the places that are free, and later calls `done`. Returns whether more wait. */
  resume(done: () => void): boolean
}

type Pooled = Pick<Effect, 'name' | 'concurrency'>

/** The places of one effect. */
interface Pool {
  used: number
  /** They take turns. */
  readonly waiting: Set<WaitingLine>
  /** The number of actors that were resumed and are not done. */
  resumed: number
  readonly warnings: LogLimit
}

/** It keeps its place until its result handler runs, or its last report has arrived. */
interface Attempt extends Claim {
  readonly token: number
  readonly deadlineMs: number
  readonly span: Span | undefined
  readonly timer: Timer
  /** Undefined once it has ended. */
  abort: ReturnType<StartAttempt> | undefined
  latest: Report | undefined
  hasPlace: boolean
  /** Of an effect that streams: the number of the next chunk to send. */
  published: number
  readonly publishTimer: Timer | undefined
}

interface Report extends BatchItem {
  readonly content: AttemptReport
  readonly of: Attempt
}

interface Failure {
  readonly message: string
  readonly causes?: string | undefined
}

interface ReportSender {
  send(reports: readonly Report[]): void
}

const idOf = (actor: ActorId, task: number): string => `${actor.kind}/${actor.key}/${task}`

export class EffectRunner {
  readonly #context: HostContext
  readonly #limits: DurableLimits
  readonly #start: StartAttempt | undefined
  readonly #sender: ReportSender
  readonly #tracer: Tracer | undefined
  /** By name, because a workflow has its own copies of its effects. */
  readonly #pools = new Map<string, Pool>()
  readonly #attempts = new Map<number, Attempt>()
  /** The latest attempt of each task. */
  readonly #byTask = new Map<string, Attempt>()
  #lastToken: number
  #isRetired = false
  #forward: ((report: AttemptReport) => void) | undefined

  constructor(
    context: HostContext,
    limits: DurableLimits,
    start: StartAttempt | undefined,
    createSender: (options: BatchSenderOptions<Report, 'report-attempts'>) => ReportSender,
    tracer?: Tracer,
  ) {
    this.#context = context
    this.#limits = limits
    this.#start = start
    this.#tracer = tracer
    // The attempts of an earlier generation may still be running.
    this.#lastToken = context.random(2 ** 26) * 2 ** 26
    this.#sender = createSender({
      request: (epoch, items) => {
        const reports = items.map(({ content }) => content)
        return { kind: 'report-attempts', epoch, reports }
      },
      onReply: (report, isWanted) => {
        if (report.content.chunks !== undefined) return this.#onPublished(report, isWanted)
        const isLast = report.of.abort === undefined && report.of.latest === report
        if (isWanted !== undefined && (isLast || !isWanted)) this.#end(report.of)
        return isWanted !== undefined
      },
      shouldRetry: (report) =>
        report.content.chunks ? report.attempts < PUBLISH_ATTEMPTS : report.of.latest === report,
    })
  }

  /** Takes a place, which `start` or `release` must follow. Only a resumed actor may pass those that wait. */
  acquire(effect: Effect, isResumed: boolean): boolean {
    const pool = this.#pool(effect)
    if (this.#isRetired) return false
    if (this.#start === undefined || (!isResumed && pool.waiting.size > 0)) return false
    if (pool.used + (isResumed ? 0 : pool.resumed) >= effect.concurrency) return false
    pool.used++
    return true
  }

  /** Resumes the waiter whenever a place is free. */
  wait(effect: Pooled, waiter: WaitingLine): void {
    const pool = this.#pool(effect)
    this.#context.mark('durable.effect-blocked')
    if (this.#start === undefined) return
    pool.waiting.add(waiter)
    this.#resume(effect, pool)
  }

  stopWaiting(effect: Pooled, waiter: WaitingLine): void {
    this.#pool(effect).waiting.delete(waiter)
  }

  /** Gives no more places. Returns the number of claims and attempts that are left. */
  retire(): number {
    this.#isRetired = true
    return this.unstarted + this.#attempts.size
  }

  /** The places whose claims are not committed yet. */
  get unstarted(): number {
    return this.#used - [...this.#attempts.values()].filter(({ hasPlace }) => hasPlace).length
  }

  /** From now on `forward` takes care of the reports, including those that have no reply yet. */
  reportThrough(forward: (report: AttemptReport) => void): void {
    this.#forward = forward
    for (const { latest } of [...this.#attempts.values()]) if (latest) this.#send(latest)
    for (const attempt of this.#attempts.values()) this.#publish(attempt, 0)
  }

  get #used(): number {
    return [...this.#pools.values()].reduce((sum, { used }) => sum + used, 0)
  }

  release(effect: Effect): void {
    const pool = this.#pool(effect)
    pool.used--
    this.#resume(effect, pool)
  }

  start(claim: Claim): void {
    const context = this.#context
    const token = ++this.#lastToken
    const { trace } = claim.task
    const span = trace ? this.#tracer?.start(`effect ${claim.effect.name}`, trace) : undefined
    const attempt: Attempt = {
      ...claim,
      token,
      span,
      deadlineMs: context.nowMs + claim.effect.timeoutMs,
      timer: context.createTimer(() => this.#onTimer(attempt)),
      abort: this.#start?.({ ...claim, trace: span?.trace }, context.self, token),
      latest: undefined,
      hasPlace: true,
      published: 0,
      publishTimer: claim.chunks && context.createTimer(() => this.#publish(attempt)),
    }
    // Clients drop the chunks of the earlier attempt, even if this one has none.
    if (claim.task.attempts > 1) this.#publish(attempt)
    if (claim.task.attempts > 1) context.mark('durable.effect-repeated')
    this.#attempts.set(token, attempt)
    this.#byTask.set(idOf(claim.actor, claim.task.id), attempt)
    this.#startTimer(attempt)
  }

  /** Whether an attempt of the task runs, or has ended and is not reported yet. */
  has(actor: ActorId, task: number): boolean {
    return this.#byTask.has(idOf(actor, task))
  }

  /** Frees the place of an attempt that has ended, so that its result handler can claim the next step in the same commit. */
  beforeResult(actor: ActorId, task: number): void {
    const attempt = this.#byTask.get(idOf(actor, task))
    if (attempt !== undefined && attempt.abort === undefined) this.#leave(attempt)
  }

  /** The task has its result, so an attempt that still runs is of no use. */
  onResult(actor: ActorId, task: number): void {
    const attempt = this.#byTask.get(idOf(actor, task))
    if (attempt !== undefined) this.#end(attempt)
  }

  onPublished(token: number): void {
    const attempt = this.#attempts.get(token)
    if (attempt?.abort === undefined || attempt.publishTimer?.pending) return
    attempt.publishTimer?.start(PUBLISH_MS)
  }

  onEnded(token: number, result: AttemptResult): void {
    const attempt = this.#attempts.get(token)
    if (attempt?.abort === undefined) return
    const isUnexpected = result.type === 'threw' && !isFinal(result)
    const error = isUnexpected ? result : undefined
    this.#measure(attempt, result.type, result.type === 'returned' ? undefined : result.message)
    this.#finish(attempt, result.type, outcomeOf(result, 'effect'), error)
  }

  #pool(effect: Pooled): Pool {
    const known = this.#pools.get(effect.name)
    if (known !== undefined) return known
    const warnings = new LogLimit(LOG_INTERVAL_MS)
    const pool = { used: 0, waiting: new Set<WaitingLine>(), resumed: 0, warnings }
    this.#pools.set(effect.name, pool)
    return pool
  }

  #resume(effect: Pooled, pool: Pool): void {
    const done = (): void => {
      pool.resumed--
      this.#resume(effect, pool)
    }
    for (const waiter of pool.waiting) {
      if (this.#isRetired || pool.used + pool.resumed >= effect.concurrency) return
      pool.waiting.delete(waiter)
      pool.resumed++
      if (waiter.resume(done)) pool.waiting.add(waiter)
    }
  }

  #startTimer({ timer, deadlineMs }: Attempt): void {
    const renewalMs = Math.ceil(this.#limits.leaseMs / RENEWALS_PER_LEASE)
    timer.start(Math.min(renewalMs, deadlineMs - this.#context.nowMs))
  }

  #onTimer(attempt: Attempt): void {
    if (this.#context.nowMs < attempt.deadlineMs) {
      this.#report(attempt, this.#limits.leaseMs, '')
      // A new host has no chunks. It says so, unless this thread is retired and gets no replies.
      this.#publish(attempt, this.#forward ? 0 : attempt.published)
      this.#startTimer(attempt)
      return
    }
    const message = `no response within ${attempt.effect.timeoutMs} ms; the effect may still have taken place`
    const outcome = failedOutcome({ reason: 'timeout', message, isUndetermined: true })
    this.#context.mark('durable.effect-timeout')
    attempt.abort?.('timeout')
    this.#measure(attempt, 'timeout', message)
    this.#finish(attempt, 'timeout', outcome, { message })
  }

  #measure(
    { effect, actor, task, deadlineMs, span }: Attempt,
    outcome: string,
    error?: string,
  ): void {
    const { meter, nowMs } = this.#context
    const seconds = (nowMs - (deadlineMs - effect.timeoutMs)) / 1000
    meter.observe(`plasma_actor_effect_seconds{effect="${effect.name}"}`, seconds)
    span?.finish({ ...actor, effect: effect.name, attempt: task.attempts, outcome }, error)
  }

  /** With an `error`, the outcome counts only if no attempt is left. */
  #finish(attempt: Attempt, label: string, outcome: string, error: Failure | undefined): void {
    const context = this.#context
    const { effect, actor, task } = attempt
    attempt.abort = undefined
    attempt.timer.cancel()
    this.#publish(attempt)
    context.meter.count(`plasma_actor_effects_total{effect="${effect.name}",outcome="${label}"}`)
    const pool = this.#pool(effect)
    if (error !== undefined && pool.warnings.take(context.nowMs)) {
      const fields = { ...actor, effect: effect.name, attempt: task.attempts, error: error.message }
      const causes = error.causes && { causes: JSON.parse(error.causes) }
      const traceId = traceIdOf(attempt.span?.trace)
      context.log.warn(
        { ...fields, ...causes, ...(traceId && { traceId }) },
        'attempt of effect failed',
      )
    }
    const random = (bound: number): number => context.random(bound)
    const failures = failedAttempts(task) + 1
    const afterMs = error === undefined ? error : retryDelayMs(effect.retry, failures, random)
    if (error === undefined || afterMs === undefined) this.#report(attempt, undefined, outcome)
    else this.#report(attempt, afterMs, error.message || 'it threw', error.causes)
  }

  #report(of: Attempt, afterMs: number | undefined, text: string, causes?: string): void {
    const { actor, task } = of
    const receiver = keyBytes(actorRow(actor))
    const elapsedMs = Math.round(this.#context.nowMs - of.deadlineMs + of.effect.timeoutMs)
    const isTimed = of.isTimed && of.abort === undefined
    const times = isTimed && { durationMs: elapsedMs, endedMs: this.#context.wallMs, causes }
    const content = { actor, task: task.id, attempt: task.attempts, afterMs, text, ...times }
    const bytes = receiver.length + 3 * (text.length + (causes?.length ?? 0))
    of.latest = { content, of, receiver, bytes, attempts: 0 }
    this.#send(of.latest)
  }

  /** Sends the chunks from this number on. They are not stored, so the attempt's log is the only complete copy. */
  #publish(of: Attempt, from = of.published): void {
    const { actor, task, effect, chunks: log } = of
    if (log === undefined) return
    const chunks = { name: effect.name, ...log.since(from), isDone: of.abort === undefined }
    const content = { actor, task: task.id, attempt: task.attempts, afterMs: 0, text: '', chunks }
    const receiver = keyBytes(actorRow(actor))
    const bytes = chunks.texts.reduce((sum, text) => sum + 3 * text.length, receiver.length)
    of.published = log.end
    of.publishTimer?.cancel()
    if (this.#forward) this.#forward(content)
    else this.#sender.send([{ content, of, receiver, bytes, attempts: 0 }])
  }

  /** `fits` is false if the host lacks earlier chunks. */
  #onPublished({ of, content }: Report, fits: boolean | undefined): boolean {
    const { from = 0, texts = [] } = content.chunks ?? {}
    if (fits === false && from + texts.length === of.published) this.#publish(of, 0)
    return fits !== undefined
  }

  #send(report: Report): void {
    if (this.#forward === undefined) {
      this.#sender.send([report])
      return
    }
    this.#forward(report.content)
    report.of.latest = undefined
    if (report.of.abort === undefined) this.#end(report.of)
  }

  #end(attempt: Attempt): void {
    if (!this.#attempts.delete(attempt.token)) return
    const id = idOf(attempt.actor, attempt.task.id)
    if (this.#byTask.get(id) === attempt) this.#byTask.delete(id)
    const { abort } = attempt
    abort?.('cancelled')
    attempt.abort = undefined
    if (abort !== undefined) this.#publish(attempt)
    if (abort !== undefined) this.#measure(attempt, 'cancelled')
    attempt.latest = undefined
    attempt.timer.cancel()
    this.#leave(attempt)
    this.#resume(attempt.effect, this.#pool(attempt.effect))
  }

  #leave(attempt: Attempt): void {
    if (attempt.hasPlace) this.#pool(attempt.effect).used--
    attempt.hasPlace = false
  }
}
