/** A running host: turns requests into jobs, and connects the executor, the index and the sender. */

import type { KeyText } from '../../base/bytes.ts'
import { applyCall, applyMessages } from '../../core/durable/apply.ts'
import type { Batch } from '../../core/durable/batch.ts'
import type { RowCache } from '../../core/durable/cache.ts'
import { actorOfRow, actorRow, cursorRow, overflowRow } from '../../core/durable/keys.ts'
import type { DurableLimits } from '../../core/durable/limits.ts'
import { numberRecord, overflowRecord, snapshotOf } from '../../core/durable/record.ts'
import { NO_TS } from '../../core/flaredb/region/timestamps.ts'
import type { RegionWriteError, ResultRow } from '../../core/flaredb/region/types.ts'
import type { Caller, Context, Handlers, Timer } from '../../runtime/index.ts'
import { HostEnvironment } from './environment.ts'
import { Executor } from './executor.ts'
import type { UserCode } from './invoke.ts'
import { MessageSender } from './message-sender.ts'
import { OverflowReader } from './overflow-reader.ts'
import type { DurableRequests } from './protocol.ts'
import { BUSY, NOT_READY, type RegionClient, UNDETERMINED } from './region-client.ts'
import { WakeIndex } from './wake-index.ts'

/** The memory of a queued call or message, besides its input. */
const ITEM_BYTES = 512
const EVICTIONS_PER_INPUT = 4096
const SWEEPS_PER_IDLE_TIME = 4
const MAX_INSPECTED_ACTORS = 100

export interface HostOptions {
  readonly context: Context
  readonly region: RegionClient
  readonly header: ResultRow | undefined
  readonly code: UserCode
  readonly limits: DurableLimits
  readonly usage: ShardUsage
  /** The host no longer knows what is committed, and must be replaced. */
  onStale(): void
}

/** One call or delivery of a request. */
interface Item<Result> {
  readonly actor: KeyText
  readonly cursor?: KeyText
  readonly bytes: number
  run(batch: Batch): Result
}

export class Host {
  readonly #options: HostOptions
  readonly #environment: HostEnvironment
  readonly #executor: Executor
  readonly #index: WakeIndex
  readonly #sender: MessageSender
  readonly #overflow: OverflowReader
  readonly #sweepTimer: Timer

  readonly handlers: Handlers<DurableRequests> = {
    'call-actors': ({ calls }, caller) =>
      this.#serve(
        caller,
        calls.map((call) => {
          const actor = actorRow(call.actor)
          const run = (batch: Batch) => {
            const { record, outcome } = applyCall(batch.record(actor), call, this.#environment)
            batch.setRecord(actor, record)
            return outcome
          }
          return { actor, bytes: ITEM_BYTES + actor.length + call.input.length, run }
        }),
      ),
    'deliver-messages': ({ deliveries }, caller) =>
      this.#serve(
        caller,
        deliveries.map((delivery) => {
          const actor = actorRow(delivery.to)
          const cursor = cursorRow(actor, delivery.from)
          const run = (batch: Batch) => {
            const record = batch.record(actor)
            const after = applyMessages(record, batch.cursor(cursor), delivery, this.#environment)
            batch.setRecord(actor, after.record)
            batch.setCursor(cursor, after.cursor)
            if (after.overflow !== undefined) {
              const row = overflowRow(actor, record.overflowTo)
              batch.write(row, overflowRecord.encode(after.overflow))
            }
            return after.cursor
          }
          const bytes = delivery.messages.reduce(
            (sum, { input }) => sum + ITEM_BYTES + input.length,
            0,
          )
          return { actor, cursor, bytes: bytes + cursor.length, run }
        }),
      ),
  }

  constructor(options: HostOptions) {
    const { context, region, header, code, limits, usage, onStale } = options
    const environment = new HostEnvironment(context, code, limits)
    const executor = new Executor({
      context,
      region,
      environment,
      headerVersion: header?.version ?? NO_TS,
      headerValue: () => this.#index.indexedVersion,
      onBatchEnd: (batch) => this.#onBatchEnd(batch),
      onStale,
    })
    const submit = executor.submit.bind(executor)
    const indexedVersion = header === undefined ? 0 : numberRecord.decode(header.value)
    this.#options = options
    this.#environment = environment
    this.#executor = executor
    this.#index = new WakeIndex({ context, region, environment, indexedVersion, submit })
    this.#sender = new MessageSender(context, limits, submit)
    this.#overflow = new OverflowReader(region, environment, submit)
    this.#sweepTimer = context.createTimer(() => this.#evict())
    usage.add(context, executor.cache)
    this.#index.start()
  }

  /** Fails the pending requests. The context must be closed too. */
  close(): void {
    this.#executor.close()
  }

  inspect(): object {
    const { cache, queuedJobs } = this.#executor
    const actors: Record<string, object> = {}
    let count = 0
    for (const [row, record] of cache.records()) {
      const snapshot = snapshotOf(record)
      if (snapshot === undefined) continue
      const { kind, key } = actorOfRow(row)
      actors[`${kind}/${key}`] = { ...snapshot, state: JSON.parse(snapshot.state) }
      if (++count === MAX_INSPECTED_ACTORS) break
    }
    return { actors, cacheBytes: cache.bytes, queuedJobs, deliveries: this.#sender.deliveries }
  }

  /** The items may be spread over several commits, so the reply waits for the last. */
  #serve<Result>(
    caller: Caller<readonly Result[], RegionWriteError>,
    items: readonly Item<Result>[],
  ): void {
    const { context, region } = this.#options
    if (this.#executor.isFull) {
      context.mark('durable.queue-full')
      caller.reject(BUSY)
      return
    }
    if (items.length === 0 || !items.every(({ actor }) => region.contains(actor))) {
      caller.reject(NOT_READY)
      return
    }
    const results: Result[] = []
    let pending = items.length
    let mayHaveEffect = false
    let failure: RegionWriteError | undefined
    const done = (error: RegionWriteError | undefined): void => {
      mayHaveEffect ||= error === undefined || error.reason === 'undetermined'
      failure ??= error
      if (--pending > 0) return
      if (failure === undefined) caller.reply(results)
      else caller.reject(mayHaveEffect ? UNDETERMINED : failure)
    }
    for (const item of items) {
      this.#executor.submit({ ...item, run: (batch) => void results.push(item.run(batch)), done })
    }
  }

  #onBatchEnd({ changed, firstWakeRow }: Batch): void {
    this.#index.onAdded(firstWakeRow)
    for (const [row, value] of changed) {
      if (typeof value === 'number') continue
      this.#sender.offer(row, value.outbox)
      this.#overflow.offer(row, value)
    }
    this.#evict()
  }

  #evict(): void {
    const { context, limits, usage } = this.#options
    const { cache } = this.#executor
    const maxBytes = limits.cacheBytes / usage.hosts
    const rows = cache.evict(maxBytes, context.nowMs - limits.idleMs, EVICTIONS_PER_INPUT)
    if (rows > 0) context.mark('durable.evicted')
    usage.report(context)
    if (rows === EVICTIONS_PER_INPUT) this.#sweepTimer.start(0)
    else if (cache.bytes > 0 && !this.#sweepTimer.pending) {
      this.#sweepTimer.start(limits.idleMs / SWEEPS_PER_IDLE_TIME)
    }
  }
}

/** The caches of a shard's hosts, which share one memory limit and one set of gauges. */
export class ShardUsage {
  readonly #shard: number
  readonly #kinds: readonly string[]
  /** By region, so that a host that restarts replaces its entry. */
  readonly #caches = new Map<string, RowCache>()

  constructor(shard: number, kinds: readonly string[]) {
    this.#shard = shard
    this.#kinds = kinds
  }

  get hosts(): number {
    return Math.max(1, this.#caches.size)
  }

  add(context: Context, cache: RowCache): void {
    this.#caches.set(context.self.key, cache)
  }

  remove(context: Context): void {
    if (this.#caches.delete(context.self.key)) this.report(context)
  }

  report({ meter }: Context): void {
    for (const kind of this.#kinds) {
      let count = 0
      for (const { active } of this.#caches.values()) count += active.get(kind) ?? 0
      meter.gauge(`plasma_actor_active{kind="${kind}",shard="${this.#shard}"}`, count)
    }
  }
}
