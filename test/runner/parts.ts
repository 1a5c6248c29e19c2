/**
 * Lists all tests, and divides them into *parts*: groups that run with the same settings.
 *
 * For the runner, a *test* is the smallest thing that it can select. That is a test file, which is
 * named by its path, or one mutant of the simulator, which is named `mutants/NAME`. The tests that
 * `npm test` runs are called *quick*, and all others *long*. docs/internals/tests.md describes the
 * tiers that are made of them.
 */

import { globSync } from 'node:fs'
import { join, matchesGlob } from 'node:path'
import { MUTANTS } from '../../sim/mutants/catalogue.ts'

export const ROOT = join(import.meta.dirname, '../..')

/** The file that runs the mutants whose names it gets as arguments. */
export const MUTANTS_FILE = 'test/sim/mutants.slow.test.ts'

export interface Part {
  readonly name: string
  /** A glob pattern. A test belongs to the last part whose pattern matches its name. */
  readonly pattern: string
  /**
   * The number of its tests that run at a time. `support/ports.ts` has separate ports for up to
   * three.
   */
  readonly concurrency: 1 | 2 | 3
  /** The time after which the runner kills one process of tests. */
  readonly timeoutMinutes: number
  /** True if `npm test` runs this part. */
  readonly isQuick?: boolean
  /**
   * True if the tests start Plasma as real processes. The runner then builds it first, because the
   * bundle starts faster.
   */
  readonly startsProgram?: boolean
  /**
   * True if one of its tests alone exceeds the time that a part of the full tier may take, so that
   * splitting the part would not help.
   */
  readonly mayTakeLonger?: boolean
}

/** The durable layer's tests are divided into the same folders as the others. */
const TESTS = '{test,test/durable}'

const QUICK = { timeoutMinutes: 6, isQuick: true }
const PROCESSES = { timeoutMinutes: 25, startsProgram: true }

/** The parts, in the order in which they run. */
export const PARTS: readonly Part[] = [
  { name: 'units', pattern: '**', concurrency: 3, ...QUICK },
  { name: 'api', pattern: `${TESTS}/api/**`, concurrency: 3, ...QUICK },
  { name: 'sim', pattern: `${TESTS}/sim/**`, concurrency: 2, ...QUICK },
  { name: 'actors', pattern: `${TESTS}/{actors,workflows}/**`, concurrency: 2, ...QUICK },
  { name: 'slow', pattern: '{**/*.slow.test.ts,test/fuzz/**}', concurrency: 2, timeoutMinutes: 6 },
  {
    name: 'slow-sim',
    pattern: `{${TESTS}/sim/**/*.slow.test.ts,examples/**}`,
    concurrency: 2,
    timeoutMinutes: 20,
  },
  // In the full tier, these tests run hundreds of seeds.
  {
    name: 'reach',
    pattern: 'test/sim/reach-*.slow.test.ts',
    concurrency: 2,
    timeoutMinutes: 30,
    mayTakeLonger: true,
  },
  { name: 'cli', pattern: `${TESTS}/cli/**`, concurrency: 2, ...PROCESSES },
  { name: 'docs', pattern: 'test/docs/**', concurrency: 2, ...PROCESSES },
  // This folder is split by the files' first letters, so that each third stays within the time
  // limit of a part.
  { name: 'cluster-a-d', pattern: `${TESTS}/cluster/**`, concurrency: 2, ...PROCESSES },
  { name: 'cluster-e-k', pattern: `${TESTS}/cluster/[e-k]*`, concurrency: 2, ...PROCESSES },
  { name: 'cluster-l-z', pattern: `${TESTS}/cluster/[l-z]*`, concurrency: 2, ...PROCESSES },
  // In the full tier, this test loads 2 GB into six nodes.
  {
    name: 'upgrade',
    pattern: 'test/cluster/upgrade-zones.test.ts',
    concurrency: 1,
    ...PROCESSES,
    mayTakeLonger: true,
  },
  {
    name: 'quick-cluster',
    pattern: '**/*.quick.test.ts',
    concurrency: 2,
    ...PROCESSES,
    isQuick: true,
  },
  // The tests of these two parts assert time limits, so nothing may compete with them for the
  // cores.
  { name: 'timed', pattern: '**/*.timed.test.ts', concurrency: 1, ...PROCESSES },
  { name: 'compat', pattern: 'test/compat/**', concurrency: 1, ...PROCESSES },
  { name: 'mutants', pattern: 'mutants/*', concurrency: 2, timeoutMinutes: 60 },
]

/** `matchesGlob` is slow, and planning a run asks for each test's part many times. */
const partsByTest = new Map<string, Part>()

export function partOf(test: string): Part {
  const part =
    partsByTest.get(test) ?? (PARTS.findLast(({ pattern }) => matchesGlob(test, pattern)) as Part)
  partsByTest.set(test, part)
  return part
}

export const isQuick = (test: string): boolean => partOf(test).isQuick === true

/**
 * Whether a test is quick and starts no node. Such tests can share a process, and their imports say
 * what they cover.
 */
export const isLight = (test: string): boolean => isQuick(test) && !partOf(test).startsProgram

export const isMutant = (test: string): boolean => partOf(test).name === 'mutants'

/** Returns the name of a mutant as a test. */
export const mutantTest = ({ name }: { readonly name: string }): string => `mutants/${name}`

/** Returns the names of all tests in the repository, sorted. */
export function allTests(): string[] {
  const files = globSync('{examples,test}/**/*.test.ts', { cwd: ROOT })
  return [...files.filter((file) => file !== MUTANTS_FILE), ...MUTANTS.map(mutantTest)].sort()
}
