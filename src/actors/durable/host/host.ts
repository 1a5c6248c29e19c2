/** The host of one region: turns requests into jobs, and connects the executor, the index and the sender. */

import type { Bytes, KeyText } from '../../../base/bytes.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import type { RoutedCall } from '../../../core/durable/iam.ts'
import type { IndexState } from '../../../core/durable/index-state.ts'
import { actorOfRow, actorRow, cursorRow } from '../../../core/durable/keys.ts'
import type { DurableLimits } from '../../../core/durable/limits.ts'
import type { Delivery } from '../../../core/durable/outbox.ts'
import type { CallOutcome } from '../../../core/durable/outcomes.ts'
import { numberRecord, snapshotOf } from '../../../core/durable/record.ts'
import { type AttemptReport, applyQueue, applyReport } from '../../../core/durable/run-tasks.ts'
import type { ActorId } from '../../../core/durable/types.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { ResultRow } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import { type AudienceBudgets, Audiences } from '../audience/audiences.ts'
import { Leases } from '../audience/leases.ts'
import type { UserCode } from '../code/invoke.ts'
import { Claims } from '../effects/claims.ts'
import type { EffectRunner } from '../effects/effect-runner.ts'
import type { ActiveActor, Job } from './active-actor.ts'
import type { ActorCache } from './cache.ts'
import { CallItems, ITEM_BYTES } from './call-items.ts'
import { Chores } from './chores.ts'
import { HostEnvironment } from './environment.ts'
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
  readonly #audiences: Audiences
  readonly #builder: IndexBuilder
  readonly #calls: CallItems

  /** Each part is made of those before it. All of them give their work to the executor, which comes last. */
  constructor(options: HostOptions) {
    const { context, region, header, limits, effects, code } = options
    const submit = (job: Job, stored?: Bytes) => this.#executor.submit(job, stored)
    this.#options = options
    this.#claims = new Claims(effects, (actor, queue, done) => this.#resume(actor, queue, done))
    const environment = new HostEnvironment(context, options, this.#claims)
    const parts = { ...options, environment, submit }
    this.#environment = environment
    this.#calls = new CallItems(context, environment, code)
    this.#audiences = new Audiences(parts)
    this.leases = new Leases({ ...parts, audiences: this.#audiences })
    this.#builder = new IndexBuilder(parts)
    this.#index = new WakeIndex({
      ...parts,
      indexedVersion: header === undefined ? 0 : numberRecord.decode(header.value),
      onIndexed: () => this.#onIndexed(),
    })
    this.#sender = new MessageSender(context, region.descriptor.id, limits, submit)
    this.#chores = new Chores(environment, submit)
    this.#executor = new Executor({
      ...parts,
      firstWrites: this.#builder.firstWrites,
      entryRows: () => this.#builder.entryRows,
      headerVersion: header?.version ?? NO_TS,
      headerValue: () => this.#index.indexedVersion,
      onCommitted: (batch) => this.#onCommitted(batch),
    })
    this.#index.start()
  }

  call(calls: readonly RoutedCall[], caller: RequestCaller<CallOutcome>): void {
    const response = new ResponseSize()
    const items = calls.map((call) => this.#calls.itemOf(call, response))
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

  /** Fails the pending requests. The context must be closed too. */
  close(): void {
    this.#audiences.close()
    this.leases.close()
    this.#claims.close()
    this.#executor.close()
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

  /** Effects that had no place may have one now. */
  #resume(actor: ActorId, queue: string, done: Job['done']): void {
    const run: Job['run'] = (batch, loaded) =>
      batch.setRecord(loaded, applyQueue(loaded.record, actor, queue, this.#environment))
    this.#executor.submit({ actor: actorRow(actor), bytes: 0, run, done })
  }

  #onIndexed(): void {
    this.leases.onIndexed()
    this.#builder.step()
  }

  #serve<Result>(request: RequestOptions<Result>): void {
    const { context, region, usage, waitMs } = this.#options
    const { items, caller } = request
    if (items.length === 0 || !items.every(({ actor }) => region.contains(actor)))
      caller.reject(NOT_READY)
    else new HostRequest(context, this.#executor, usage, request).start(waitMs)
  }

  #onCommitted(batch: Batch): void {
    const { changed, firstWakeRow } = batch
    this.#builder.onCommitted(batch)
    this.#audiences.onCommitted(batch)
    this.#index.onAdded(firstWakeRow)
    for (const actor of changed.keys()) {
      this.#sender.offer(actor.row, actor.record.outbox)
      this.#chores.offer(actor)
    }
  }
}
