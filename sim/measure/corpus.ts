/** The runs that are measured, and their block counts. The counts are kept until a source changes. */

import { createHash } from 'node:crypto'
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE_ROOT } from '../../src/node/config/own-files.ts'
import { makeDirectory } from '../../src/node/os/directories.ts'
import { parseSchedule } from '../engine/faults/parse.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import type { RunReport } from '../engine/report.ts'
import { inParallel, type ThreadResult, withThread } from '../mutants/thread.ts'
import { SUITES, type Suite, scheduleForSeed } from '../suites.ts'

export const MEASURED = ['src/core', 'src/actors']
const LIMIT_SECONDS = 300

/** One run: a suite or a schedule file, relative to the repository. A file has its own seed. */
export interface Case {
  readonly source: string
  readonly seed?: number
}

export interface MeasuredCase
  extends Case,
    Pick<RunReport, 'verdict' | 'hash'>,
    Pick<ThreadResult, 'blocks'> {
  readonly events: number
}

export const formatCase = ({ source, seed }: Case): string =>
  seed === undefined ? source : `${source}:${seed}`

export function scheduleOf({ source, seed }: Case): Schedule {
  if (!source.endsWith('.yaml')) return scheduleForSeed(source as Suite, seed ?? 1)
  const schedule = parseSchedule(source, readSource(source))
  return { ...schedule, seed: seed ?? schedule.seed }
}

export const filesIn = (...patterns: string[]): string[] =>
  globSync(patterns, { cwd: PACKAGE_ROOT }).sort()

export const readSource = (file: string): string => readFileSync(join(PACKAGE_ROOT, file), 'utf8')

/** The first seeds of every suite, and every schedule file. */
export function corpus(seeds: number): Case[] {
  return [
    ...Array.from({ length: seeds }, (_, i) => SUITES.map((source) => ({ source, seed: i + 1 }))),
    filesIn('sim/**/schedules/**/*.yaml').map((source) => ({ source })),
  ].flat()
}

/** Runs the cases that have no stored result. */
export async function measure(cases: readonly Case[], jobs: number): Promise<MeasuredCase[]> {
  const digest = createHash('sha256')
  for (const file of filesIn('{src,sim}/**/*.{ts,yaml}')) digest.update(readSource(file))
  const directory = join(PACKAGE_ROOT, 'coverage', digest.digest('hex').slice(0, 12))
  makeDirectory(directory)
  const pathOf = (each: Case) => join(directory, `${encodeURIComponent(formatCase(each))}.json`)
  const missing = cases.filter((each) => !existsSync(pathOf(each)))
  await inParallel(missing, jobs, (share) =>
    withThread({ coverage: MEASURED }, async (thread) => {
      for (const each of share) {
        const { report, blocks } = await thread.run(scheduleOf(each), LIMIT_SECONDS)
        const { verdict, hash, counts } = report
        console.error(`${formatCase(each)}: ${verdict}, ${counts.events} events`)
        const measured: MeasuredCase = { ...each, verdict, hash, events: counts.events, blocks }
        writeFileSync(pathOf(each), JSON.stringify(measured))
      }
    }),
  )
  return cases.map((each) => JSON.parse(readFileSync(pathOf(each), 'utf8')))
}
