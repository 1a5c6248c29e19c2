/** Searches for the smallest schedule that violates the same invariant as a failed run. */

import { formatSchedule } from '../faults/format.ts'
import { parseSchedule, ScheduleError } from '../faults/parse.ts'
import type { Schedule } from '../faults/schedule.ts'
import type { RunReport } from '../report.ts'
import type { RunSchedule } from '../run.ts'
import {
  cutAtViolation,
  type Failing,
  OTHER_REDUCTIONS,
  subsetsOf,
  variant,
  withoutExpectations,
  withSteps,
} from './reductions.ts'

/** The search ends at either limit. With `attempts` alone, the result is deterministic. */
export interface ShrinkBudget {
  /** Real time. */
  readonly ms?: number | undefined
  readonly attempts?: number | undefined
}

export interface Size {
  readonly faults: number
  readonly clients: number
  readonly operations: number
  readonly nodes: number
}

export interface ShrinkOptions {
  readonly budget: ShrinkBudget
  /** Called after each run, with the smallest failing schedule so far. */
  onProgress?(attempts: number, size: Size): void
}

/** A `RunSchedule` throws this if it had to give up a run that hung or ended its thread. */
export class RunAborted extends Error {
  override readonly name = 'RunAborted'
}

/** Each round tries these variants of every candidate. */
const ROUNDS = [[0], [0, 1, 2], [0, 3, 4, 5, 6]]
/** A run in which nothing happens can violate these too, and would explain nothing. */
const FAILS_WHEN_EMPTY = ['expect.mark', 'expect.step', 'expect.call']
/** Above this, the budget goes to the faults alone. */
const FEW_FAULTS = 5

export const sizeOf = ({ schedule, report }: Failing): Size => ({
  faults: schedule.timeline.length,
  clients: schedule.workload.clients,
  operations:
    schedule.workload.durationUs === undefined
      ? schedule.workload.operations
      : report.reached.operations,
  nodes: schedule.cluster.nodes + schedule.cluster.joiningNodes,
})

export const formatSize = (size: Size): string =>
  Object.entries(size)
    .map(([name, count]) => `${count} ${count === 1 ? name.slice(0, -1) : name}`)
    .join(', ')

/**
 * Identifies a kind of failure. All conditions of recovery share the invariant `liveness`, and a
 * smaller cluster could miss another of them for good reason, so their messages count too.
 */
export function failureKind({ violations: [first] }: RunReport): string | undefined {
  if (first?.invariant !== 'liveness') return first?.invariant
  const words = first.message.match(/\b[a-z]+\b/gi) ?? []
  return `liveness: ${words.slice(0, 3).join(' ')}`
}

/** Returns `failing` itself if nothing smaller fails. */
export async function shrink(
  run: RunSchedule,
  failing: Failing,
  options: ShrinkOptions,
): Promise<Failing & { readonly attempts: number }> {
  if (FAILS_WHEN_EMPTY.includes(failureKind(failing.report) ?? ''))
    return { ...failing, attempts: 0 }
  const search = new Search(run, failing, options)
  await search.cut()
  for (const variants of ROUNDS) {
    while (await search.removeFaults(variants));
    if (search.best.schedule.timeline.length > FEW_FAULTS && variants !== ROUNDS.at(-1)) continue
    for (const reduce of OTHER_REDUCTIONS)
      while (await search.tryAll(reduce(search.best), variants));
  }
  await search.cut()
  return { ...search.best, attempts: search.attempts }
}

class Search {
  best: Failing
  attempts = 0
  readonly #run: RunSchedule
  readonly #options: ShrinkOptions
  readonly #kind: string | undefined
  readonly #startMs = performance.now()
  readonly #tried = new Set<string>()

  constructor(run: RunSchedule, failing: Failing, options: ShrinkOptions) {
    this.#run = run
    this.#options = options
    this.#kind = failureKind(failing.report)
    this.best = failing
  }

  /** It nearly always succeeds, so it runs even if the time is over. */
  async cut(): Promise<void> {
    if (this.attempts === this.#options.budget.attempts) return
    await this.#try(cutAtViolation(this.best))
  }

  removeFaults(variants: readonly number[]): Promise<boolean> {
    const subsets = [...subsetsOf(this.best.schedule.timeline)]
    // Variant 0 is the same run up to the first missing step, unless the steps move.
    const candidates = subsets.map((steps) =>
      withSteps(this.best, steps, variants.length > 1 || steps.length <= FEW_FAULTS),
    )
    return this.tryAll(candidates, variants)
  }

  /** Stops at the first candidate that fails in the same way, which becomes `best`. */
  async tryAll(candidates: readonly Schedule[], variants: readonly number[]): Promise<boolean> {
    const current = JSON.stringify(this.best.schedule)
    for (const candidate of candidates.filter((each) => JSON.stringify(each) !== current)) {
      for (const n of variants) {
        if (this.#isOverBudget()) return false
        if (await this.#try(variant(candidate, n))) return true
      }
    }
    return false
  }

  async #try(candidate: Schedule): Promise<boolean> {
    const text = formatSchedule(withoutExpectations({ ...this.best, schedule: candidate }))
    if (this.#tried.has(text)) return false
    this.#tried.add(text)
    try {
      // Runs what a file would contain. The parser also rejects steps that no longer make sense.
      const schedule = parseSchedule(candidate.name, text)
      this.attempts++
      const report = await this.#run(schedule)
      if (failureKind(report) !== this.#kind) return false
      this.best = { schedule, report }
      return true
    } catch (error) {
      if (error instanceof ScheduleError || error instanceof RunAborted) return false
      throw error
    } finally {
      this.#options.onProgress?.(this.attempts, sizeOf(this.best))
    }
  }

  #isOverBudget(): boolean {
    const { ms = Number.POSITIVE_INFINITY, attempts = Number.POSITIVE_INFINITY } =
      this.#options.budget
    return this.attempts >= attempts || performance.now() - this.#startMs >= ms
  }
}
