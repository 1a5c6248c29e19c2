/**
 * Runs seeds on each mutant until a checker catches it. The same run must pass on the unchanged
 * source. Runs one mutant per CPU core at a time.
 */

import { existsSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { PACKAGE_ROOT, RUNS_FROM_SOURCE } from '../../src/node/config/own-files.ts'
import { EXIT } from '../engine/report.ts'
import { MUTANTS } from './catalogue.ts'
import type { Edit, Mutant } from './mutant.ts'
import {
  type Case,
  type CaseResult,
  formatCase,
  inParallel,
  isCheckerViolation,
  isFailure,
  runCases,
} from './thread.ts'

const SEEDS = 200
const LIMIT_SECONDS = 90

export async function runMutants(names: readonly string[]): Promise<number> {
  if (!RUNS_FROM_SOURCE) {
    console.error(
      'mutants need the sources, which the package does not include; use a clone of the repository',
    )
    return EXIT['invalid-schedule']
  }
  const unknown = names.filter((name) => !MUTANTS.some((mutant) => mutant.name === name))
  if (unknown.length > 0) {
    console.error(`unknown mutant: ${unknown.join(', ')}`)
    return EXIT['invalid-schedule']
  }
  const chosen = MUTANTS.filter(({ name }) => names.length === 0 || names.includes(name))
  let escaped = 0
  await inParallel(chosen, availableParallelism(), async (mutant) => {
    const outcome = await testMutant(mutant)
    if (outcome.caughtBy === undefined) escaped++
    console.log(JSON.stringify({ mutant: mutant.name, breaks: mutant.breaks, ...outcome }))
  })
  console.error(`${chosen.length - escaped} of ${chosen.length} mutants caught`)
  return escaped === 0 ? EXIT.pass : EXIT.unknown
}

/** Returns the changed files by path. Throws if an edit does not match. */
export function sourcesOf(mutant: Mutant): Record<string, string> {
  const sources: Record<string, string> = {}
  for (const edit of mutant.edits) {
    const text = sources[edit.file] ?? readFileSync(join(PACKAGE_ROOT, edit.file), 'utf8')
    sources[edit.file] = applyEdit(mutant, edit, text)
  }
  return sources
}

function applyEdit(mutant: Mutant, edit: Edit, text: string): string {
  const found = text.split(edit.find).length - 1
  if (found !== 1) {
    throw new Error(
      `${mutant.name}: the text to replace occurs ${found} times in ${edit.file}, expected once`,
    )
  }
  return text.replace(edit.find, () => edit.put)
}

/** What the seeds are run on: the schedule file that is named after the mutant, or else its suite. */
export function sourceOf({ name, schedule, suite = 'chainfire' }: Mutant): string {
  const file = `sim/mutants/schedules/${name}.yaml`
  return existsSync(join(PACKAGE_ROOT, file)) ? file : (schedule ?? suite)
}

interface Outcome {
  /** The run that caught the mutant. */
  readonly caughtBy: string | undefined
  readonly what: string
}

async function testMutant(mutant: Mutant): Promise<Outcome> {
  const cases = Array.from({ length: SEEDS }, (_, i) => ({ source: sourceOf(mutant), seed: i + 1 }))
  let what = 'every run passed'
  for await (const [each, result] of runCases(
    { sources: sourcesOf(mutant) },
    cases,
    () => LIMIT_SECONDS,
  )) {
    if (!isFailure(result)) continue
    what = describe(result)
    if (result.verdict === 'crash' || result.verdict === 'timeout') break
    // An exception would show on a real node too, so it says nothing about the checkers.
    if (!isCheckerViolation(result)) continue
    const clean = await cleanRun(each)
    if (!isFailure(clean)) return { caughtBy: formatCase(each), what }
    return {
      caughtBy: undefined,
      what: `${formatCase(each)} also fails without the mutant: ${describe(clean)}`,
    }
  }
  return { caughtBy: undefined, what }
}

const describe = ({ verdict, invariant, message }: CaseResult): string =>
  `${verdict}: ${invariant} ${message.slice(0, 200)}`

const cleanRuns = new Map<string, Promise<CaseResult>>()

/** Runs a case on the unchanged source. Cached, because one case catches many mutants. */
function cleanRun(each: Case): Promise<CaseResult> {
  const run = async (): Promise<CaseResult> => {
    for await (const [, result] of runCases({}, [each], () => LIMIT_SECONDS)) return result
    throw new Error(`${formatCase(each)} did not run`)
  }
  const result = cleanRuns.get(formatCase(each)) ?? run()
  cleanRuns.set(formatCase(each), result)
  return result
}
