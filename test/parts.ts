/** The parts of the test suite. */

import { spawnSync } from 'node:child_process'
import { matchesGlob } from 'node:path'

/** The most test files that can run at a time: see `support/ports.ts`. */
export const MAX_LANES = 3

/** Runs a command at the lowest priority, and kills it when its parent ends. Both programs are from util-linux. */
export const WHEN_IDLE = 'setpriv --pdeathsig KILL chrt --idle 0'
export const HAS_IDLE_PRIORITY: boolean = spawnSync('sh', ['-c', `${WHEN_IDLE} true`]).status === 0

/** Every test file runs with these. */
export const NODE_FLAGS: readonly string[] = [
  // The applications import this package by its name.
  '--conditions=plasma-source',
  `--import=${import.meta.resolve('../bin/imports.js')}`,
  `--import=${import.meta.resolve('./support/property-seed.ts')}`,
]

export interface Part {
  readonly name: string
  /** A file belongs to the last part whose pattern matches it. */
  readonly files: string
  /** The number of files that run at a time. */
  readonly concurrency: 1 | 2 | 3
  /** The time limit for one file. */
  readonly timeoutMinutes: number
  /** `npm test` runs it. */
  readonly quick?: boolean
  /** The tests start the program, so it is built first. The bundle starts faster than the sources. */
  readonly needsBuild?: boolean
  /** The later parts do not wait for it. It must use no port, and only idle cores: see `support/idle.ts`. */
  readonly background?: boolean
}

const PROCESSES = { timeoutMinutes: 15, needsBuild: true }

/** In running order. */
export const PARTS: readonly Part[] = [
  { name: 'units', files: '**', concurrency: 3, timeoutMinutes: 2, quick: true },
  { name: 'sim', files: 'test/sim/**', concurrency: 2, timeoutMinutes: 4, quick: true },
  {
    name: 'actors',
    files: 'test/{actors,workflows}/**',
    concurrency: 2,
    timeoutMinutes: 2,
    quick: true,
  },
  { name: 'api', files: 'test/api/**', concurrency: 3, timeoutMinutes: 2, quick: true },
  { name: 'slow', files: '{**/*.slow.test.ts,test/fuzz/**}', concurrency: 2, timeoutMinutes: 4 },
  {
    name: 'slow-sim',
    files: '{test/sim/**/*.slow.test.ts,examples/**}',
    concurrency: 2,
    timeoutMinutes: 10,
  },
  // It uses all cores itself, while the tests of real processes wait for elections and disks.
  {
    name: 'mutants',
    files: 'test/sim/mutants.slow.test.ts',
    concurrency: 1,
    timeoutMinutes: 75,
    background: HAS_IDLE_PRIORITY,
  },
  { name: 'cli', files: 'test/cli/**', concurrency: 2, ...PROCESSES },
  { name: 'cluster', files: 'test/cluster/**', concurrency: 2, ...PROCESSES },
  { name: 'quick-cluster', files: '**/*.quick.test.ts', concurrency: 1, ...PROCESSES, quick: true },
  // These two assert time limits, so nothing may compete with them.
  { name: 'timed', files: '**/*.timed.test.ts', concurrency: 1, ...PROCESSES },
  { name: 'compat', files: 'test/compat/**', concurrency: 1, ...PROCESSES },
]

export function partOf(file: string): Part | undefined {
  return PARTS.findLast(({ files }) => matchesGlob(file, files))
}

/** A core would be idle if one of these came last. */
const LONGEST =
  /\/(pack|shop|workers|web-examples|turnover|vmc|simulation\.slow|workflows\.slow|runs\.slow|durable\.slow|costly-shapes)\.test/

export const longestFirst = (files: readonly string[]): string[] =>
  files.toSorted((a, b) => Number(LONGEST.test(b)) - Number(LONGEST.test(a)))
