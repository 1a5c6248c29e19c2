/** The parts of the test suite. */

import { readFileSync } from 'node:fs'
import { join, matchesGlob } from 'node:path'

/** The most test files that can run at a time: see `support/ports.ts`. */
export const MAX_LANES = 3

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
  /** The most files that share a process, one after the other. Default: 1. */
  readonly batchSize?: number
  /** The time limit for one process. */
  readonly timeoutMinutes: number
  /** `npm test` runs it. */
  readonly quick?: boolean
  /** The tests start the program, so it is built first. The bundle starts faster than the sources. */
  readonly needsBuild?: boolean
  /** It runs beside the other parts. It must use no port, and only idle cores: see `support/idle.ts`. */
  readonly background?: boolean
}

/** Most of these files take less time than loading and compiling the modules that they share. */
const QUICK = { batchSize: 20, timeoutMinutes: 6, quick: true }
const PROCESSES = { timeoutMinutes: 15, needsBuild: true }

/** In running order. */
export const PARTS: readonly Part[] = [
  { name: 'units', files: '**', concurrency: 3, ...QUICK },
  { name: 'sim', files: 'test/sim/**', concurrency: 2, ...QUICK },
  { name: 'actors', files: 'test/{actors,workflows}/**', concurrency: 2, ...QUICK },
  { name: 'api', files: 'test/api/**', concurrency: 3, ...QUICK },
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
    timeoutMinutes: 90,
    background: true,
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

/** A file with any of these gets a process of its own. */
const UNSHARED = [
  // A replay finds its test by the full name, which a batch would change.
  /[ (]simulate\(/,
  // They must see modules being loaded.
  /registerHooks|'\.\/generate\.ts'/,
  // They measure or change the process.
  /memoryUsage|support\/garbage\.ts|OTEL_| mock\.method|input-pacer\.ts/,
  // Its guards replace the clock and the timers for good.
  /sim\/index\.ts/,
]

function canShare(file: string): boolean {
  const text = readFileSync(join(import.meta.dirname, '..', file), 'utf8')
  return !UNSHARED.some((pattern) => pattern.test(text))
}

/** Divides files among processes, in running order. The last batches are smaller, so that the lanes end together. */
export function batchesOf(
  { batchSize = 1, concurrency }: Part,
  files: readonly string[],
): string[][] {
  const sorted = files.toSorted((a, b) => Number(LONGEST.test(b)) - Number(LONGEST.test(a)))
  const { alone = [], shared = [] } = Object.groupBy(sorted, (file) =>
    batchSize > 1 && canShare(file) ? 'shared' : 'alone',
  )
  const batches = alone.map((file) => [file])
  while (shared.length > 0) {
    batches.push(shared.splice(0, Math.min(batchSize, Math.ceil(shared.length / concurrency))))
  }
  return batches
}
