/** A worker thread that runs no shard yet. It can load code meanwhile, so that a shard starts on it at once. */

import type { ResourceLimits, Worker } from 'node:worker_threads'
import { Piscina } from 'piscina'
import { must } from '../../base/assert.ts'

/** The module that a worker loads, and its export that calls `runWorkerShard`. */
export interface WorkerModule {
  readonly filename: string
  readonly name: string
  readonly resourceLimits?: ResourceLimits
}

/**
 * V8 ends only the thread if a small allocation exceeds its limit, but aborts the process for a large
 * one, such as that of a growing Map. It collects garbage halfway between the live data and the limit,
 * so a thread reaches this share only if half of its heap is live.
 */
const MAX_HEAP_SHARE = 0.75
const CHECK_MS = 100

export class SpareThread {
  readonly pool: Piscina
  readonly worker: Worker
  #isHeapFull: Promise<boolean> | undefined

  constructor(module: WorkerModule) {
    // Each thread has its own pool, because a pool gives up on a module that once failed to load.
    this.pool = new Piscina({
      ...module,
      minThreads: 1,
      maxThreads: 1,
      idleTimeout: Number.POSITIVE_INFINITY,
      concurrentTasksPerWorker: 1,
      atomics: 'disabled',
      recordTiming: false,
    })
    // The task reports the errors of its thread. Any other would end the process without a listener.
    this.pool.on('error', () => {})
    this.worker = must(this.pool.threads[0], 'a new pool has a thread')
  }

  get isAlive(): boolean {
    return this.pool.threads[0] === this.worker && this.worker.threadId !== -1
  }

  /** Counts garbage too. It interrupts a busy thread, and never rejects. */
  isHeapFull(): Promise<boolean> {
    this.#isHeapFull ??= this.worker
      .getHeapStatistics()
      .then((heap) => heap.used_heap_size / heap.heap_size_limit > MAX_HEAP_SHARE)
      .catch(() => false)
      .finally(() => {
        this.#isHeapFull = undefined
      })
    return this.#isHeapFull
  }

  /** Calls an export of the module that loads code. After a rejection, the thread must be discarded. */
  call(name: string, data: unknown, limitMs: number): Promise<unknown> {
    const timers: NodeJS.Timeout[] = []
    return new Promise((resolve, reject) => {
      const fail = (reason: string): void => reject(new Error(reason))
      const check = async () => (await this.isHeapFull()) && fail('loading used too much memory')
      timers.push(setInterval(check, CHECK_MS))
      timers.push(setTimeout(fail, limitMs, `loading did not finish within ${limitMs} ms`))
      this.pool.run(data, { name }).then(resolve, reject)
    }).finally(() => timers.forEach(clearTimeout))
  }

  discard(): void {
    void this.pool.destroy()
  }
}
