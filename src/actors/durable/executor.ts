/**
 * The loop of a host: load the rows that the queued jobs need, run the jobs, commit their changes in one
 * write, and report their outcome. Jobs that arrive meanwhile form the next batch.
 *
 * Every commit rewrites the region's header row, and expects the version that this executor last saw.
 * If that holds, nothing else has written to the region in between, so the cache was up to date.
 */

import type { KeyText } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import { Batch } from '../../core/durable/batch.ts'
import { RowCache } from '../../core/durable/cache.ts'
import { headerRow } from '../../core/durable/keys.ts'
import type { DurableLimits } from '../../core/durable/limits.ts'
import { actorRecord, NEW_RECORD, numberRecord } from '../../core/durable/record.ts'
import type { RegionWriteError, Timestamp } from '../../core/flaredb/region/types.ts'
import type { Context, Task } from '../../runtime/index.ts'
import type { HostEnvironment } from './environment.ts'
import { NOT_READY, type RegionClient, UNDETERMINED } from './region-client.ts'

export interface Job {
  /** The rows that `run` needs: an actor's record, and possibly one of its cursors. */
  readonly actor?: KeyText
  readonly cursor?: KeyText
  /** Its share of the queue's limit. */
  readonly bytes: number
  run(batch: Batch): void
  /** Called once. After any error but `undetermined`, the job has had no effect. */
  done(error: RegionWriteError | undefined): void
}

export interface ExecutorOptions {
  readonly context: Context
  readonly region: RegionClient
  readonly environment: HostEnvironment
  /** The version of the header row, or 0 if there is none. */
  readonly headerVersion: Timestamp
  /** The header's value, unless a job writes another. */
  headerValue(): number
  /** Called after the jobs of a batch are done, with what was committed: nothing, after an error. */
  onBatchEnd(batch: Batch): void
  /** The cache may be stale, so the executor must be closed. */
  onStale(): void
}

export class Executor {
  readonly cache = new RowCache()
  readonly #options: ExecutorOptions
  readonly #limits: DurableLimits
  readonly #queue = new Fifo<Job>()
  readonly #task: Task
  #queuedBytes = 0
  #headerVersion: Timestamp
  #phase: 'idle' | 'loading' | 'running' | 'committing' = 'idle'
  #batch: Batch
  /** The jobs that have run in `#batch`. */
  #jobs: Job[] = []

  constructor(options: ExecutorOptions) {
    this.#options = options
    this.#limits = options.environment.limits
    this.#headerVersion = options.headerVersion
    this.#batch = new Batch(this.cache, options.region.from)
    this.#task = options.context.createTask('normal', () => {
      if (this.#phase === 'idle') this.#load()
      else if (this.#phase === 'running') this.#run()
    })
  }

  get queuedJobs(): number {
    return this.#queue.size
  }

  get isFull(): boolean {
    return this.#queuedBytes >= this.#limits.queueBytes
  }

  submit(job: Job): void {
    this.#queue.push(job)
    this.#queuedBytes += job.bytes
    if (this.#phase === 'idle') this.#task.schedule()
  }

  /** Fails all jobs. The context must be closed too. */
  close(): void {
    const error = this.#phase === 'committing' ? UNDETERMINED : NOT_READY
    for (const job of this.#jobs.splice(0)) job.done(error)
    while (this.#queue.size > 0) this.#take().done(NOT_READY)
  }

  #take(): Job {
    const job = this.#queue.shift() as Job
    this.#queuedBytes -= job.bytes
    return job
  }

  #load(): void {
    const { context, region } = this.#options
    const missing = new Set<KeyText>()
    let jobs = 0
    for (const { actor, cursor } of this.#queue) {
      // The small cursor goes first, so that both rows of the first job are in the page.
      if (cursor !== undefined && !this.#batch.has(cursor)) missing.add(cursor)
      if (actor !== undefined && !this.#batch.has(actor)) missing.add(actor)
      if (++jobs === this.#limits.batchJobs) break
    }
    if (missing.size === 0) {
      if (jobs > 0) this.#run()
      return
    }
    this.#phase = 'loading'
    region.get([...missing], (result) => {
      if (!result.ok) {
        context.mark('durable.load-failed')
        for (; jobs > 0; jobs--) this.#jobs.push(this.#take())
        this.#finish(result.error)
        return
      }
      for (const [row, found] of result.value) {
        const [codec, absent] = row.includes('\0') ? [numberRecord, 0] : [actorRecord, NEW_RECORD]
        this.cache.set(row, found === undefined ? absent : codec.decode(found.value), context.nowMs)
      }
      this.#run()
    })
  }

  /** Runs one slice of the batch. */
  #run(): void {
    const { environment } = this.#options
    this.#phase = 'running'
    environment.beginSlice()
    while (this.#canRun(this.#queue.peek())) {
      if (!environment.hasBudget) {
        this.#task.schedule()
        return
      }
      const job = this.#take()
      this.#jobs.push(job)
      job.run(this.#batch)
    }
    this.#commit()
  }

  #canRun(job: Job | undefined): boolean {
    if (job === undefined || this.#jobs.length === this.#limits.batchJobs) return false
    const { actor, cursor } = job
    const batch = this.#batch
    const isLoaded =
      (actor === undefined || batch.has(actor)) && (cursor === undefined || batch.has(cursor))
    return isLoaded && batch.hasSpaceFor(actor)
  }

  #commit(): void {
    const { context, region, headerValue, onStale } = this.#options
    const writes = this.#batch.finish(context.wallMs, this.#limits.retryMs)
    // Duplicates and rejections repeat what is committed, or promise nothing.
    if (writes.size === 0) {
      this.#finish(undefined)
      return
    }
    const row = headerRow(region.from)
    if (!writes.has(row)) writes.set(row, numberRecord.encode(headerValue()))
    this.#phase = 'committing'
    region.write(writes, { row, version: this.#headerVersion }, (result) => {
      if (!result.ok) {
        context.mark(
          `durable.commit-${result.error.reason === 'undetermined' ? 'undetermined' : 'rejected'}`,
        )
        if (result.error.reason === 'undetermined') onStale()
        else this.#finish(result.error)
      } else if (result.value === undefined) {
        context.mark('durable.commit-fenced')
        this.#finish(NOT_READY)
        onStale()
      } else {
        this.#headerVersion = result.value
        this.#finish(undefined)
      }
    })
  }

  #finish(error: RegionWriteError | undefined): void {
    const { context, region, environment, onBatchEnd } = this.#options
    const batch = this.#batch
    const jobs = this.#jobs
    this.#batch = new Batch(this.cache, region.from)
    this.#jobs = []
    this.#phase = 'idle'
    environment.endBatch(error === undefined)
    if (error === undefined) {
      for (const [row, value] of batch.changed) this.cache.set(row, value, context.nowMs)
    }
    for (const job of jobs) job.done(error)
    onBatchEnd(error === undefined ? batch : this.#batch)
    if (this.#queue.size > 0) this.#task.schedule()
  }
}
