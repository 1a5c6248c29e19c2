/**
 * One durable actor in the model of the cluster (model.ts). The actor has a production executor to
 * itself, as if it had its own region and thread, and every work item is one commit.
 */

import { assert } from '../../../../src/base/assert.ts'
import { type Bytes, EMPTY, type KeyText } from '../../../../src/base/bytes.ts'
import type { UserCode } from '../../../../src/durable/actors/code/invoke.ts'
import type { ReservedAttempt } from '../../../../src/durable/actors/effects/attempt.ts'
import { Backlog } from '../../../../src/durable/actors/effects/backlog.ts'
import { EffectRunner } from '../../../../src/durable/actors/effects/effect-runner.ts'
import { ActiveActor, type WorkItem } from '../../../../src/durable/actors/host/active-actor.ts'
import { Chores } from '../../../../src/durable/actors/host/chores.ts'
import { HostEnvironment } from '../../../../src/durable/actors/host/environment.ts'
import { RefusedCalls } from '../../../../src/durable/actors/host/refused-calls.ts'
import { UserUsage } from '../../../../src/durable/actors/host/user-usage.ts'
import { ATTEMPT_OVER, type AttemptLink } from '../../../../src/durable/attempts/effects.ts'
import { applyDelivery, applyDisconnect, applyTimers } from '../../../../src/durable/core/apply.ts'
import { applyCall } from '../../../../src/durable/core/apply-call.ts'
import { Batch, type RowWrites } from '../../../../src/durable/core/batch.ts'
import { type RoutedCall, roleOf } from '../../../../src/durable/core/iam.ts'
import { actorRow, afterActor, eventRow } from '../../../../src/durable/core/keys.ts'
import { DURABLE_LIMITS, RETENTION_MS } from '../../../../src/durable/core/limits.ts'
import { acknowledge } from '../../../../src/durable/core/outbox.ts'
import type { CallOutcome } from '../../../../src/durable/core/outcomes.ts'
import {
  type ActorRecord,
  NEW_RECORD,
  type OutboxMessage,
} from '../../../../src/durable/core/record.ts'
import type { RowScan } from '../../../../src/durable/core/row-cache.ts'
import {
  type AttemptReport,
  applyDueTasks,
  applyReport,
} from '../../../../src/durable/core/run-tasks.ts'
import { expireSessions } from '../../../../src/durable/core/session-rows.ts'
import { BLOCKED } from '../../../../src/durable/core/tasks.ts'
import type { ActorTransaction } from '../../../../src/durable/core/transaction.ts'
import { Transactor } from '../../../../src/durable/core/transactor.ts'
import type { ActorId } from '../../../../src/durable/core/types.ts'
import { withdrawWait } from '../../../../src/durable/core/withdrawals.ts'
import type { Timer } from '../../../../src/runtime/index.ts'
import type { RandomStream } from '../../../engine/world/random.ts'
import type { Scheduler } from '../../../engine/world/scheduler.ts'
import { ModelContext } from './context.ts'
import { ModelSubscriptions } from './subscriptions.ts'

const YEAR_MS = 365 * 86_400_000
/**
 * No process is lost, so renewing leases would only cost time. A fault may pause a client for days
 * before its retry.
 */
const LIMITS = { ...DURABLE_LIMITS, leaseMs: YEAR_MS, resultsMs: YEAR_MS }
/** The backlog of one actor fits in memory. */
const REGION = { from: '', scan() {}, contains: () => true }
const ONE_HANDLER_PER_ITEM = { fits: () => false, countHandler() {} }

/** What the actors of a model share. */
export interface ModelServices extends Omit<UserCode, 'kinds'> {
  readonly scheduler: Scheduler
  /** The date at the virtual time 0, if it is that of an export. */
  readonly startMs?: number | undefined
  /** Returns the code that runs an actor's next work item. */
  kindsOf(actor: ActorId, record: ActorRecord): UserCode['kinds']
  /** Returns a function that aborts the attempt. */
  startAttempt(
    reserved: ReservedAttempt,
    link: AttemptLink,
  ): (reason: 'timeout' | 'cancelled') => void
  /** The promise of a save has been settled. */
  onSaved(): void
  onCommit(actor: ModelActor, writes: RowWrites): void
}

export class ModelActor {
  readonly id: ActorId
  readonly active: ActiveActor
  readonly clients: ModelSubscriptions
  readonly onPausesChanged: () => void
  readonly #services: ModelServices
  readonly #context: ModelContext
  readonly #code: { -readonly [Key in keyof UserCode]: UserCode[Key] }
  readonly #environment: HostEnvironment
  readonly #chores: Chores
  readonly #refused = new RefusedCalls({ failedBatches: 0 })
  /** By row, oldest first. */
  readonly #events = new Map<KeyText, { readonly value: Bytes; readonly atMs: number }>()
  /**
   * The rows of the history, oldest first. The actor never reads them, so they are not among its
   * rows.
   */
  readonly #history = new Map<KeyText, { readonly value: Bytes; readonly expiryMs: number }>()
  readonly #wakeUp: Timer
  #wakeMs: number | undefined

  constructor(id: ActorId, services: ModelServices, random: RandomStream) {
    const { run, stackOf, intercept, onAuthorizeThrew, pauses } = services
    const context = new ModelContext(services.scheduler, random, services.startMs)
    const start = (reserved: ReservedAttempt, _: unknown, token: number) => {
      let number = 0
      return services.startAttempt(reserved, {
        end: (result) => context.later(() => effects.onEnded(token, result)),
        onPublished: () => context.later(() => effects.onPublished(token)),
        save: (name, json) =>
          new Promise((resolve, reject) => {
            const done = (isSaved: boolean) =>
              isSaved ? resolve() : reject(new Error(ATTEMPT_OVER))
            context.later(() => {
              effects.save(token, { name, json, number: ++number }, done)
              services.onSaved()
            })
          }),
      })
    }
    const effects: EffectRunner = new EffectRunner(
      context,
      LIMITS,
      start,
      ({ onReply }) => ({
        send: (reports) => {
          for (const each of reports) onReply(each, this.report(each.content))
        },
      }),
      { pauses },
    )
    this.onPausesChanged = () => effects.onPausesChanged()
    const submit = (item: Pick<WorkItem, 'run' | 'done'>): unknown =>
      context.later(() => this.#run(item.run, () => item.done(undefined)))
    this.id = id
    this.#services = services
    this.#context = context
    this.#code = {
      kinds: services.kindsOf(id, NEW_RECORD),
      run,
      stackOf,
      fakesWorkers: true,
      pauses,
      intercept,
      onAuthorizeThrew,
    }
    const shared = {
      code: this.#code,
      limits: LIMITS,
      usage: new UserUsage(context, LIMITS),
      scheduler: ONE_HANDLER_PER_ITEM,
      codeAgeMs: () => YEAR_MS,
      effects,
      hasClusterVersion: () => true,
    }
    const environment = () => this.#environment
    const backlog = new Backlog({
      context,
      region: REGION,
      environment,
      code: this.#code,
      effects,
      submit,
    })
    this.#environment = new HostEnvironment(context, shared, backlog)
    this.#chores = new Chores(LIMITS, submit)
    this.clients = new ModelSubscriptions({
      context,
      environment: this.#environment,
      code: this.#code,
      submit,
    })
    this.#wakeUp = context.createTimer(() => {
      const due = this.record.taskIndexes.filter(({ wakeMs }) => wakeMs <= context.wallMs)
      this.wake(due[random.below(due.length + Number(this.isStalled) || 1)]?.name)
    })
    this.active = new ActiveActor(actorRow(id))
    this.active.record = NEW_RECORD
    this.active.rows.markComplete({ from: this.active.row, to: afterActor(this.active.row) })
  }

  get record(): ActorRecord {
    return this.active.record
  }

  /** Whether a timer is due, but could not run. */
  get isStalled(): boolean {
    return this.record.timers.some(({ dueMs }) => dueMs <= this.#context.wallMs)
  }

  call(call: RoutedCall): CallOutcome {
    return this.#transact((tx) => {
      const isQuery = roleOf(this.#code.kinds.get(this.id.kind), call.handler) === 'query'
      return this.#refused.apply(call, (placed) => applyCall(tx, placed, isQuery))
    })
  }

  /** Takes what an export has of a new actor. Its pending work waits for its next commit. */
  load(record: ActorRecord, rows: ReadonlyMap<KeyText, Bytes>): void {
    const taskIndexes = record.taskIndexes.map((each) =>
      each.wakeMs === BLOCKED ? { ...each, wakeMs: each.firstMs } : each,
    )
    this.active.record = { ...record, taskIndexes }
    for (const [row, value] of rows) this.active.rows.load(row, value)
  }

  /** Commits the record unchanged, which sets the wake-up and sends the outbox. */
  resume(): void {
    this.#transact((tx) => tx.update({}))
  }

  disconnect(connection: string): void {
    this.#transact((tx) => applyDisconnect(tx, connection))
  }

  withdraw(wait: string): void {
    this.#transact((tx) => withdrawWait(tx, wait))
  }

  /** Returns false if the message must be delivered again. */
  receive(from: ActorId, message: OutboxMessage): boolean {
    const delivery = { from, to: this.id, messages: [message] }
    const applied = this.#run((actor) => applyDelivery(actor, delivery))
    // The receiver in an export may be several messages ahead of its sender.
    return applied >= message.sequence
  }

  acknowledge({ to, sequence }: OutboxMessage): void {
    this.#transact((tx) => acknowledge(tx, to, sequence))
  }

  /**
   * Runs the first task of `taskIndex`, or without `taskIndex` the first timer, if it is due. A
   * host may do these in any order.
   */
  wake(taskIndex?: string): void {
    const { wakeMs = 0 } = this.record
    this.#wakeMs = undefined
    this.#run((actor) => {
      actor.transact(expireSessions)
      const before = actor.record
      if (taskIndex === undefined) applyTimers(actor)
      else applyDueTasks(actor, taskIndex)
      actor.endWakeUp(wakeMs, actor.record === before)
    })
  }

  /** Returns whether the effect had no outcome yet. */
  report(report: AttemptReport): boolean | undefined {
    if (report.chunks !== undefined) return this.clients.subscriptions.publish(report)
    return this.#transact((tx) => applyReport(tx, report))
  }

  scanEvents({ from, to }: RowScan, visit: (row: KeyText, value: Bytes) => void): void {
    for (const [row, { value, atMs }] of this.#events)
      if (row >= from && row < to && atMs + RETENTION_MS > this.#context.wallMs) visit(row, value)
  }

  /** Also finds the rows of the history, which may exceed the limit. */
  scan(range: RowScan, visit: (row: KeyText, value: Bytes) => void): void {
    this.active.rows.scan(range, visit)
    for (const [row, { value, expiryMs }] of this.#history)
      if (row >= range.from && row < range.to && expiryMs > this.#context.wallMs) visit(row, value)
  }

  #transact<T>(change: (tx: ActorTransaction) => T): T {
    return this.#run((actor) => actor.transact(change))
  }

  #run<T>(item: (actor: Transactor<ActiveActor>) => T, done?: () => void): T {
    const actor = this.active
    const nowMs = this.#context.wallMs
    const { lastEvent } = actor.record
    const kinds = this.#services.kindsOf(this.id, actor.record)
    if (kinds !== this.#code.kinds) actor.state = undefined
    this.#code.kinds = kinds
    const batch = new Batch('')
    let result!: T
    const misses = Transactor.run(
      this.#environment,
      { actor, rerun: undefined },
      batch,
      (transactor) => {
        result = item(transactor)
      },
    )
    assert(misses === undefined, 'the model has all rows in memory')
    // Work that is stalled is tried again after as long as it has waited, so that waiting for days
    // costs little.
    const dueMs = Math.min(...actor.record.timers.map((timer) => timer.dueMs))
    const retryMs = dueMs > nowMs ? YEAR_MS : Math.min(YEAR_MS, LIMITS.retryMs + nowMs - dueMs)
    // The record is never loaded again, so it need not be encoded.
    const writes = batch.finish(nowMs, { ...LIMITS, retryMs }, () => EMPTY)
    this.#environment.endBatch(batch, true)
    actor.rows.endBatch(true)
    done?.()
    if (writes.size === 0) return result
    for (let number = lastEvent + 1; number <= actor.record.lastEvent; number++) {
      const row = eventRow(actor.row, number)
      const value = writes.get(row)
      if (value) this.#events.set(row, { value, atMs: nowMs })
      if (number > LIMITS.keptEvents)
        this.#events.delete(eventRow(actor.row, number - LIMITS.keptEvents))
    }
    for (const [row, value] of writes) {
      const ttlMs = batch.ttlsMs.get(row)
      if (value && ttlMs) this.#history.set(row, { value, expiryMs: nowMs + ttlMs })
      else this.#history.delete(row)
    }
    const { wakeMs } = actor.record
    if (wakeMs === undefined) this.#wakeUp.cancel()
    else if (wakeMs !== this.#wakeMs) this.#wakeUp.start(wakeMs - nowMs)
    this.#wakeMs = wakeMs
    this.clients.subscriptions.onCommitted(batch)
    this.#chores.offer(actor)
    this.#services.onCommit(this, writes)
    return result
  }
}
