/**
 * The loop of a host: load the rows that the queued jobs need, run the jobs, commit their changes in one
 * write, and report their outcome. Jobs that arrive meanwhile form the next batch.
 *
 * Every commit rewrites the region's header row, and expects the version that this executor last saw. If
 * that holds, nothing else has written to the region in between, so everything in memory was up to date. A
 * batch of queries proves the same by a linearizable read of the header. Loads therefore need no quorum.
 *
 * If a disk or the quota is full, the jobs of a rejected batch run again, each alone. One that shrinks its actor is
 * then committed like a deletion.
 */

import type { Bytes, KeyText } from '../../../base/bytes.ts'
import { Heap } from '../../../base/heap.ts'
import { Batch, type RowWrites } from '../../../core/durable/batch.ts'
import type { Counts } from '../../../core/durable/counts.ts'
import { countsAfter, decodeCounts } from '../../../core/durable/counts.ts'
import type { EntryRows } from '../../../core/durable/indexes.ts'
import { countsRow, gcWatermarkRow, headerRow } from '../../../core/durable/keys.ts'
import {
  type ActorRecord,
  actorRecord,
  NEW_RECORD,
  numberRecord,
} from '../../../core/durable/record.ts'
import { Transactor } from '../../../core/durable/transactor.ts'
import { NO_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { RegionWriteError, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import { ActiveActor, type QueuedItem, type WorkItem } from './active-actor.ts'
import type { ActorCache, ActorTable } from './cache.ts'
import type { HostEnvironment } from './environment.ts'
import { lacksSmallCollections, loadRows } from './loader.ts'
import { NOT_READY, type RegionClient, UNDETERMINED } from './region-client.ts'
import type { Runnable, Scheduler } from './scheduler.ts'

/** The jobs of the region take turns like those of an actor with this row. */
const REGION_ROW = ''
/** Several times what one handler may touch. */
const MAX_KEPT_BYTES = 32 * 1024 * 1024
/** While the cache is full, no record is loaded if this many actors are waiting to run. */
const MAX_READY_WHEN_FULL = 16

export interface ExecutorOptions {
  readonly context: Context
  readonly region: Pick<RegionClient, 'from' | 'load' | 'confirm' | 'write'>
  readonly environment: HostEnvironment
  readonly scheduler: Pick<
    Scheduler,
    'itemBytes' | 'addItem' | 'removeItem' | 'wake' | 'remove' | 'fits' | 'charge' | 'yieldTurn'
  >
  readonly cache: ActorCache
  /** The version of the header row, or 0 if there is none. */
  readonly headerVersion: Timestamp
  /** The header's value, unless a job writes another. */
  headerValue(): number
  /** The row of the region's counts, as it was read with the header. */
  readonly storedCounts?: Bytes | undefined
  /** No commit may precede these. The executor removes them once they are stored. */
  readonly firstWrites: RowWrites
  entryRows(): EntryRows
  /** An actor's job has taken this long. */
  onWork(actor: KeyText, us: number): void
  /** Its record has been read. */
  onLoaded(actor: ActiveActor): void
  /** Called after the jobs of a committed batch are done. */
  onCommitted(batch: Batch): void
  /** What is in memory may be stale, so the executor must be closed. */
  onStale(): void
}

/** The actor of a job that has a batch to itself, and its record before that job. */
interface Alone {
  readonly actor: ActiveActor
  readonly before: ActorRecord
}

export class Executor implements Runnable {
  readonly actors: ActorTable = new Map()
  readonly #options: ExecutorOptions
  /** The loaded actors with queued jobs. */
  readonly #ready = new Heap<ActiveActor>((a, b) => a.virtualUs < b.virtualUs)
  /** The other actors with queued jobs. */
  readonly #unloaded = new Set<ActiveActor>()
  /** The jobs that have missed rows and not finished, oldest first. Those with `misses` are in no queue. */
  readonly #repeating = new Set<QueuedItem>()
  /** All jobs that are not done. */
  readonly #items = new Set<QueuedItem>()
  #headerVersion: Timestamp
  /** As committed. */
  #counts: Bytes | undefined
  /** What this host has written to the row of the floor. */
  #copiedWatermarkMs = 0
  /** `loaded`: the jobs get a turn before the next load. */
  #phase: 'idle' | 'loading' | 'loaded' | 'committing' = 'idle'
  #isDraining = false
  /** The batch whose outcome is not known yet. */
  #committing: Batch | undefined

  constructor(options: ExecutorOptions) {
    this.#options = options
    this.#headerVersion = options.headerVersion
    this.#counts = options.storedCounts
  }

  /** The region's share of the cluster's counts, as committed. */
  get counts(): Counts {
    return new Map(decodeCounts(this.#counts).counts)
  }

  get queuedItems(): number {
    return this.#items.size
  }

  get next(): ActiveActor | undefined {
    const mayRun = this.#phase === 'idle' || this.#phase === 'loaded'
    return mayRun && !this.#isDraining ? this.#ready.first : undefined
  }

  /** Begins no further batch. Returns whether one is still being committed. */
  drain(): boolean {
    this.#isDraining = true
    return this.#phase === 'committing'
  }

  /** Busy actors may fill only half of the thread's queue, so the others still get in. */
  hasSpaceFor(row: KeyText): boolean {
    const { scheduler, environment } = this.#options
    const { threadMailboxBytes: queueBytes, actorMailboxBytes } = environment.limits
    const own = this.actors.get(row)?.itemBytes ?? 0
    return (
      own < actorMailboxBytes && scheduler.itemBytes < (own === 0 ? queueBytes : queueBytes / 2)
    )
  }

  /** `stored` saves a load. It is the actor's record, which no commit has changed since it was read. */
  submit(item: WorkItem, stored?: Bytes): QueuedItem {
    const { scheduler, cache } = this.#options
    const row = item.actor ?? REGION_ROW
    let actor = this.actors.get(row)
    if (actor === undefined) {
      actor = new ActiveActor(row)
      if (row === REGION_ROW) actor.record = NEW_RECORD
      else if (stored !== undefined) actor.load(actorRecord.decode(stored))
      this.actors.set(row, actor)
      cache.touch(actor, this.actors)
    }
    const queued: QueuedItem = {
      item,
      actor,
      status: 'waiting',
      misses: undefined,
      loadedBytes: 0,
      rerun: undefined,
      hasLostRows: false,
      runsAlone: false,
    }
    this.#items.add(queued)
    scheduler.addItem(actor, item.bytes, item.isBackground)
    actor.mailbox.push(queued)
    this.#schedule(actor)
    if (this.#phase === 'idle') scheduler.wake(this)
    return queued
  }

  /** Returns false if the job has run. Otherwise it never will, and `done` is not called. */
  withdraw(queued: QueuedItem): boolean {
    if (queued.status !== 'waiting') return false
    this.#release(queued)
    if (this.#phase === 'idle') this.#options.scheduler.wake(this)
    return true
  }

  /** Fails all jobs. The context must be closed too. */
  close(): void {
    const { scheduler, cache } = this.#options
    this.#committing?.end(false)
    for (const queued of this.#items) {
      this.#end(queued, queued.status === 'finished' ? UNDETERMINED : NOT_READY)
    }
    for (const actor of this.actors.values()) cache.remove(actor)
    scheduler.remove(this)
  }

  load(): void {
    if (this.#phase !== 'idle') return
    const { context, region, environment, scheduler, cache } = this.#options
    // Actors with jobs cannot be evicted, so they must not be loaded faster than they run.
    const mustWait = cache.isFull && this.#ready.items.length >= MAX_READY_WHEN_FULL
    const actors = mustWait ? [] : [...this.#unloaded]
    const items = [...this.#repeating].filter(
      ({ misses, hasLostRows }, age) =>
        misses !== undefined && (age === 0 || !(hasLostRows || mustWait)),
    )
    if (items.length + actors.length === 0) return
    this.#phase = 'loading'
    loadRows(region, environment, { actors, items }, (load, error) => {
      if (error !== undefined) context.mark('durable.load-failed')
      const waiting = error === undefined ? [] : load.actors.flatMap(({ mailbox }) => [...mailbox])
      for (const queued of [...waiting, ...load.items].reverse()) {
        if (queued.status === 'finished') continue
        if (error !== undefined) this.#end(queued, error)
        else if (queued.misses === undefined) queued.actor.mailbox.unshift(queued)
      }
      for (const actor of [...load.actors, ...load.items.map(({ actor }) => actor)]) {
        this.#unloaded.delete(actor)
        if (this.actors.get(actor.row) !== actor) continue
        this.#schedule(actor)
        cache.touch(actor, this.actors)
      }
      for (const actor of load.actors) if (actor.isLoaded) this.#options.onLoaded(actor)
      this.#phase = this.#ready.first === undefined ? 'idle' : 'loaded'
      scheduler.wake(this)
    })
  }

  runBatch(): void {
    const { scheduler, region, environment, entryRows } = this.#options
    const batch = new Batch(region.from, entryRows(), environment.gc)
    const finished: QueuedItem[] = []
    const postponed: QueuedItem[] = []
    const used = new Set<ActiveActor>()
    let alone: Alone | undefined
    for (let actor = this.#ready.first; actor !== undefined; actor = this.#ready.first) {
      if (!scheduler.fits(actor.costUs) || !batch.hasSpaceFor(actor)) break
      if (alone !== undefined || (used.size > 0 && actor.mailbox.peek()?.runsAlone)) break
      this.#ready.pop()
      actor.isScheduled = false
      // Its jobs may have been withdrawn since it was scheduled.
      const queued = actor.mailbox.shift()
      if (queued?.status === 'waiting') {
        // A query sees only what is committed, so that it does not depend on this commit.
        if (queued.item.isQuery && batch.changed.has(actor)) postponed.push(queued)
        else {
          if (queued.runsAlone) alone = { actor, before: actor.record }
          used.add(actor)
          if (this.#run(queued, batch)) finished.push(queued)
        }
      }
      this.#schedule(actor)
    }
    this.#requeue(postponed)
    this.#commit(batch, finished, used, alone)
  }

  /** Returns false if the job must run again. */
  #run(queued: QueuedItem, batch: Batch): boolean {
    const { environment, scheduler, onWork } = this.#options
    const { actor, item } = queued
    if (item.loadsAhead && lacksSmallCollections(actor))
      queued.misses = { rows: new Set(), scans: [] }
    else {
      const us = scheduler.charge(actor, () => {
        queued.misses = Transactor.run(environment, queued, batch, item.run)
      })
      onWork(actor.row, us)
    }
    queued.loadedBytes = 0
    if (queued.misses !== undefined) this.#repeating.add(queued)
    else if (!item.isHeld?.(() => this.#resume(queued))) queued.status = 'finished'
    return queued.status === 'finished'
  }

  #resume(queued: QueuedItem): void {
    if (queued.status === 'finished') return
    this.#requeue([queued])
    if (this.#phase === 'idle') this.#options.scheduler.wake(this)
  }

  #requeue(items: readonly QueuedItem[]): void {
    for (const queued of items.toReversed()) {
      queued.status = 'waiting'
      queued.actor.mailbox.unshift(queued)
      this.#schedule(queued.actor)
    }
  }

  #schedule(actor: ActiveActor): void {
    while (actor.mailbox.peek()?.status === 'finished') actor.mailbox.shift()
    if (actor.isScheduled || actor.mailbox.size === 0) return
    if (!actor.isLoaded) {
      this.#unloaded.add(actor)
      return
    }
    actor.isScheduled = true
    this.#ready.push(actor)
  }

  #commit(batch: Batch, items: readonly QueuedItem[], used: Set<ActiveActor>, alone?: Alone): void {
    const { context, region, environment, headerValue, onStale, onCommitted } = this.#options
    const writes = batch.finish(context.wallMs, environment.limits)
    const { gc = environment.gc, ttlsMs } = batch
    const watermarks = gc === environment.gc ? undefined : gc.watermarks
    const queries = items.filter(({ item }) => item.isQuery)
    const changes = items.filter(({ item }) => !item.isQuery)
    const freesSpace = !batch.needsSpace || alone?.actor.hasShrunk(alone.before, writes) === true
    const end = (error: RegionWriteError | undefined): void => {
      this.#committing = undefined
      environment.endBatch(batch, error === undefined)
      for (const actor of used) actor.usedRows?.endBatch(error === undefined)
      if (error !== undefined) this.#unload(used)
      const isShort = error?.reason === 'no-space' || error?.reason === 'quota'
      if (isShort && alone === undefined) {
        for (const queued of changes) queued.runsAlone = true
        this.#requeue(changes)
      } else for (const queued of changes) this.#end(queued, error)
      if (error === undefined) onCommitted(batch)
    }
    this.#phase = 'committing'
    this.#committing = batch
    // Duplicates and rejections repeat what is committed, or promise nothing.
    if (writes.size === 0 && watermarks === undefined) {
      end(undefined)
      this.#confirm(queries, used)
      return
    }
    const row = headerRow(region.from)
    if (!writes.has(row)) writes.set(row, numberRecord.encode(headerValue()))
    const { messagesMs } = gc.counters
    if (messagesMs > this.#copiedWatermarkMs)
      writes.set(gcWatermarkRow(region.from), numberRecord.encode(messagesMs))
    const counts = countsAfter(this.#counts, batch)
    if (counts !== this.#counts) writes.set(countsRow(region.from), counts)
    const { firstWrites } = this.#options
    for (const [row, value] of firstWrites) if (!writes.has(row)) writes.set(row, value)
    const fence = { row, version: this.#headerVersion }
    const onWritten: Parameters<RegionClient['write']>[1] = (result) => {
      if (!result.ok && result.problem.reason === 'undetermined') {
        context.mark('durable.commit-undetermined')
        onStale()
      } else if (!result.ok) {
        context.mark('durable.commit-rejected')
        end(result.problem)
        this.#confirm(queries, used)
      } else if (result.value === undefined) {
        context.mark('durable.commit-fenced')
        end(NOT_READY)
        onStale()
      } else {
        this.#headerVersion = result.value
        this.#counts = counts
        environment.gc = gc
        this.#copiedWatermarkMs = messagesMs
        firstWrites.clear()
        end(undefined)
        this.#finish(queries, used, undefined)
      }
    }
    const { retentionMs } = environment.limits
    region.write({ writes, fence, freesSpace, ttlsMs, retentionMs, watermarks }, onWritten)
  }

  #confirm(queries: readonly QueuedItem[], used: Set<ActiveActor>): void {
    const { context, region, onStale } = this.#options
    if (queries.length === 0) {
      this.#finish(queries, used, undefined)
      return
    }
    region.confirm(headerRow(region.from), (result) => {
      if (!result.ok) this.#finish(queries, used, result.problem)
      else if ((result.value ?? NO_TS) === this.#headerVersion)
        this.#finish(queries, used, undefined)
      else {
        context.mark('durable.query-fenced')
        onStale()
      }
    })
  }

  #finish(
    queries: readonly QueuedItem[],
    used: Set<ActiveActor>,
    error: RegionWriteError | undefined,
  ): void {
    const { scheduler, cache, environment } = this.#options
    environment.handlers.reports.endQueries(error === undefined)
    for (const queued of queries) this.#end(queued, error)
    const present = [...used].filter((actor) => this.actors.get(actor.row) === actor)
    for (const actor of present) cache.touch(actor, this.actors)
    cache.evict()
    // The oldest job keeps its rows, so that it finishes even if there is no space for those of all.
    const [oldest] = this.#repeating
    const emptied = new Set<ActiveActor>()
    for (const actor of present) {
      const bytes = actor.usedRows?.bytes ?? 0
      const isOver = bytes > environment.limits.rowCacheBytes || cache.isFull
      if (!isOver || bytes === 0 || this.actors.get(actor.row) !== actor) continue
      if (actor === oldest?.actor && bytes <= MAX_KEPT_BYTES) continue
      actor.dropRows()
      emptied.add(actor)
      cache.touch(actor, this.actors)
    }
    for (const queued of this.#repeating) {
      if (queued.actor === oldest?.actor || !emptied.has(queued.actor)) continue
      queued.hasLostRows = true
      if (queued.rerun) queued.rerun.runs = 0
    }
    this.#phase = 'idle'
    if (this.#items.size === 0) return
    scheduler.yieldTurn()
    scheduler.wake(this)
  }

  /** The actors have changes that were not committed. */
  #unload(actors: Set<ActiveActor>): void {
    for (const actor of actors) if (actor.row !== REGION_ROW) actor.unload()
    const scheduled = this.#ready.items
    this.#ready.reset()
    for (const actor of scheduled) {
      actor.isScheduled = false
      this.#schedule(actor)
    }
  }

  #end(queued: QueuedItem, error: RegionWriteError | undefined): void {
    this.#release(queued)
    queued.item.done(error)
  }

  #release(queued: QueuedItem): void {
    const { actor, item } = queued
    queued.status = 'finished'
    this.#items.delete(queued)
    this.#repeating.delete(queued)
    this.#options.scheduler.removeItem(actor, item.bytes)
  }
}
