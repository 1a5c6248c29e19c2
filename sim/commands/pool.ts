/** Runs schedules on threads, so that a run that hangs or exits takes nothing else with it. */

import { pathToFileURL } from 'node:url'
import { Piscina } from 'piscina'
import { packageFile } from '../../src/package/own-files.ts'
import { RunAborted } from '../engine/failure/shrink.ts'
import type { RunReport } from '../engine/report.ts'
import type { RunSchedule } from '../engine/run.ts'
import type { RunTask } from './worker.ts'

const MAX_HEAP_MIB = 2048

export class RunPool {
  readonly #pool: Piscina<RunTask, RunReport>

  /** Start at most `threads` runs at a time, because the timeout includes the wait for a thread. */
  constructor(threads: number, worker = packageFile('sim/commands/worker.ts')) {
    this.#pool = new Piscina({
      filename: pathToFileURL(worker).href,
      minThreads: threads,
      maxThreads: threads,
      resourceLimits: { maxOldGenerationSizeMb: MAX_HEAP_MIB },
    })
    // An idle thread that fails is replaced, and no run depends on it.
    this.#pool.on('error', () => {})
  }

  /** The returned function throws `RunAborted` if its thread had to be replaced. */
  runner(suite: string, timeoutMs: number): RunSchedule {
    return async (schedule, { record } = {}) => {
      const signal = AbortSignal.timeout(Math.ceil(timeoutMs))
      try {
        return await this.#pool.run(
          { suite, schedule, options: record ? { record } : {} },
          { signal },
        )
      } catch (error) {
        throw new RunAborted(
          signal.aborted
            ? `the run did not end within ${timeoutMs / 1000} s; look for an endless loop, or raise --timeout`
            : `the run ended its thread: ${error instanceof Error ? error.message : error}`,
        )
      }
    }
  }

  close(): Promise<void> {
    return this.#pool.destroy()
  }
}
