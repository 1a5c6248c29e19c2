/** Searches for the smallest schedule that violates the same invariant as a failed run. */

import { formatSchedule } from '../faults/format.ts'
import { parseSchedule, ScheduleError } from '../faults/parse.ts'
import type { Schedule } from '../faults/schedule.ts'
import type { RunReport } from '../report.ts'
import type { RunSchedule } from '../run.ts'
import {
  cutAtViolation,
  type Failing,
  isOperation,
  OTHER_REDUCTIONS,
  subsetsOf,
  subsetsOfChoices,
  variant,
  withChoices,
  withoutExpectations,
  withSeed,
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

/** The other seeds that are tried for a shorter way to the same failure of a user's actors. */
const OTHER_SEEDS = 200
const FEW_CHOICES = 3

export function sizeOf({ schedule, report }: Failing): Size {
  const { cluster, workload, timeline } = schedule
  const { choices, reached } = report
  const listed = choices?.filter(isOperation)
  const clients = new Set(listed?.map((choice) => choice.split('.')[0])).size
  return {
    faults: timeline.length + (choices?.length ?? 0) - (listed?.length ?? 0),
    clients: clients || workload.clients,
    operations:
      listed?.length ??
      (workload.durationUs === undefined ? workload.operations : reached.operations),
    nodes: cluster.nodes + cluster.joiningNodes,
  }
}

export const formatSize = (size: Size): string =>
  Object.entries(size)
    .filter(([name, count]) => name !== 'nodes' || count > 0)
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
  if (failing.schedule.cluster.nodes === 0) {
    await search.removeChoices()
    await search.tryOtherSeeds(failing.schedule)
    return { ...search.best, attempts: search.attempts }
  }
  await search.cut()
  // Few failures of a user's actors need faults of nodes, and without those the other choices are independent.
  if (failing.report.choices) await search.tryAll([{ ...search.best.schedule, timeline: [] }], [0])
  await search.removeChoices()
  for (const variants of ROUNDS) {
    while (await search.removeFaults(variants));
    if (search.best.schedule.timeline.length > FEW_FAULTS && variants !== ROUNDS.at(-1)) continue
    for (const reduce of OTHER_REDUCTIONS)
      while (await search.tryAll(reduce(search.best), variants));
  }
  await search.cut()
  await search.removeChoices()
  return { ...search.best, attempts: search.attempts }
}

class Search {
  best: Failing
  attempts = 0
  readonly #runSchedule: RunSchedule
  readonly #options: ShrinkOptions
  readonly #kind: string | undefined
  readonly #startMs = performance.now()
  readonly #tried = new Set<string>()

  constructor(run: RunSchedule, failing: Failing, options: ShrinkOptions) {
    this.#runSchedule = run
    this.#options = options
    this.#kind = failureKind(failing.report)
    this.best = failing
  }

  /** It nearly always succeeds, so it runs even if the time is over. */
  async cut(): Promise<void> {
    if (this.attempts === this.#options.budget.attempts) return
    await this.#try(cutAtViolation(this.best))
  }

  /** Leaves out the operations and faults of a user's run that its failure does not need. */
  async removeChoices(): Promise<void> {
    const { schedule, report } = this.best
    if (report.choices === undefined || this.#isOverBudget()) return
    if (!schedule.workload.only && !(await this.#run(withChoices(schedule, report.choices)))) return
    for (let hasShrunk = true; hasShrunk; ) {
      const { schedule, report } = this.best
      hasShrunk = false
      for (const only of subsetsOfChoices(report.choices ?? [])) {
        // A check may fail for another reason if nothing has happened.
        const isEmpty = !only.some(isOperation) && report.choices?.some(isOperation)
        if (isEmpty || only.length === report.choices?.length || this.#isOverBudget()) continue
        hasShrunk = await this.#run(withChoices(schedule, only))
        if (hasShrunk) break
      }
    }
    this.best = {
      ...this.best,
      schedule: withChoices(this.best.schedule, this.best.report.choices ?? []),
    }
  }

  /** Leaving out operations cannot change their inputs, but another seed has other inputs. */
  async tryOtherSeeds(original: Schedule): Promise<void> {
    const lengthOf = ({ report }: Failing): number => report.choices?.length ?? 0
    for (
      let i = 1;
      i <= OTHER_SEEDS && lengthOf(this.best) > FEW_CHOICES && !this.#isOverBudget();
      i++
    ) {
      const { best } = this
      const { only: _, ...workload } = original.workload
      const operations = Math.min(workload.operations, 2 * sizeOf(best).operations)
      if (!(await this.#run(withSeed({ ...original, workload }, original.seed + i, operations))))
        continue
      await this.removeChoices()
      if (lengthOf(this.best) >= lengthOf(best)) this.best = best
    }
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
    try {
      // Runs what a file would contain. The parser also rejects steps that no longer make sense.
      return await this.#run(parseSchedule(candidate.name, text))
    } catch (error) {
      if (error instanceof ScheduleError) return false
      throw error
    }
  }

  /** Returns true, and makes it `best`, if the schedule is new and fails in the same way. */
  async #run(schedule: Schedule): Promise<boolean> {
    const text = JSON.stringify(schedule)
    if (this.#tried.has(text)) return false
    this.#tried.add(text)
    this.attempts++
    try {
      const report = await this.#runSchedule(schedule)
      if (failureKind(report) !== this.#kind) return false
      this.best = { schedule, report }
      return true
    } catch (error) {
      if (error instanceof RunAborted) return false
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
