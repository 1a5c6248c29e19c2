/** Runs seeds in parallel for some time, and explains the first failure of each kind. */

import type { ScheduleDefaults } from '../faults/parse.ts'
import type { Schedule } from '../faults/schedule.ts'
import { EXIT, type RunReport } from '../report.ts'
import type { RunSchedule } from '../run.ts'
import { type ExplainOptions, explainFailure, saveSchedule } from './explain.ts'
import { confirmRun } from './repeat.ts'
import { failureKind, RunAborted, type Size } from './shrink.ts'

export interface FuzzedSuite extends Pick<ExplainOptions, 'replay'> {
  readonly name: string
  readonly run: RunSchedule
  scheduleForSeed(seed: number): Schedule
  readonly scheduleDefaults?: ScheduleDefaults | undefined
}

/** The failures of one suite that violate the same invariant. */
export interface FailureGroup {
  readonly suite: string
  readonly invariant: string
  /** The first ones, up to a limit. */
  readonly seeds: number[]
  count: number
  /** The smallest schedule for the first seed. Undefined while that is being shrunk. */
  saved?: SavedFailure
}

export interface SavedFailure {
  readonly verdict: keyof typeof EXIT
  readonly file: string
  readonly html?: string | undefined
  readonly size?: Size
  readonly text: string
}

export interface FuzzStatus {
  seeds: number
  /** The passing seeds that ran twice, to check determinism. */
  repeated: number
  readonly groups: FailureGroup[]
}

export interface FuzzOptions extends Pick<ExplainOptions, 'budget' | 'directory'> {
  /** They take turns. */
  readonly suites: readonly FuzzedSuite[]
  readonly firstSeed: number
  /** The number of runs at a time. */
  readonly jobs: number
  /** No seed starts once it returns true. */
  isOver(): boolean
  /** Receives the report of each seed whose run ends. */
  onReport?(report: RunReport): void
  onFailure(group: FailureGroup, saved: SavedFailure): void
}

const REPEAT_ONE_IN = 20
const MAX_LISTED_SEEDS = 10

export class Fuzzer {
  readonly status: FuzzStatus = { seeds: 0, repeated: 0, groups: [] }
  readonly #options: FuzzOptions
  #started = 0

  constructor(options: FuzzOptions) {
    this.#options = options
  }

  /** Returns the exit code, once all failures are saved. */
  async run(): Promise<number> {
    await Promise.all(Array.from({ length: this.#options.jobs }, () => this.#work()))
    const codes = this.status.groups.map(({ saved }) => EXIT[saved?.verdict ?? 'harness'])
    return Math.max(EXIT.pass, ...codes)
  }

  async #work(): Promise<void> {
    const { suites, firstSeed, isOver } = this.#options
    while (!isOver()) {
      const index = this.#started++
      const suite = suites[index % suites.length] as FuzzedSuite
      const round = Math.floor(index / suites.length)
      await this.#runSeed(suite, firstSeed + round, round % REPEAT_ONE_IN === 0)
      this.status.seeds++
    }
  }

  async #runSeed(suite: FuzzedSuite, seed: number, repeat: boolean): Promise<void> {
    const { run, replay } = suite
    const { directory, budget } = this.#options
    const schedule = suite.scheduleForSeed(seed)
    const orAborted = async <T>(action: Promise<T>): Promise<T | RunAborted> =>
      action.catch((error) => (error instanceof RunAborted ? error : Promise.reject(error)))
    const saveAborted = async ({ message }: RunAborted): Promise<SavedFailure> => {
      const file = await saveSchedule(directory, `aborted-${schedule.name}`, schedule)
      return {
        verdict: 'harness',
        file,
        text: `${schedule.name}: ${message}\nreplay: ${replay(file)}`,
      }
    }
    const report = await orAborted(this.#runAndConfirm(run, schedule, repeat))
    if (report instanceof RunAborted)
      return this.#add(suite, seed, 'aborted', () => saveAborted(report))
    this.#options.onReport?.(report)
    if (report.verdict === 'pass') return
    await this.#add(suite, seed, failureKind(report) ?? report.verdict, async () => {
      const found = await orAborted(
        explainFailure(run, schedule, report, { directory, budget, replay }),
      )
      if (found instanceof RunAborted) return saveAborted(found)
      const { file, html, after: size, text } = found
      return { verdict: found.report.verdict, file, html, size, text }
    })
  }

  async #runAndConfirm(run: RunSchedule, schedule: Schedule, repeat: boolean): Promise<RunReport> {
    const report = await run(schedule)
    if (report.verdict !== 'pass') return confirmRun(run, schedule, report)
    if (!repeat) return report
    this.status.repeated++
    return confirmRun(run, schedule, report)
  }

  async #add(
    { name: suite }: FuzzedSuite,
    seed: number,
    invariant: string,
    save: () => Promise<SavedFailure>,
  ): Promise<void> {
    const { groups } = this.status
    const known = groups.find((group) => group.suite === suite && group.invariant === invariant)
    if (known) {
      if (known.count++ < MAX_LISTED_SEEDS) known.seeds.push(seed)
      return
    }
    const group: FailureGroup = { suite, invariant, seeds: [seed], count: 1 }
    groups.push(group)
    group.saved = await save()
    this.#options.onFailure(group, group.saved)
  }
}
