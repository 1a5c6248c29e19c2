/**
 * The check of the test tiers in `npm run check`. Since the gate runs only some tests, it must be certain that no test
 * is forgotten, that every source file selects a test, and that the tiers fit into their time.
 */

import { dirname } from 'node:path'
import { type Costs, estimateSeconds, formatMinutes, type Load, readCosts } from './costs.ts'
import { coveredBy } from './covers.ts'
import {
  BUDGET_SECONDS,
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

/** Returns a message for each problem, which says how to fix it. */
export function checkTiers(repository: Repository): string[] {
  const { tests, costs } = repository
  const plans = Array.from({ length: ROTATION_SHARES }, (_, commitCount) =>
    planGate({ tests, costs: costs.normal, commitCount, changes: [], affectedBy: () => [] }),
  )
  return [
    ...checkEveryTestRuns(repository, plans),
    ...checkDeclarations(repository),
    ...checkSourceIsCovered(repository),
    ...checkCosts(repository, plans),
  ]
}

function* checkEveryTestRuns({ files, tests }: Repository, plans: readonly GatePlan[]) {
  for (const file of files) {
    if (/\.(test|spec)\.[cm]?[jt]sx?$/.test(file) && file !== MUTANTS_FILE && !tests.includes(file))
      yield `${file} belongs to no tier. Name it *.test.ts, and put it under test or examples.`
  }
  const reached = new Set(plans.flatMap(selectedBy))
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

function* checkCosts({ tests, costs }: Repository, plans: readonly GatePlan[]) {
  for (const test of tests) {
    if (!isLight(test) && !isMutant(test) && costs.normal[test] === undefined)
      yield `${test} has no recorded cost. Run: npm test -- --record ${test}`
  }
  const gateSeconds =
    Math.max(...plans.map(({ seconds }) => seconds)) + RESERVED_FOR_CHANGES_SECONDS
  if (gateSeconds > BUDGET_SECONDS) {
    yield `The gate needs ${formatMinutes(gateSeconds)}, but its budget is ${formatMinutes(BUDGET_SECONDS)}. ` +
      'Rename a costly quick test to *.slow.test.ts, split the longest test, or raise ROTATION_SHARES in test/runner/gate.ts.'
  }
  for (const part of PARTS) {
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

if (import.meta.main) {
  const problems = checkTiers({
    files: filesOf(ROOT),
    tests: allTests(),
    costs: { normal: readCosts('normal'), full: readCosts('full') },
    coveredBy: (test) => coveredBy(ROOT, test),
  })
  for (const problem of problems) console.error(problem)
  process.exitCode = problems.length === 0 ? 0 : 1
}
