/**
 * A *host* runs the durable actors of one region, on a user thread of the region's leader. It keeps
 * nothing durable of its own, so `actor.ts` can replace it at any time. This file creates the
 * host's components, turns requests into work items for the executor (`executor.ts`), and tells the
 * components about each commit.
 */

import type { Bytes, KeyText } from '../../../base/bytes.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type {
  RegionDescriptor,
  RegionWriteError,
  ResultRow,
} from '../../../core/flaredb/region/types.ts'
import type { Caller, Context, MessageOf } from '../../../runtime/index.ts'
import { applyDelivery } from '../../core/apply.ts'
import type { Batch } from '../../core/batch.ts'
import { decodeCounts } from '../../core/counts.ts'
import type { GcWatermarks } from '../../core/gc-watermarks.ts'
import type { RoutedCall } from '../../core/iam.ts'
import type { IndexState } from '../../core/index-state.ts'
import { actorOfRow, actorRow, cursorRow } from '../../core/keys.ts'
import type { DurableLimits } from '../../core/limits.ts'
import type { Delivery } from '../../core/outbox.ts'
import type { CallOutcome } from '../../core/outcomes.ts'
import { numberRecord, snapshotOf } from '../../core/record.ts'
import { type AttemptReport, applyReport } from '../../core/run-tasks.ts'
import type { ReportOutcome, RoutedReport } from '../../core/task-queues.ts'
import type { Transactor } from '../../core/transactor.ts'
import type { UserCode } from '../code/invoke.ts'
import { Backlog } from '../effects/backlog.ts'
import type { EffectRunner } from '../effects/effect-runner.ts'
import { Offers } from '../effects/offers.ts'
import { WorkerReports } from '../effects/worker-reports.ts'
import type { HostProtocol } from '../protocol.ts'
import { HostSubscriptions, type SubscriptionBudgets } from '../subscriptions/host-subscriptions.ts'
import { Leases } from '../subscriptions/leases.ts'
import type { WorkItem } from './active-actor.ts'
import type { ActorCache } from './cache.ts'
import { CallParts, ITEM_BYTES } from './call-parts.ts'
import type { CensusGauges } from './census.ts'
import { Census } from './census.ts'
import { Chores } from './chores.ts'
import type { CollectorLock } from './collector.ts'
import { Collector } from './collector.ts'
import { HostEnvironment } from './environment.ts'
import { Executor } from './executor.ts'
import type { SharedItem } from './host-request.ts'
import {
  HostRequest,
  type RequestCaller,
  type RequestOptions,
  type RequestPart,
} from './host-request.ts'
import { IndexBuilder } from './index-builder.ts'
import { MessageSender } from './message-sender.ts'
import { NOT_READY, type RegionClient } from './region-client.ts'
import { ResponseSize } from './response-size.ts'
import type { Scheduler } from './scheduler.ts'
import type { UserUsage } from './user-usage.ts'
import { WakeIndex } from './wake-index.ts'

const MAX_INSPECTED_ACTORS = 100
/**
 * The longest time for which a request that reports effects' outcomes waits for a busy actor,
 * before the host answers for the other actors. This is well below the sender's timeout.
 */
const MAX_OUTCOME_WAIT_MS = 1000

const MAILBOX_FULL: CallOutcome = {
  type: 'rejected',
  code: 'overloaded',
  text: 'too many calls are waiting for this actor or its thread; send fewer at a time',
}

/**
 * Returns the ID under which repeated reports share a work item. All renewals of an attempt have
 * one ID, its end another, and each save its own.
 */
const reportId = ({ actor, task, attempt, text, saved }: AttemptReport): string =>
  `${task} ${attempt} ${saved?.number ?? text === ''} ${actor.kind}/${actor.key}`

/** What the hosts of a thread share. */
export interface HostServices extends SubscriptionBudgets {
  readonly code: UserCode
  readonly limits: DurableLimits
  readonly scheduler: Scheduler
  readonly cache: ActorCache
  readonly effects: EffectRunner
  readonly usage: UserUsage
  readonly gauges: CensusGauges
  readonly collectorLock: CollectorLock
  /** Whether the region, with this range, has a host on the thread. */
  isHere(region: RegionDescriptor): boolean
  /**
   * Returns for how long the thread has had its code, or 0 while the node cannot load the current
   * deployment.
   */
  codeAgeMs(): number
  /** Tells whether the formats of a cluster version may be written. */
  hasClusterVersion(version: number): boolean
  /** A call that has not started after this long is withdrawn, because its caller has given up. */
  readonly waitMs: number
}

export interface HostOptions extends HostServices {
  readonly context: Context
  readonly region: RegionClient
  readonly header: ResultRow | undefined
  readonly storedCounts: Bytes | undefined
  readonly indexState: IndexState
  readonly gc: GcWatermarks
  onWork(actor: KeyText, us: number): void
  /** Is called when the host no longer knows what is committed, and must be replaced. */
  onStale(): void
}

export class Host {
  readonly leases: Leases
  readonly #options: HostOptions
  readonly #executor: Executor
  readonly #index: WakeIndex
  readonly #sender: MessageSender
  readonly #chores: Chores
  readonly #backlog: Backlog
  readonly #census: Census
  readonly #subscriptions: HostSubscriptions
  readonly #builder: IndexBuilder
  readonly #collector: Collector
  readonly #calls: CallParts
  readonly #workers: WorkerReports
  readonly #deliveries = new Map<string, SharedItem<number>>()
  readonly #reports = new Map<string, SharedItem<boolean>>()

  /**
   * Creates the components in the order of their dependencies. The executor comes last, so none may
   * submit work from its constructor.
   */
  constructor(options: HostOptions) {
    const { context, region, header, code } = options
    const submit = (item: WorkItem, stored?: Bytes) => this.#executor.submit(item, stored)
    this.#options = options
    const offers = new Offers(context, region.descriptor)
    this.#backlog = new Backlog({ ...options, offers, environment: () => environment, submit })
    const environment: HostEnvironment = new HostEnvironment(context, options, this.#backlog)
    const parts = { ...options, environment, submit }
    this.#calls = new CallParts(context, environment, code)
    this.#subscriptions = new HostSubscriptions(parts)
    this.leases = new Leases({ ...parts, subscriptions: this.#subscriptions })
    this.#workers = new WorkerReports({ ...parts, subscriptions: this.#subscriptions, offers })
    this.#builder = new IndexBuilder(parts)
    this.#collector = new Collector({
      ...parts,
      hasSubscribers: (row) => this.#subscriptions.attends(row),
    })
    // A region without counts, as after an upgrade, is treated as not indexed, so that the rebuild
    // counts its records.
    const isCounted = decodeCounts(options.storedCounts).version > 0
    this.#index = new WakeIndex({
      ...parts,
      backlog: this.#backlog,
      indexedVersion: header && isCounted ? numberRecord.decode(header.value) : 0,
      onIndexed: () => this.#onIndexed(),
    })
    this.#census = new Census({
      ...parts,
      backlog: this.#backlog,
      firstWakeRow: () => this.#index.first,
      counts: () => this.#executor.counts,
    })
    this.#sender = new MessageSender({
      ...parts,
      region: region.descriptor.id,
      loaded: (row) => {
        const actor = this.#executor.actors.get(row)
        return actor?.isLoaded ? actor : undefined
      },
    })
    this.#chores = new Chores(options.limits, submit)
    this.#executor = new Executor({
      ...parts,
      firstWrites: this.#builder.firstWrites,
      entryRows: () => this.#builder.entryRows,
      headerVersion: header?.version ?? NO_TS,
      headerValue: () => this.#index.indexedVersion,
      onLoaded: (actor) => this.#index.onLoaded(actor),
      onCommitted: (batch) => this.#onCommitted(batch),
    })
    this.#index.start()
  }

  call(
    calls: readonly RoutedCall[],
    caller: RequestCaller<CallOutcome>,
    startWithinMs?: number,
  ): void {
    const response = new ResponseSize()
    const parts = calls.map((call) => this.#calls.partOf(call, response))
    this.#serve({ caller, parts, whenFull: MAILBOX_FULL, withdraws: true }, startWithinMs)
  }

  deliver(deliveries: readonly Delivery[], caller: RequestCaller<number>): void {
    const parts = deliveries.map((delivery): RequestPart<number> => {
      const row = actorRow(delivery.to)
      const cursor = cursorRow(row, delivery.from)
      const bytes = delivery.messages.reduce((sum, { input }) => sum + ITEM_BYTES + input.length, 0)
      const run = (actor: Transactor) => applyDelivery(actor, delivery)
      const id = `${cursor} ${delivery.messages.at(-1)?.sequence}`
      return { id, actor: row, bytes: bytes + cursor.length, run }
    })
    // A delivery that is left out of the reply stays in the mailbox. Its sender learns the result
    // when it retries.
    this.#serve({ caller, parts, shared: this.#deliveries })
  }

  report(reports: readonly AttemptReport[], caller: RequestCaller<boolean>): void {
    const parts = reports.map(
      (report): RequestPart<boolean> => ({
        id: reportId(report),
        actor: actorRow(report.actor),
        bytes: ITEM_BYTES + report.text.length + (report.saved?.json.length ?? 0),
        immediate: report.chunks && (() => this.#subscriptions.publish(report)),
        run: (actor) => actor.transact((tx) => applyReport(tx, report)),
      }),
    )
    // A report without `afterMs` is an effect's outcome, whose reply is not urgent. On a busy
    // thread, an early reply would leave out most outcomes, and the sender would repeat them. Each
    // copy that came after its original would then cost a load, only to find that its task is gone.
    const waitsForAll = reports.every(({ afterMs }) => afterMs === undefined)
    this.#serve(
      { caller, parts, shared: this.#reports, waitsForAll },
      waitsForAll ? MAX_OUTCOME_WAIT_MS : Infinity,
    )
  }

  /**
   * Leases attempts from a partition of the backlog to a worker. The partition must belong to
   * `queue`, the task queue for which the worker was authorized.
   */
  give(
    { partition: name, queue, worker, max }: MessageOf<HostProtocol, 'take-attempts'>,
    caller: Caller<string, RegionWriteError>,
  ): void {
    const partition = this.#backlog.partitions.get(name)
    if (partition?.workerQueue !== queue) caller.rejectNow(NOT_READY)
    else partition.give(worker, max, (assignments) => caller.replyNow(assignments))
  }

  reportWork(report: RoutedReport, caller: RequestCaller<ReportOutcome>): void {
    const run: RequestPart<ReportOutcome>['run'] = (actor) =>
      actor.transact((tx) => this.#workers.apply(tx, report))
    const part = { actor: actorRow(report.id.actor), bytes: ITEM_BYTES + report.body.length, run }
    this.#serve({ caller, parts: [part], withdraws: true })
  }

  /** See `Executor.drain`. */
  drain(): boolean {
    return this.#executor.drain()
  }

  /** Fails the pending requests. The context must be closed too. */
  close(): void {
    this.#subscriptions.close()
    this.leases.close()
    this.#backlog.close()
    this.#census.close()
    this.#collector.close()
    this.#executor.close()
  }

  inspect(): object {
    const { actors, queuedItems } = this.#executor
    const shown: Record<string, object> = {}
    for (const actor of [...actors.values()].slice(0, MAX_INSPECTED_ACTORS)) {
      const snapshot = actor.isLoaded ? snapshotOf(actor.record) : undefined
      if (snapshot === undefined) continue
      const { kind, key } = actorOfRow(actor.row)
      shown[`${kind}/${key}`] = { ...snapshot, state: JSON.parse(snapshot.state) }
    }
    return {
      actors: shown,
      queuedItems,
      deliveries: this.#sender.deliveries,
      attachments: this.#subscriptions.size,
    }
  }

  #onIndexed(): void {
    this.leases.onIndexed()
    this.#builder.step()
  }

  #serve<Result>(request: RequestOptions<Result>, startWithinMs = Infinity): void {
    const { context, region, usage, waitMs } = this.#options
    const { parts, caller } = request
    if (parts.length === 0 || !parts.every(({ actor }) => region.contains(actor)))
      caller.reject(NOT_READY)
    else
      new HostRequest(context, this.#executor, usage, request).start(
        Math.min(waitMs, startWithinMs),
      )
  }

  #onCommitted(batch: Batch): void {
    const { changed, firstWakeRow } = batch
    this.#backlog.onCommitted(batch)
    this.#builder.onCommitted(batch)
    this.#subscriptions.onCommitted(batch)
    this.#index.onAdded(firstWakeRow)
    this.#census.schedule()
    for (const actor of changed.keys()) {
      this.#sender.offer(actor.row, actor.record.outbox)
      this.#chores.offer(actor)
    }
  }
}
