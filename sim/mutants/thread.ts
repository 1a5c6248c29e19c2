/**
 * Runs the simulator on a thread of its own, with changed sources or with coverage counters. The
 * files on disk stay as they are, and a mutant that never returns can be stopped.
 */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { RunReport } from '../engine/report.ts'

/** One run: a suite or a schedule file, relative to the repository. A file has its own seed. */
export interface Case {
  readonly source: string
  readonly seed?: number
}

export const formatCase = ({ source, seed }: Case): string =>
  seed === undefined ? source : `${source}:${seed}`

export interface ThreadOptions {
  /** Replaces the text of source files, by path. */
  readonly sources?: Readonly<Record<string, string>>
  /** The directories whose blocks are counted. */
  readonly coverage?: readonly string[]
}

/** A range of a source file, in UTF-16 units, and how often it ran. Ranges nest. */
export type Block = readonly [start: number, end: number, count: number]

export interface CaseResult {
  /** After `timeout` or `crash` the thread has ended. */
  readonly verdict: RunReport['verdict'] | 'timeout' | 'crash'
  /** Of the first violation, or of the next one if that is an exception which the actor survived. */
  readonly invariant: string
  readonly message: string
  readonly hash: string
  readonly events: number
  /** By path. */
  readonly blocks: Readonly<Record<string, readonly Block[]>>
}

/** An unmet expectation of a schedule does not count, because any change of timing can cause one. */
export const isFailure = ({ verdict, invariant }: CaseResult): boolean =>
  verdict !== 'pass' && !invariant.startsWith('expect.')

/** Whether a checker found the failure, as opposed to an exception in the code under test. */
export const isCheckerViolation = ({ verdict, invariant }: CaseResult): boolean =>
  verdict === 'liveness' ||
  (verdict === 'safety' && !['actor', 'thrown', 'exception'].includes(invariant))

const HEAP_MB = 2048
const POLL_MS = 500

class SimulatorThread {
  readonly #worker: Worker

  constructor(options: ThreadOptions = {}) {
    this.#worker = new Worker(new URL('./thread-main.ts', import.meta.url), {
      workerData: options,
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
    })
    // An error during a run is that run's result, and any other comes too late to matter.
    this.#worker.on('error', () => {})
  }

  /** The limit is in CPU time, so that the result does not depend on the load of the machine. */
  async run({ source, seed }: Case, limitSeconds: number): Promise<CaseResult> {
    const limit = new AbortController()
    let startSeconds: number | undefined
    const poll = setInterval(async () => {
      const usage = await this.#worker.cpuUsage().catch(() => undefined)
      if (usage === undefined) return
      startSeconds ??= usage.user / 1e6
      if (usage.user / 1e6 - startSeconds > limitSeconds) limit.abort()
    }, POLL_MS)
    try {
      this.#worker.postMessage({ source, seed })
      return (await once(this.#worker, 'message', { signal: limit.signal }))[0]
    } catch (error) {
      await this.close()
      const [verdict, message] = limit.signal.aborted
        ? (['timeout', `no result after ${limitSeconds} s of CPU time`] as const)
        : (['crash', String(error).split('\n')[0] ?? ''] as const)
      return { verdict, invariant: '', message, hash: '', events: 0, blocks: {} }
    } finally {
      clearInterval(poll)
    }
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}

/** Runs cases on changed sources and yields their results, until the caller stops. */
export async function* runCases<C extends Case>(
  options: ThreadOptions,
  cases: Iterable<C>,
  limitSeconds: (each: C) => number,
): AsyncGenerator<readonly [C, CaseResult]> {
  let thread: SimulatorThread | undefined
  try {
    for (const each of cases) {
      thread ??= new SimulatorThread(options)
      const result = await thread.run(each, limitSeconds(each))
      if (result.verdict === 'timeout' || result.verdict === 'crash') thread = undefined
      yield [each, result]
    }
  } finally {
    await thread?.close()
  }
}

/** Calls `work` for each item, at most `jobs` at a time. */
export async function inParallel<T>(
  items: readonly T[],
  jobs: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const waiting = items.values()
  const worker = async (): Promise<void> => {
    for (const item of waiting) await work(item)
  }
  await Promise.all(Array.from({ length: jobs }, worker))
}
