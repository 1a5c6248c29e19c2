/**
 * The check of the test tiers in `npm run check`. Since the gate runs only some tests, it must be
 * certain that no test is forgotten, that every source file selects a test, and that the tiers fit
 * into their time.
 */

import { dirname } from 'node:path'
import { type Costs, estimateSeconds, formatMinutes, type Load, readCosts } from './costs.ts'
import { coveredBy } from './covers.ts'
import {
  BUDGET_SECONDS,
  baseSeconds,
  type GatePlan,
  planGate,
  RESERVED_FOR_CHANGES_SECONDS,
  ROTATION_SHARES,
  SMOKE_TESTS,
  selectedBy,
} from './gate.ts'
import { filesOf } from './git.ts'
import { isModule, matching } from './graph.ts'
import { allTests, isLight, isMutant, isQuick, MUTANTS_FILE, PARTS, partOf, ROOT } from './parts.ts'

const FULL_PART_SECONDS = 40 * 60

export interface Repository {
  readonly files: readonly string[]
  readonly tests: readonly string[]
  readonly costs: Readonly<Record<Load, Costs>>
  /** Returns the paths and patterns that a test covers. */
  readonly coveredBy: (test: string) => readonly string[]
}

/**
 * Returns a message for each finding, which says how to fix it. Problems fail the check, and
 * warnings do not.
 */
export function checkTiers(repository: Repository): { problems: string[]; warnings: string[] } {
  const { tests, costs } = repository
  const plans = Array.from({ length: ROTATION_SHARES }, (_, share) =>
    planGate({ tests, costs: costs.normal, share, changes: [], affectedBy: () => [] }),
  )
  return {
    problems: [
      ...checkEveryTestRuns(repository, plans),
      ...checkDeclarations(repository),
      ...checkSourceIsCovered(repository),
      ...checkCosts(repository),
    ],
    warnings: [...checkShares(repository, plans)],
  }
}

function* checkEveryTestRuns({ files, tests }: Repository, plans: readonly GatePlan[]) {
  for (const file of files) {
    if (/\.(test|spec)\.[cm]?[jt]sx?$/.test(file) && file !== MUTANTS_FILE && !tests.includes(file))
      yield `${file} belongs to no tier. Name it *.test.ts, and put it under test or examples.`
  }
  // `checkShares` warns about the tests that are over the budget.
  const reached = new Set(plans.flatMap((plan) => [...selectedBy(plan), ...plan.overBudget]))
  for (const test of tests) {
    if (!isQuick(test) && !reached.has(test))
      yield `The gate's rotation never reaches ${test}. Fix planGate in test/runner/gate.ts.`
  }
  for (const test of SMOKE_TESTS) {
    if (!tests.includes(test))
      yield `The smoke test ${test} does not exist. Update SMOKE_TESTS in test/runner/gate.ts.`
  }
}

function* checkDeclarations({ files, tests, coveredBy }: Repository) {
  const checked = new Set<string>()
  for (const test of tests) {
    const patterns = coveredBy(test)
    if (patterns.length === 0 && !isLight(test))
      yield `${test} does not say what it covers. Add a line such as "// @covers src/net" above its imports.`
    for (const pattern of patterns) {
      if (!checked.has(pattern) && matching(files, pattern).length === 0)
        yield `${test} covers ${pattern}, which is no feature and matches no file. Correct its @covers line, or test/runner/features.ts.`
      checked.add(pattern)
    }
  }
}

function* checkSourceIsCovered({ files, tests, coveredBy }: Repository) {
  const sources = files.filter((file) => /^(src|apps)\//.test(file) && isModule(file))
  const patterns = new Set(tests.filter((test) => partOf(test).startsProgram).flatMap(coveredBy))
  const covered = new Set([...patterns].flatMap((pattern) => matching(sources, pattern)))
  const uncovered = sources.filter((file) => !covered.has(file))
  for (const [folder, inFolder] of Map.groupBy(uncovered, dirname))
    yield `No test of real processes covers ${inFolder.join(', ')}. Add ${folder} to the @covers line of a test that uses it.`
}

function* checkCosts({ tests, costs }: Repository) {
  for (const test of tests) {
    if (!isLight(test) && !isMutant(test) && costs.normal[test] === undefined)
      yield `${test} has no recorded cost. Run: npm test -- --record ${test}`
  }
  const gateSeconds = baseSeconds(tests, costs.normal) + RESERVED_FOR_CHANGES_SECONDS
  if (gateSeconds > BUDGET_SECONDS) {
    yield `The gate needs ${formatMinutes(gateSeconds)} even without its rotation, but its budget is ${formatMinutes(BUDGET_SECONDS)}. ` +
      'Rename a costly quick test to *.slow.test.ts, or shorten a smoke test.'
  }
  for (const part of PARTS.filter(({ mayTakeLonger }) => !mayTakeLonger)) {
    const seconds = estimateSeconds(
      tests.filter((test) => partOf(test) === part),
      costs.full,
    )
    if (seconds > FULL_PART_SECONDS) {
      yield `The part ${part.name} of the full tier needs ${formatMinutes(seconds)}, but may take ${formatMinutes(FULL_PART_SECONDS)}. ` +
        'Split it in test/runner/parts.ts.'
    }
  }
}

function* checkShares({ costs }: Repository, plans: readonly GatePlan[]) {
  for (const { share, seconds, overBudget } of plans) {
    const gateSeconds =
      seconds + estimateSeconds(overBudget, costs.normal) + RESERVED_FOR_CHANGES_SECONDS
    if (gateSeconds <= BUDGET_SECONDS) continue
    const leftOut = overBudget.length === 0 ? '' : `, and leaves out ${overBudget.join(', ')}`
    yield `With share ${share + 1} of the rotation, the gate needs ${formatMinutes(gateSeconds)}, but its budget is ${formatMinutes(BUDGET_SECONDS)}. ` +
      `It has less time for recent changes${leftOut}. Split the share's longest test, or raise ROTATION_SHARES in test/runner/gate.ts.`
  }
}

if (import.meta.main) {
  const { problems, warnings } = checkTiers({
    files: filesOf(ROOT),
    tests: allTests(),
    costs: { normal: readCosts('normal'), full: readCosts('full') },
    coveredBy: (test) => coveredBy(ROOT, test),
  })
  for (const warning of warnings) console.error(`warning: ${warning}`)
  for (const problem of problems) console.error(problem)
  process.exitCode = problems.length === 0 ? 0 : 1
}
