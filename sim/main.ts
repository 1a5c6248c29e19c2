/**
 * The `plasma sim` command: runs seeds, schedule files and mutants. Exit codes: 0 pass, 1 safety
 * violation, 2 inconclusive, 3 liveness violation, 4 non-determinism, 5 invalid schedule or
 * arguments, 6 harness error.
 */

import { readFileSync } from 'node:fs'
import { Counters, MIN_COVERAGE_SEEDS, requiredMarks } from './engine/coverage.ts'
import { parseSchedule, ScheduleError } from './engine/faults/parse.ts'
import type { Schedule } from './engine/faults/schedule.ts'
import {
  EXIT,
  formatFailure,
  formatLine,
  formatSummary,
  ineffectiveReason,
  isEffective,
  type RunReport,
} from './engine/report.ts'
import { runMutants } from './mutants/runner.ts'
import { runSchedule, SUITES, type Suite, scheduleForSeed } from './suites.ts'

const USAGE = `usage: npm run sim -- [SUITE] --seed N [--trace]
       npm run sim -- [SUITE] --seeds A..B
       npm run sim -- run FILE.yaml …
       npm run sim -- mutants [NAME …]
suites: ${SUITES.join(', ')}`

export async function main(args: readonly string[]): Promise<number> {
  const merges = args[0] === 'flare' && args[1] === '--merge'
  const suite = merges ? 'merge' : SUITES.find((name) => name === args[0])
  const [first, ...rest] = args.slice(merges ? 2 : suite === undefined ? 0 : 1)
  if (first === '--seed') return runSeed(suite, Number(rest[0]), rest.includes('--trace'))
  if (first === '--seeds') return runSeedRange(suite, rest[0] ?? '')
  if (first === 'run') return runFiles(rest)
  if (first === 'mutants') return runMutants(rest)
  console.error(USAGE)
  return first === '--help' ? EXIT.pass : EXIT['invalid-schedule']
}

async function runSeed(suite: Suite | undefined, seed: number, trace: boolean): Promise<number> {
  if (!Number.isSafeInteger(seed) || seed < 0) {
    console.error('--seed requires a non-negative integer')
    return EXIT['invalid-schedule']
  }
  const schedule = scheduleForSeed(suite, seed)
  if (trace) console.log(JSON.stringify(schedule, null, 2))
  return printReport(await runSchedule(schedule))
}

async function runFiles(paths: readonly string[]): Promise<number> {
  let worst: number = EXIT.pass
  for (const path of paths) {
    const schedule = readSchedule(path)
    if (schedule === undefined) return EXIT['invalid-schedule']
    const report = await runSchedule(schedule)
    const missing = new Set(schedule.expect.marks.filter((mark) => !(mark in report.marks)))
    worst = Math.max(worst, printReport(report))
    for (const mark of missing)
      console.log(`${path}: expected coverage mark ${mark} was not reached`)
    if (missing.size > 0) worst = Math.max(worst, EXIT.unknown)
  }
  return worst
}

function readSchedule(path: string): Schedule | undefined {
  try {
    return parseSchedule(path, readFileSync(path, 'utf8'))
  } catch (error) {
    if (error instanceof ScheduleError) console.error(error.message)
    else if (isMissing(error)) console.error(`${path}: no such file`)
    else throw error
    return undefined
  }
}

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && error.code === 'ENOENT'

function printReport(report: RunReport): number {
  console.log(formatSummary(report))
  if (report.verdict !== 'pass') console.log(formatFailure(report))
  return EXIT[report.verdict]
}

/**
 * Runs every seed in the range and returns the highest exit code. Prints progress to a terminal, or
 * one JSON line per seed to a pipe.
 */
async function runSeedRange(suite: Suite | undefined, range: string): Promise<number> {
  const [from, to] = range.split('..').map(Number)
  if (from === undefined || to === undefined || !(from <= to)) {
    console.error('--seeds requires a range such as 1..100')
    return EXIT['invalid-schedule']
  }
  const marks = new Counters()
  const failed: RunReport[] = []
  let ineffective = 0
  for (let seed = from; seed <= to; seed++) {
    const report = await runSchedule(scheduleForSeed(suite, seed))
    marks.merge(report.marks)
    if (!isEffective(report, suite)) ineffective++
    if (report.verdict !== 'pass') failed.push(report)
    showProgress(report, seed - from + 1, to - from + 1, failed.length)
  }
  return printTotals({ suite, seeds: to - from + 1, ineffective, marks, failed })
}

function showProgress(report: RunReport, done: number, total: number, failed: number): void {
  if (!process.stdout.isTTY) {
    console.log(JSON.stringify(report))
    return
  }
  process.stdout.write(`\r\x1b[K${done}/${total} ${formatLine(report)}, ${failed} failed`)
  if (report.verdict !== 'pass') process.stdout.write('\n')
}

function printTotals(totals: {
  readonly suite: Suite | undefined
  readonly seeds: number
  readonly ineffective: number
  readonly marks: Counters
  readonly failed: readonly RunReport[]
}): number {
  const { suite, seeds, ineffective, marks, failed } = totals
  const required = requiredMarks(suite)
  const missing = seeds >= MIN_COVERAGE_SEEDS ? marks.missing(required) : []
  const print = process.stdout.isTTY ? console.log : console.error
  print(
    `\n${seeds} seeds, ${failed.length} failed, ${ineffective} ineffective (${ineffectiveReason(suite)})`,
  )
  for (const mark of required) print(`  ${mark}: ${marks.counts()[mark] ?? 0}`)
  for (const report of failed) print(`  ${formatLine(report)}`)
  for (const mark of missing) print(`no seed reached coverage mark ${mark}`)
  const worst = failed.map(({ verdict }) => EXIT[verdict])
  return Math.max(missing.length > 0 ? EXIT.unknown : EXIT.pass, ...worst)
}
