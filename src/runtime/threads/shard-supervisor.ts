/**
 * Supervises one worker shard. A crashed thread is replaced with exponential backoff, and its
 * actors recover from disk. Too many crashes stop the node. A thread that is unresponsive is first
 * logged, and later terminated, which counts as a crash.
 */

import { url as debuggerUrl } from 'node:inspector'
import type { Log } from '../../base/ports.ts'
import type { RestartPolicy } from '../actor.ts'
import { RestartWindow } from '../cell.ts'
import type { WorkerModule } from './pool.ts'
import { type ControlResponse, FATAL_EXIT, type ToMain, type ToWorker } from './protocol.ts'
import { type NewTask, WorkerHandle } from './worker-handle.ts'

/** A thread that takes longer than this to stop is terminated. */
const STOP_MS = 10_000
/**
 * A thread that is silent for this many times `watchdogMs` is terminated. That is a minute by
 * default, which no turn takes even on an overloaded machine.
 */
const WATCHDOGS_UNTIL_REPLACED = 12

interface ShardSupervisorOptions {
  readonly shard: number
  readonly module: WorkerModule
  readonly restart: RestartPolicy
  readonly watchdogMs: number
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
  #backoff: NodeJS.Timeout | undefined
  /**
   * Since the last heartbeat. It is counted in checks, because a pause of the whole process also
   * pauses those.
   */
  #silentMs = 0
  /** The number of threads that crashed or had to be terminated. */
  crashes = 0

  constructor(options: ShardSupervisorOptions) {
    this.#options = options
    this.#window = new RestartWindow(options.restart)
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
    return this.#worker?.request(name, data) ?? { ok: false, reason: 'the shard is down' }
  }

  /** Drains the shard and ends its thread, by force if that takes too long. */
  async stop(): Promise<void> {
    const { shard, log } = this.#options
    const worker = this.#worker
    this.#isFinal = true
    clearTimeout(this.#backoff)
    if (worker === undefined) return
    void worker.request('stop', undefined)
    const timeout = setTimeout(() => {
      log.error({ shard }, 'shard did not stop in time')
      worker.terminate('it did not stop in time')
    }, STOP_MS)
    await worker.ended
    clearTimeout(timeout)
  }

  #spawn(): WorkerHandle {
    const { module, createTask, onMessage } = this.#options
    const worker = new WorkerHandle(module, createTask(), (message) => {
      if (message.type === 'heartbeat') this.#silentMs = 0
      else if (message.type === 'fatal') this.#fail(message.reason)
      else onMessage(message)
    })
    this.#worker = worker
    const watchdog = this.#watch(worker)
    void worker.ended.then((crash) => {
      clearInterval(watchdog)
      this.#worker = undefined
      if (crash === undefined) return
      this.crashes++
      if (!this.#isFinal) this.#handleCrash(crash, worker.crashStack)
    })
    return worker
  }

  #handleCrash(reason: string, stack: string | undefined): void {
    const { shard, log, onCrash } = this.#options
    if (reason.endsWith(`code: ${FATAL_EXIT}`)) {
      this.#fail(`shard ${shard} exited with a fatal error but reported no reason`)
      return
    }
    const delay = this.#window.next(performance.now())
    if (delay === 'failed') {
      this.#fail(`shard ${shard} crashed too often; last error: ${reason}`)
      return
    }
    log.error({ shard, reason, stack, delay }, 'shard crashed; restarting it')
    onCrash()
    this.#backoff = setTimeout(() => this.#spawn(), delay)
  }

  #fail(reason: string): void {
    this.#isFinal = true
    this.#options.fatal(reason)
  }

  #watch(worker: WorkerHandle): NodeJS.Timeout {
    const { shard, log, watchdogMs } = this.#options
    const checkMs = watchdogMs / 5
    let wasHung = false
    this.#silentMs = 0
    return setInterval(() => {
      // Loading the module can be slow.
      if (!worker.isReady) return
      const silentMs = this.#silentMs
      const isHung = silentMs >= watchdogMs
      if (isHung && !wasHung) log.error({ shard, silentMs }, 'shard is unresponsive')
      if (!isHung && wasHung) log.info({ shard }, 'shard is responsive again')
      wasHung = isHung
      this.#silentMs += checkMs
      // With a debugger, the thread may only be waiting at a breakpoint.
      if (silentMs >= WATCHDOGS_UNTIL_REPLACED * watchdogMs && debuggerUrl() === undefined)
        worker.terminate(`it has not responded for ${Math.round(silentMs / 1000)} s`)
    }, checkMs).unref()
  }
}
