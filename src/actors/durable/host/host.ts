/** The host of one region: turns requests into jobs, and connects the executor, the index and the sender. */

import type { KeyText } from '../../../base/bytes.ts'
import { applyCall } from '../../../core/durable/apply.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import { type RoutedCall, roleOf } from '../../../core/durable/iam.ts'
import type { IndexState } from '../../../core/durable/index-state.ts'
import { actorOfRow, actorRow, cursorRow } from '../../../core/durable/keys.ts'
import type { DurableLimits } from '../../../core/durable/limits.ts'
import type { Delivery } from '../../../core/durable/outbox.ts'
import { numberRecord, snapshotOf } from '../../../core/durable/record.ts'
import type { CallOutcome } from '../../../core/durable/run.ts'
import { type AttemptReport, applyQueue, applyReport } from '../../../core/durable/run-tasks.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { RegionWriteError, ResultRow } from '../../../core/flaredb/region/types.ts'
import type { Caller, Context } from '../../../runtime/index.ts'
import { type AudienceBudgets, Audiences } from '../audience/audiences.ts'
import { Leases } from '../audience/leases.ts'
import type { UserCode } from '../code/invoke.ts'
import { Claims } from '../effects/claims.ts'
import type { EffectRunner } from '../effects/effect-runner.ts'
import type { NoticePosition, NoticeReply } from '../protocol.ts'
import type { ActiveActor } from './active-actor.ts'
import type { ActorCache } from './cache.ts'
import { Chores } from './chores.ts'
import { HostEnvironment } from './environment.ts'
import { EventNotices } from './event-notices.ts'
import { Executor } from './executor.ts'
import { HostRequest, type Item, type RequestCaller, type RequestOptions } from './host-request.ts'
import { IndexBuilder } from './index-builder.ts'
import { runDelivery } from './jobs.ts'
import { MessageSender } from './message-sender.ts'
import { NOT_READY, type RegionClient } from './region-client.ts'
import { ResponseSize } from './response-size.ts'
import type { Scheduler } from './scheduler.ts'
import type { UserUsage } from './user-usage.ts'
import { WakeIndex } from './wake-index.ts'

/** The memory of a queued call or message, besides its input. */
const ITEM_BYTES = 512
const MAX_INSPECTED_ACTORS = 100

const QUEUE_FULL: CallOutcome = {
  type: 'rejected',
  code: 'overloaded',
  text: 'too many calls are waiting for this actor or its thread; send fewer at a time',
}

/** What the hosts of a thread share. */
export interface HostServices extends AudienceBudgets {
  readonly code: UserCode
  readonly limits: DurableLimits
  readonly scheduler: Scheduler
  readonly cache: ActorCache
  readonly effects: EffectRunner
  readonly usage: UserUsage
  /** For how long the thread has had its code. 0 while the node cannot load the current deployment. */
  codeAgeMs(): number
  hasClusterVersion(version: number): boolean
  /** A call that has not started after this long is withdrawn, because its caller has given up. */
  readonly waitMs: number
}

export interface HostOptions extends HostServices {
  readonly context: Context
  readonly region: RegionClient
  readonly header: ResultRow | undefined
  readonly indexState: IndexState
  onWork(actor: KeyText, us: number): void
  /** The host no longer knows what is committed, and must be replaced. */
  onStale(): void
}

export class Host {
  readonly leases: Leases
  readonly #options: HostOptions
  readonly #environment: HostEnvironment
  readonly #executor: Executor
  readonly #index: WakeIndex
  readonly #sender: MessageSender
  readonly #chores: Chores
  readonly #claims: Claims
  readonly #notices: EventNotices
  readonly #audiences: Audiences

  constructor(options: HostOptions) {
    const { context, region, header, limits, effects } = options
    this.#claims = new Claims(effects, (actor, queue, done) =>
      executor.submit({
        actor: actorRow(actor),
        bytes: 0,
        run: (batch, loaded) =>
          batch.setRecord(loaded, applyQueue(loaded.record, actor, queue, environment)),
        done,
      }),
    )
    const environment = new HostEnvironment(context, options, this.#claims)
    const builder = new IndexBuilder({
      ...options,
      environment,
      submit: (job, stored) => submit(job, stored),
    })
    const executor: Executor = new Executor({
      ...options,
      firstWrites: builder.firstWrites,
      entryRows: () => builder.entryRows,
      environment,
      headerVersion: header?.version ?? NO_TS,
      headerValue: () => this.#index.indexedVersion,
      onCommitted: (batch) => {
        builder.onCommitted(batch)
        this.#onCommitted(batch)
      },
    })
    const submit = executor.submit.bind(executor)
    const indexedVersion = header === undefined ? 0 : numberRecord.decode(header.value)
    this.#options = options
    this.#environment = environment
    this.#executor = executor
    const audiences = new Audiences({ ...options, environment, submit })
    const onIndexed = (): void => {
      this.leases.onIndexed()
      builder.step()
    }
    this.#audiences = audiences
    this.leases = new Leases({ ...options, audiences, submit })
    this.#index = new WakeIndex({ context, region, environment, indexedVersion, submit, onIndexed })
    this.#sender = new MessageSender(context, region.descriptor.id, limits, submit)
    this.#chores = new Chores(environment, submit)
    this.#notices = new EventNotices(context, submit)
    this.#index.start()
  }

  call(calls: readonly RoutedCall[], caller: RequestCaller<CallOutcome>): void {
    const { usage } = this.#options
    const response = new ResponseSize()
    const items = calls.map((call): Item<CallOutcome> => {
      const row = actorRow(call.actor)
      const asksOnly =
        roleOf(this.#options.code.kinds.get(call.actor.kind), call.handler) === 'query'
      return {
        actor: row,
        bytes: ITEM_BYTES + row.length + call.input.length + (call.user?.claims.length ?? 0),
        isQuery: asksOnly,
        user: call.user?.id,
        run: (batch, actor) => {
          // A call that is left out is sent again.
          if (!response.hasSpaceFor(call)) return undefined
          const run = () => this.#runCall(call, asksOnly, batch, actor)
          const outcome = usage.charge(call, run)
          if (outcome.type === 'returned') response.add(call, outcome.reply)
          return outcome.type === 'missed' ? undefined : outcome
        },
      }
    })
    this.#serve({ caller, items, whenFull: QUEUE_FULL, withdraws: true })
  }

  deliver(deliveries: readonly Delivery[], caller: RequestCaller<number>): void {
    const items = deliveries.map((delivery): Item<number> => {
      const row = actorRow(delivery.to)
      const cursor = cursorRow(row, delivery.from)
      const bytes = delivery.messages.reduce((sum, { input }) => sum + ITEM_BYTES + input.length, 0)
      const run = (batch: Batch, actor: ActiveActor) =>
        runDelivery(this.#environment, batch, actor, delivery)
      return { actor: row, bytes: bytes + cursor.length, run }
    })
    // A delivery keeps its place in the queue, and its sender learns the result with the next one.
    this.#serve({ caller, items })
  }

  report(reports: readonly AttemptReport[], caller: RequestCaller<boolean>): void {
    const items = reports.map(
      (report): Item<boolean> => ({
        actor: actorRow(report.actor),
        bytes: ITEM_BYTES + report.text.length,
        immediate: report.chunks && (() => this.#audiences.publish(report)),
        run: (batch, actor) => {
          const after = applyReport(actor.record, report, this.#environment)
          if (after !== undefined) batch.setRecord(actor, after.record)
          return after?.isWanted
        },
      }),
    )
    this.#serve({ caller, items })
  }

  awaitEvents(
    after: NoticePosition | undefined,
    waitMs: number,
    caller: Caller<NoticeReply, RegionWriteError>,
  ): void {
    this.#notices.poll(after, Math.min(waitMs, this.#options.waitMs), caller)
  }

  /** Fails the pending requests. The context must be closed too. */
  close(): void {
    this.#audiences.close()
    this.leases.close()
    this.#claims.close()
    this.#executor.close()
    this.#notices.close()
  }

  inspect(): object {
    const { actors, queuedJobs } = this.#executor
    const shown: Record<string, object> = {}
    for (const actor of [...actors.values()].slice(0, MAX_INSPECTED_ACTORS)) {
      const snapshot = actor.isLoaded ? snapshotOf(actor.record) : undefined
      if (snapshot === undefined) continue
      const { kind, key } = actorOfRow(actor.row)
      shown[`${kind}/${key}`] = { ...snapshot, state: JSON.parse(snapshot.state) }
    }
    return {
      actors: shown,
      queuedJobs,
      deliveries: this.#sender.deliveries,
      attachments: this.#audiences.size,
    }
  }

  #runCall(call: RoutedCall, isQuery: boolean, batch: Batch, actor: ActiveActor) {
    const { record, outcome } = applyCall(actor.record, call, isQuery, this.#environment)
    batch.needsSpace ||= record !== actor.record
    batch.setRecord(actor, record)
    return outcome
  }

  #serve<Result>(request: RequestOptions<Result>): void {
    const { context, region, usage, waitMs } = this.#options
    const { items, caller } = request
    if (items.length === 0 || !items.every(({ actor }) => region.contains(actor)))
      caller.reject(NOT_READY)
    else new HostRequest(context, this.#executor, usage, request).start(waitMs)
  }

  #onCommitted(batch: Batch): void {
    const { changed, emitters, firstWakeRow } = batch
    this.#audiences.onCommitted(batch)
    this.#notices.add(emitters)
    this.#index.onAdded(firstWakeRow)
    for (const actor of changed.keys()) {
      this.#sender.offer(actor.row, actor.record.outbox)
      this.#chores.offer(actor)
    }
  }
}
