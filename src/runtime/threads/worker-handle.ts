/** The main thread's handle on one worker thread, from its start to its exit. */

import {
  MessageChannel,
  type MessagePort,
  type ResourceLimits,
  receiveMessageOnPort,
  type Worker,
} from 'node:worker_threads'
import { Piscina } from 'piscina'
import { must } from '../../base/assert.ts'
import { ActivitySlot } from './activity-slot.ts'
import type { WorkerTask } from './deps.ts'
import type { ControlResponse, ToMain, ToWorker } from './protocol.ts'

/** The module that a worker loads, and its export that calls `runWorkerShard`. */
export interface WorkerModule {
  readonly filename: string
  readonly name: string
  readonly resourceLimits?: ResourceLimits
}

export type NewTask = Omit<WorkerTask, 'main' | 'activity'>

export class WorkerHandle {
  /** Resolves when the shard serves clients, or when the thread ends. */
  readonly ready: Promise<void>
  /** Resolves when the thread has exited: with the reason of a crash, or undefined after a stop. */
  readonly ended: Promise<string | undefined>
  readonly slot = new ActivitySlot()
  readonly #thread: Worker
  readonly #main: MessagePort
  readonly #pending = new Map<number, (response: ControlResponse) => void>()
  readonly #onMessage: (message: ToMain) => void
  #lastRequest = 0
  #isReady = false
  #resolveReady: () => void = () => {}
  #terminatedFor: string | undefined
  #heapShare: Promise<number> | undefined

  constructor(module: WorkerModule, task: NewTask, onMessage: (message: ToMain) => void) {
    // Each thread has its own pool, because a pool gives up on a module that once failed to load.
    const pool = new Piscina({
      ...module,
      minThreads: 1,
      maxThreads: 1,
      idleTimeout: Number.POSITIVE_INFINITY,
      concurrentTasksPerWorker: 1,
      atomics: 'disabled',
      recordTiming: false,
    })
    // The task reports the errors of its thread. Any other would end the process without a listener.
    pool.on('error', () => {})
    const { port1, port2 } = new MessageChannel()
    this.#thread = must(pool.threads[0], 'a new pool has a thread')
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

  terminate(reason: string): void {
    if (this.#terminatedFor !== undefined) return
    this.#terminatedFor = reason
    void this.#thread.terminate()
  }

  /** Never rejects. If the worker ends first, the result is an error response. */
  request(name: string, data: unknown): Promise<ControlResponse> {
    const id = ++this.#lastRequest
    return new Promise((resolve) => {
      this.#pending.set(id, resolve)
      this.send({ type: 'request', id, name, data })
    })
  }

  /** The used share of the heap limit, with garbage. It interrupts a busy thread, and never rejects. */
  heapShare(): Promise<number> {
    this.#heapShare ??= this.#thread
      .getHeapStatistics()
      .then((heap) => heap.used_heap_size / heap.heap_size_limit)
      .catch(() => 0)
      .finally(() => {
        this.#heapShare = undefined
      })
    return this.#heapShare
  }

  async #run(pool: Piscina, task: WorkerTask): Promise<string | undefined> {
    const transferList = [task.main, ...task.mesh.map((channel) => channel.port)]
    let crash: string | undefined
    try {
      await pool.run(task, { transferList })
    } catch (error) {
      // Users' code can throw anything.
      crash = this.#terminatedFor ?? (error instanceof Error ? error.message : String(error))
      // Another thread may run the shard only after this one has exited.
      await this.#thread.terminate()
    }
    await pool.destroy()
    this.#drainPort()
    this.#main.close()
    for (const resolve of this.#pending.values()) resolve({ ok: false, reason: 'the shard ended' })
    this.#pending.clear()
    this.#resolveReady()
    return crash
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
