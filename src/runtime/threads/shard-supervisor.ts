/**
 * Supervises one worker shard. A crashed thread is replaced with exponential backoff, and its
 * actors recover from disk. Too many crashes stop the node. An unresponsive thread is only logged,
 * unless it is in an activity that has exceeded its limit.
 */

import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  type Worker,
} from 'node:worker_threads'
import { Piscina } from 'piscina'
import type { Log } from '../../base/ports.ts'
import type { RestartPolicy } from '../actor.ts'
import { RestartWindow } from '../cell.ts'
import { ActivitySlot, OverrunDetector } from './activity-slot.ts'
import type { WorkerTask } from './deps.ts'
import { type ControlResponse, FATAL_EXIT, type ToMain, type ToWorker } from './protocol.ts'

type WorkerEnd =
  | { readonly type: 'stopped' }
  | { readonly type: 'crashed'; readonly reason: string }

type OnResponse = (response: ControlResponse) => void

/** The main thread's handle on one worker thread, from its start to its exit. */
class WorkerHandle {
  /** Resolves when the shard serves clients, or when the thread ends. */
  readonly ready: Promise<void>
  /** Resolves when the task has finished or the thread has exited. */
  readonly ended: Promise<WorkerEnd>
  readonly slot = new ActivitySlot()
  /** The activity for which the thread was terminated. */
  overrun: string | undefined
  readonly #thread: Worker | undefined
  readonly #main: MessagePort
  readonly #pending = new Map<number, OnResponse>()
  readonly #onMessage: (message: ToMain) => void
  #lastRequest = 0
  #isReady = false
  #resolveReady: () => void = () => {}

  constructor(
    pool: Piscina,
    task: Omit<WorkerTask, 'main' | 'activity'>,
    onMessage: (message: ToMain) => void,
  ) {
    const { port1, port2 } = new MessageChannel()
    // The pool has exactly one thread, and replaces it only after a failure.
    this.#thread = pool.threads[0]
    this.#main = port1
    this.#onMessage = onMessage
    this.ready = new Promise((resolve) => {
      this.#resolveReady = resolve
    })
    port1.on('message', (message: ToMain) => this.#dispatch(message))
    this.ended = this.#run(pool, { ...task, main: port2, activity: this.slot.memory })
  }

  get isReady(): boolean {
    return this.#isReady
  }

  send(message: ToWorker, transfer: readonly (MessagePort | ArrayBuffer)[] = []): void {
    this.#main.postMessage(message, transfer)
  }

  terminateFor(activity: string): void {
    this.overrun ??= activity
    void this.#thread?.terminate()
  }

  /** Never rejects. If the worker ends first, the result is an error response. */
  request(name: string, data: unknown): Promise<ControlResponse> {
    const id = ++this.#lastRequest
    return new Promise((resolve) => {
      this.#pending.set(id, resolve)
      this.send({ type: 'request', id, name, data })
    })
  }

  async #run(pool: Piscina, task: WorkerTask): Promise<WorkerEnd> {
    const transferList = [task.main, ...task.mesh.map((channel) => channel.port)]
    let end: WorkerEnd = { type: 'stopped' }
    try {
      await pool.run(task, { transferList })
    } catch (error) {
      // Another thread may run the shard only after this one has exited.
      await this.#thread?.terminate()
      end = { type: 'crashed', reason: (error as Error).message }
    }
    this.#drainPort()
    this.#main.close()
    for (const resolve of this.#pending.values()) resolve({ ok: false, reason: 'the shard ended' })
    this.#pending.clear()
    this.#resolveReady()
    return end
  }

  /** Messages that the worker sent before it exited may still be queued. */
  #drainPort(): void {
    for (;;) {
      const queued = receiveMessageOnPort(this.#main)
      if (queued === undefined) return
      this.#dispatch(queued.message as ToMain)
    }
  }

  #dispatch(message: ToMain): void {
    if (message.type === 'ready') {
      this.#isReady = true
      this.#resolveReady()
    }
    if (message.type !== 'response') {
      this.#onMessage(message)
      return
    }
    this.#pending.get(message.id)?.(message.response)
    this.#pending.delete(message.id)
  }
}

/** The module that a worker loads, and its export that calls `runWorkerShard`. */
export interface WorkerModule {
  readonly filename: string
  readonly name: string
}

export interface ResourceLimits {
  readonly maxOldGenerationSizeMb?: number
  readonly maxYoungGenerationSizeMb?: number
}

/** A thread has ended during an activity. */
export interface Abort {
  readonly shard: number
  readonly activity: string
  /** Why the thread ended by itself. Undefined if it was terminated for exceeding the limit. */
  readonly crash: string | undefined
}

export interface ActivityWatch {
  readonly limitMs: number
  /** Runs before the thread is replaced. The end of that thread does not count toward the restart policy. */
  onAbort(abort: Abort): void
}

/** How often an activity must be seen before it counts as having exceeded its limit. */
const CHECKS_PER_LIMIT = 10

interface ShardSupervisorOptions {
  readonly shard: number
  readonly module: WorkerModule
  readonly resourceLimits: ResourceLimits | undefined
  readonly restart: RestartPolicy
  readonly watchdogMs: number
  readonly activities: ActivityWatch | undefined
  readonly log: Log
  /** Called for each new thread. */
  createTask(): Omit<WorkerTask, 'main' | 'activity'>
  onMessage(message: ToMain): void
  /** The thread has crashed and will be replaced. */
  onCrash(reason: string): void
  fatal(reason: string): void
}

export class ShardSupervisor {
  readonly #options: ShardSupervisorOptions
  readonly #window: RestartWindow
  readonly #pool: Piscina
  #worker: WorkerHandle | undefined
  #stopping = false
  #lastMessageMs = 0
  #hung = false
  /** A fatal error has already been reported. */
  #fatal = false
  #watchdog: NodeJS.Timeout | undefined
  #backoff: NodeJS.Timeout | undefined
  /** The number of threads that crashed or had to be terminated. */
  crashes = 0

  constructor(options: ShardSupervisorOptions) {
    this.#options = options
    this.#window = new RestartWindow(options.restart)
    this.#pool = new Piscina({
      ...options.module,
      minThreads: 1,
      maxThreads: 1,
      idleTimeout: Number.POSITIVE_INFINITY,
      concurrentTasksPerWorker: 1,
      atomics: 'disabled',
      recordTiming: false,
      ...(options.resourceLimits === undefined
        ? undefined
        : { resourceLimits: options.resourceLimits }),
    })
    // Without a listener, an error in an idle thread would end the process.
    this.#pool.on('error', (error) => this.#handleLoadFailure((error as Error).message))
  }

  /** Resolves when the first thread is ready. */
  start(): Promise<void> {
    const worker = this.#spawn()
    this.#watchdog = setInterval(() => this.#watch(), Math.max(50, this.#options.watchdogMs / 5))
    this.#watchdog.unref()
    return worker.ready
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
  async stop(timeoutMs: number): Promise<void> {
    this.#stopping = true
    clearInterval(this.#watchdog)
    clearTimeout(this.#backoff)
    const worker = this.#worker
    if (worker !== undefined) {
      void worker.request('stop', undefined)
      const timeout = new Promise<'timeout'>((resolve) =>
        setTimeout(resolve, timeoutMs, 'timeout').unref(),
      )
      if ((await Promise.race([worker.ended, timeout])) === 'timeout') {
        this.crashes++
        this.#options.log.error({ shard: this.#options.shard }, 'shard did not stop in time')
      }
    }
    await this.#pool.destroy()
  }

  #spawn(): WorkerHandle {
    this.#lastMessageMs = performance.now()
    const worker = new WorkerHandle(this.#pool, this.#options.createTask(), (message) => {
      this.#lastMessageMs = performance.now()
      this.#fatal ||= message.type === 'fatal'
      this.#options.onMessage(message)
    })
    this.#worker = worker
    const activityWatch = this.#watchActivities(worker)
    void worker.ended.then((end) => {
      clearInterval(activityWatch)
      this.#worker = undefined
      if (end.type === 'stopped') return
      this.crashes++
      if (!this.#stopping && !this.#fatal) this.#handleCrash(worker, end.reason)
    })
    return worker
  }

  #watchActivities(worker: WorkerHandle): NodeJS.Timeout | undefined {
    const { activities } = this.#options
    if (activities === undefined) return undefined
    const detector = new OverrunDetector(worker.slot, CHECKS_PER_LIMIT)
    const check = (): void => {
      const activity = detector.check()
      if (activity !== undefined) worker.terminateFor(activity)
    }
    return setInterval(check, activities.limitMs / CHECKS_PER_LIMIT).unref()
  }

  #handleCrash({ overrun, slot }: WorkerHandle, reason: string): void {
    const { shard, log, activities, restart } = this.#options
    const activity = overrun ?? slot.read()
    if (activity !== undefined && activities !== undefined) {
      activities.onAbort({ shard, activity, crash: overrun === undefined ? reason : undefined })
      this.#replace(reason, restart.delayMs)
      return
    }
    if (reason.endsWith(`code: ${FATAL_EXIT}`)) {
      this.#options.fatal(`shard ${shard} exited with a fatal error but reported no reason`)
      return
    }
    const delay = this.#window.next(performance.now())
    if (delay === 'failed') {
      this.#options.fatal(`shard ${shard} crashed too often; last error: ${reason}`)
      return
    }
    log.error({ shard, reason, delay }, 'shard crashed; restarting it')
    this.#replace(reason, delay)
  }

  #replace(reason: string, delay: number): void {
    this.#options.onCrash(reason)
    this.#backoff = setTimeout(() => {
      // The pool does not replace a thread whose module failed to load.
      if (this.#pool.threads.length === 0) this.#handleLoadFailure(reason)
      else this.#spawn()
    }, delay)
  }

  #handleLoadFailure(reason: string): void {
    if (this.#stopping || this.#fatal) return
    this.#fatal = true
    // This rejects the queued task, which no thread would ever run.
    void this.#pool.destroy()
    this.#options.fatal(`shard ${this.#options.shard} cannot load: ${reason}`)
  }

  /** Pings the worker. A long silence means that a turn is not finishing. */
  #watch(): void {
    const { shard, log, watchdogMs } = this.#options
    // Loading the module can be slow.
    if (this.#worker?.isReady !== true) return
    const silentMs = Math.round(performance.now() - this.#lastMessageMs)
    const hung = silentMs > watchdogMs
    if (hung && !this.#hung) log.error({ shard, silentMs }, 'shard is unresponsive')
    if (!hung && this.#hung) log.info({ shard }, 'shard is responsive again')
    this.#hung = hung
    this.#worker.send({ type: 'ping' })
  }
}
