/** The runs that are measured, and their block counts. The counts are kept until a source changes. */

import { createHash } from 'node:crypto'
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE_ROOT } from '../../src/node/config/own-files.ts'
import { type Case, type CaseResult, formatCase, inParallel, runCases } from '../mutants/thread.ts'
import { SUITES } from '../suites.ts'

export const MEASURED = ['src/core', 'src/actors']
const LIMIT_SECONDS = 300

export interface MeasuredCase extends Case, CaseResult {}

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
  mkdirSync(directory, { recursive: true })
  const pathOf = (each: Case) => join(directory, `${encodeURIComponent(formatCase(each))}.json`)
  // The threads share the iterator, so each takes the next case when it is free.
  const missing = cases.filter((each) => !existsSync(pathOf(each))).values()
  await inParallel(Array.from({ length: jobs }), jobs, async () => {
    const results = runCases({ coverage: MEASURED }, missing, () => LIMIT_SECONDS)
    for await (const [each, result] of results) {
      const { verdict, events, message } = result
      console.error(`${formatCase(each)}: ${verdict}, ${events} events ${message}`.trim())
      writeFileSync(pathOf(each), JSON.stringify({ ...each, ...result }))
    }
  })
  return cases.map((each) => JSON.parse(readFileSync(pathOf(each), 'utf8')))
}
