/**
 * Supervises one worker shard. A crashed thread is replaced with exponential backoff, and its actors
 * recover from disk.
 *
 * A system thread that is unresponsive is only logged, and too many crashes stop the node. A user
 * thread is terminated if it is stuck or its heap is nearly full, and is always replaced.
 */

import type { Log } from '../../base/ports.ts'
import type { RestartPolicy } from '../actor.ts'
import { RestartWindow } from '../cell.ts'
import { type Activity, StallDetector } from './activity-slot.ts'
import { type ControlResponse, FATAL_EXIT, type ToMain, type ToWorker } from './protocol.ts'
import { SpareThread, type WorkerModule } from './spare-thread.ts'
import { type NewTask, WorkerHandle } from './worker-handle.ts'

/** A user thread has ended during an activity. */
export interface Abort {
  readonly shard: number
  readonly activity: Activity
  /** Why the thread ended. Undefined if the activity exceeded its time limit. */
  readonly crash: string | undefined
}

/** Limits the activities that user threads announce in their `ActivitySlot`. */
export interface ActivityWatch {
  readonly limitMs: number
  /** Runs before the thread is replaced. */
  onAbort(abort: Abort): void
}

/** How often an activity must at least be seen before it counts as having exceeded its limit. */
const CHECKS_PER_LIMIT = 10
const MAX_USER_CHECK_MS = 100
const USER_START_MS = 60_000
/** `--max-old-space-size` and `--max-semi-space-size` override these. */
export const USER_HEAP = { maxOldGenerationSizeMb: 2048, maxYoungGenerationSizeMb: 48 }

interface ShardSupervisorOptions {
  readonly shard: number
  readonly module: WorkerModule
  readonly restart: RestartPolicy
  readonly watchdogMs: number
  /** Present if this is a user thread. */
  readonly user: ActivityWatch | undefined
  readonly log: Log
  /** Called for each new thread. */
  createTask(): NewTask
  onMessage(message: ToMain): void
  /** The thread has crashed and will be replaced. */
  onCrash(): void
  fatal(reason: string): void
}

export class ShardSupervisor {
  readonly #options: ShardSupervisorOptions
  readonly #window: RestartWindow
  #worker: WorkerHandle | undefined
  /** The shard is stopping, or has reported a fatal error. */
  #isFinal = false
  /** The activity for which the current thread was terminated. */
  #overrun: Activity | undefined
  /** The current thread was asked to stop. */
  #ending: Promise<void> | undefined
  #wasReplaced = false
  #backoff: NodeJS.Timeout | undefined
  /** The number of threads that crashed or had to be terminated. */
  crashes = 0

  constructor(options: ShardSupervisorOptions) {
    const { restart, user } = options
    this.#options = options
    this.#window = new RestartWindow(
      user ? { ...restart, intensity: Number.POSITIVE_INFINITY } : restart,
    )
  }

  /** Resolves when the first thread is ready. */
  start(): Promise<void> {
    return this.#spawn().ready
  }

  /** Whether a thread is running or starting. */
  get running(): boolean {
    return this.#worker !== undefined
  }

  send(message: ToWorker, transfer: readonly ArrayBuffer[] = []): void {
    this.#worker?.send(message, transfer)
  }

  /** Passes the worker a channel to a shard that started after it. */
  connect(message: ToWorker & { type: 'channel' }): void {
    this.#worker?.send(message, [message.port])
  }

  async request(name: string, data: unknown): Promise<ControlResponse> {
    const worker = this.#worker
    if (worker === undefined) return { ok: false, reason: 'the shard is down' }
    return worker.request(name, data)
  }

  /** Drains the shard and ends its thread, by force after `timeoutMs`. */
  stop(timeoutMs: number): Promise<void> {
    this.#isFinal = true
    this.#ending ??= this.#end(timeoutMs)
    return this.#ending
  }

  /** Stops the thread, if there is one, and starts the shard on another. Rejects if that ends before it is ready. */
  async replace(timeoutMs: number, spare: SpareThread | undefined): Promise<void> {
    this.#wasReplaced = true
    this.#ending ??= this.#end(timeoutMs)
    await this.#ending
    if (this.#isFinal) return spare?.discard()
    const worker = this.#spawn(spare)
    await worker.ready
    if (!worker.isReady) throw new Error(`shard ${this.#options.shard} did not start; see the log`)
  }

  async #end(timeoutMs: number): Promise<void> {
    const { shard, log } = this.#options
    const worker = this.#worker
    clearTimeout(this.#backoff)
    if (worker === undefined) return
    void worker.request('stop', undefined)
    const timeout = setTimeout(() => {
      log.error({ shard }, 'shard did not stop in time')
      worker.terminate('it did not stop in time')
    }, timeoutMs)
    await worker.ended
    clearTimeout(timeout)
  }

  #spawn(spare?: SpareThread): WorkerHandle {
    const { module, user, createTask, onMessage } = this.#options
    const limited = user ? { ...module, resourceLimits: USER_HEAP } : module
    let startError: string | undefined
    if (spare?.isAlive === false) spare.discard()
    const thread = spare?.isAlive ? spare : new SpareThread(limited)
    const mayFail = user && (this.crashes > 0 || this.#wasReplaced)
    const worker = new WorkerHandle(thread, createTask(), (message) => {
      if (message.type !== 'fatal') onMessage(message)
      // The actor files may have changed since the node started.
      else if (mayFail && !worker.isReady) startError = message.reason
      else this.#fail(message.reason)
    })
    this.#worker = worker
    this.#overrun = undefined
    this.#ending = undefined
    const watchdog = user ? this.#watchUser(worker, user) : this.#watchSystem(worker)
    void worker.ended.then((crash) => {
      clearInterval(watchdog)
      this.#worker = undefined
      if (crash === undefined) return
      this.crashes++
      if (!this.#isFinal && !this.#ending) this.#handleCrash(worker, startError ?? crash)
    })
    return worker
  }

  #handleCrash({ slot }: WorkerHandle, reason: string): void {
    const { shard, log, user, onCrash } = this.#options
    if (!user && reason.endsWith(`code: ${FATAL_EXIT}`)) {
      this.#fail(`shard ${shard} exited with a fatal error but reported no reason`)
      return
    }
    const delay = this.#window.next(performance.now())
    if (delay === 'failed') {
      this.#fail(`shard ${shard} crashed too often; last error: ${reason}`)
      return
    }
    const activity = this.#overrun ?? slot.read()
    if (user && activity)
      user.onAbort({ shard, activity, crash: this.#overrun ? undefined : reason })
    else log.error({ shard, reason, delay }, 'shard crashed; restarting it')
    onCrash()
    this.#backoff = setTimeout(() => this.#spawn(), delay)
  }

  #fail(reason: string): void {
    this.#isFinal = true
    this.#options.fatal(reason)
  }

  #watchSystem(worker: WorkerHandle): NodeJS.Timeout {
    const { shard, log, watchdogMs } = this.#options
    const checkMs = watchdogMs / 5
    const stalls = new StallDetector(worker.slot)
    let wasHung = false
    return setInterval(() => {
      // Loading the module can be slow.
      if (!worker.isReady) return
      const silentMs = stalls.check() * checkMs
      const isHung = silentMs >= watchdogMs
      if (isHung && !wasHung) log.error({ shard, silentMs }, 'shard is unresponsive')
      if (!isHung && wasHung) log.info({ shard }, 'shard is responsive again')
      wasHung = isHung
    }, checkMs).unref()
  }

  #watchUser(worker: WorkerHandle, { limitMs }: ActivityWatch): NodeJS.Timeout {
    const checkMs = Math.min(MAX_USER_CHECK_MS, limitMs / CHECKS_PER_LIMIT)
    // Outside a handler, the cause may also be a slow disk or a long garbage collection.
    const outsideMs = limitMs + this.#options.watchdogMs
    const stalls = new StallDetector(worker.slot)
    let ageMs = 0
    return setInterval(() => {
      ageMs += checkMs
      const stalledMs = stalls.check() * checkMs
      if (stalledMs >= limitMs) this.#overrun ??= worker.slot.read()
      if (this.#overrun || (worker.isReady && stalledMs >= outsideMs)) {
        worker.terminate(`it was blocked for ${Math.round(stalledMs)} ms`)
      } else if (!worker.isReady && ageMs >= USER_START_MS) {
        worker.terminate(`it did not start within ${USER_START_MS} ms`)
      }
      void worker.thread.isHeapFull().then((isFull) => {
        if (isFull) worker.terminate('its heap was nearly full')
      })
    }, checkMs).unref()
  }
}
