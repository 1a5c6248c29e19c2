/** Starts the piscina thread that runs one shard, as one task that lasts as long as the thread. */

import type { ResourceLimits, Worker } from 'node:worker_threads'
import { Piscina } from 'piscina'
import { must } from '../../base/assert.ts'

/** The module that a worker loads, and its export that runs the task. */
export interface WorkerModule {
  readonly filename: string
  readonly name: string
  readonly resourceLimits?: ResourceLimits
}

/** Each thread has its own pool, because a pool gives up on a module that once failed to load. */
export function startPool(module: WorkerModule): { pool: Piscina; worker: Worker } {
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
  return { pool, worker: must(pool.threads[0], 'a new pool has a thread') }
}
