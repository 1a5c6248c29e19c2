/**
 * The test runner. It runs the stages of a suite in order and prints the totals on its last line.
 *
 *   node test/run.ts          the quick suite (`npm test`)
 *   node test/run.ts --full   all other tests (`npm run test:full`)
 *   node test/run.ts WORD...  from both suites, the stage named WORD or, if there is none, the files
 *                             whose path contains WORD
 *
 *   --full           with words, selects only from the full suite
 *   --except         runs all that the words do not select
 *   --no-timeouts    does not limit the time of a file, for a run at the lowest priority
 */

import { cpSync, existsSync, globSync, mkdirSync, rmSync } from 'node:fs'
import { basename, join, matchesGlob } from 'node:path'
import { run } from 'node:test'
import type { TestEvent } from 'node:test/reporters'
import { parseArgs } from 'node:util'
import { buildProgram } from '../build.ts'
import { runChecks } from './architecture/check.ts'
import { BUILT, DEFAULT_SHARDS, DEFAULT_SHARDS_MARKER } from './support/program.ts'

interface Stage {
  readonly name: string
  readonly suite: 'quick' | 'full'
  /** How many test files run at once. At most 3: see `support/ports.ts`. */
  readonly concurrency: number
  /** The time limit for one file. */
  readonly timeoutMinutes: number
  /** The tests start the program, so it is built first. The bundle starts faster than the sources. */
  readonly needsBuild?: boolean
  /** Files that leave `shards` at its default run twice, with 0 and with 2. */
  readonly variesShards?: boolean
}

const UNITS = { name: 'units', concurrency: 3, timeoutMinutes: 2 }
const SIM = { name: 'sim', concurrency: 2, timeoutMinutes: 4 }
const PROCESSES = { concurrency: 2, timeoutMinutes: 5, needsBuild: true }

/** In running order. */
const STAGES = {
  units: { ...UNITS, suite: 'quick' },
  sim: { ...SIM, suite: 'quick' },
  quickCluster: { ...PROCESSES, name: 'cluster', suite: 'quick', variesShards: true },
  slowUnits: { ...UNITS, suite: 'full', timeoutMinutes: 4 },
  slowSim: { ...SIM, suite: 'full' },
  cli: { ...PROCESSES, name: 'cli', suite: 'full' },
  cluster: { ...PROCESSES, name: 'cluster', suite: 'full', variesShards: true },
  // These tests assert time limits, so they must have the machine to themselves.
  timed: { ...PROCESSES, name: 'timed', suite: 'full', variesShards: true, concurrency: 1 },
  compat: { ...PROCESSES, name: 'compat', suite: 'full', variesShards: true, concurrency: 1 },
} satisfies Record<string, Stage>

/** The first matching pattern gives a file its stage. All other files are unit tests. */
const PATTERNS: readonly (readonly [string, Stage])[] = [
  ['**/*.timed.test.ts', STAGES.timed],
  ['test/cluster/**/*.quick.test.ts', STAGES.quickCluster],
  ['test/cluster/**', STAGES.cluster],
  ['test/cli/**', STAGES.cli],
  ['test/compat/**', STAGES.compat],
  // It waits in real time, which the slow simulations must not: see `.ci/run`.
  ['test/sim/html.slow.test.ts', STAGES.slowUnits],
  ['test/sim/**/*.slow.test.ts', STAGES.slowSim],
  ['test/sim/**', STAGES.sim],
  ['test/fuzz/**', STAGES.slowUnits],
  ['**/*.slow.test.ts', STAGES.slowUnits],
]

/** Not repeated with workers, because threads make no difference to what they test. */
const NOT_REPEATED = [
  // Startup and admission, which run on the main thread.
  'test/cluster/{environment,errors,iam-recover,identity,secret,wildcard}.test.ts',
  // Clients and commands.
  'test/cluster/{examples,iam-records,tenants}.test.ts',
  // The size and the checksums of stored data.
  'test/cluster/{disk,fsck}.test.ts',
]

/** These start first, so that a stage does not end with one of them running alone. */
const LONGEST = 'test/{cli/bench,cli/pack,cluster/turnover}.test.ts'

const ROOT = join(import.meta.dirname, '..')
const CACHE = join(ROOT, 'node_modules/.cache')
/** `PLASMA_LONG` makes some tests run much longer. */
const TIMEOUT_FACTOR = process.env.PLASMA_LONG === undefined ? 1 : 30
/** Files that take at least this long are listed after their stage. */
const SLOW_SECONDS = 10
/** Loaded before each test file: the launcher's import hooks and a fixed seed for property tests. */
const PRELOADS = ['../bin/imports.js', './support/property-seed.ts'].map(
  (path) => `--import=${new URL(path, import.meta.url)}`,
)

// Hundreds of processes load the same modules. Sharing compiled code saves a third of their time.
process.env.NODE_COMPILE_CACHE ??= join(CACHE, 'tests')

const { values: flags, positionals: words } = parseArgs({
  options: {
    full: { type: 'boolean', default: false },
    except: { type: 'boolean', default: false },
    'no-timeouts': { type: 'boolean', default: false },
  },
  allowPositionals: true,
})
const total = { passed: 0, failed: 0, skipped: 0 }
const failures: string[] = []

if (!flags.full && (words.length === 0 || words.includes('check') !== flags.except)) runCheckStage()
const allFiles = globSync('test/**/*.test.ts', { cwd: ROOT }).sort()
for (const stage of Object.values<Stage>(STAGES)) {
  const files = allFiles.filter((file) => stageOf(file) === stage && isSelected(file, stage))
  if (files.length === 0) continue
  if (stage.needsBuild) process.env[BUILT] ??= await buildPackage()
  const usedDefault = await runStage(stage, files, 0)
  const repeated = usedDefault.filter((file) => !NOT_REPEATED.some((p) => matchesGlob(file, p)))
  if (stage.variesShards && repeated.length > 0) await runStage(stage, repeated, 2)
}

if (total.passed + total.failed + total.skipped === 0) fail(`no test matches ${words.join(' ')}`)
if (failures.length > 0) console.log(`\nfailed:\n${failures.map((name) => `  ${name}`).join('\n')}`)
console.log(`\n${summary()}`)
process.exit(total.failed === 0 ? 0 : 1)

function stageOf(file: string): Stage {
  return PATTERNS.find(([pattern]) => matchesGlob(file, pattern))?.[1] ?? STAGES.units
}

function isSelected(file: string, stage: Stage): boolean {
  if (words.length === 0) return stage.suite === (flags.full ? 'full' : 'quick')
  if (flags.full && stage.suite !== 'full') return false
  const isStage = (word: string) => Object.values(STAGES).some(({ name }) => name === word)
  const matches = (word: string) => (isStage(word) ? word === stage.name : file.includes(word))
  return words.some(matches) !== flags.except
}

function fail(description: string): void {
  total.failed++
  failures.push(description)
}

/** Formats the counts accumulated since the snapshot `since`. */
function summary(since = { passed: 0, failed: 0, skipped: 0 }): string {
  const kinds = ['passed', 'failed', 'skipped'] as const
  return kinds.map((kind) => `${total[kind] - since[kind]} ${kind}`).join(', ')
}

function runCheckStage(): void {
  console.log('— check')
  for (const { name, passed } of runChecks()) {
    if (passed) total.passed++
    else fail(`check: ${name}`)
  }
}

/** Builds the program as `npm pack` does, without the client libraries. Returns its directory. */
async function buildPackage(): Promise<string> {
  const directory = join(CACHE, 'package')
  rmSync(directory, { recursive: true, force: true })
  await buildProgram(directory)
  for (const path of ['bin', 'package.json']) {
    cpSync(join(ROOT, path), join(directory, path), { recursive: true })
  }
  return directory
}

/** Runs the files with this default for `shards`. Returns those that started a node with it. */
async function runStage(stage: Stage, files: readonly string[], shards: number): Promise<string[]> {
  const title = stage.variesShards ? `${stage.name}, default shards ${shards}` : stage.name
  console.log(`— ${title}`)
  mkdirSync(CACHE, { recursive: true })
  const before = { ...total }
  const stageStart = performance.now()
  const rank = (file: string) => (matchesGlob(file, LONGEST) ? 0 : 1)
  const queue = files.toSorted((a, b) => rank(a) - rank(b))
  const durations: { file: string; seconds: number }[] = []
  const usedDefault: string[] = []

  const runLane = async (lane: number): Promise<void> => {
    const marker = join(CACHE, `default-shards-${process.pid}-${lane}`)
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const start = performance.now()
      await runFile(file, title, TIMEOUT_FACTOR * stage.timeoutMinutes * 60_000, {
        PLASMA_TEST_LANE: String(lane),
        [DEFAULT_SHARDS]: String(shards),
        [DEFAULT_SHARDS_MARKER]: marker,
      })
      durations.push({ file, seconds: secondsSince(start) })
      if (existsSync(marker)) usedDefault.push(file)
      rmSync(marker, { force: true })
    }
  }
  await Promise.all(Array.from({ length: stage.concurrency }, (_, lane) => runLane(lane)))

  const slow = durations
    .filter(({ seconds }) => seconds >= SLOW_SECONDS)
    .sort((a, b) => b.seconds - a.seconds)
    .map(({ file, seconds }) => `${basename(file)} ${seconds} s`)
  if (slow.length > 0) console.log(`  slow: ${slow.join(', ')}`)
  console.log(`  ${summary(before)} (${secondsSince(stageStart)} s)`)
  return usedDefault.sort()
}

function secondsSince(startMs: number): number {
  return Math.round((performance.now() - startMs) / 1000)
}

/** Runs one test file in its own process, which is killed if it exceeds the time limit. */
function runFile(
  file: string,
  stageTitle: string,
  timeoutMs: number,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  const timeout = flags['no-timeouts']
    ? new AbortController().signal
    : AbortSignal.timeout(timeoutMs)
  const stream = run({
    files: [file],
    cwd: ROOT,
    signal: timeout,
    // The applications import this package by its name.
    execArgv: ['--conditions=plasma-source', ...PRELOADS],
    env: { ...process.env, ...env },
  })
  let hasFailed = false
  stream.on('test:pass', (event) => {
    if (event.details.type !== 'suite') total[isSkipped(event) ? 'skipped' : 'passed']++
  })
  stream.on('test:fail', (event) => {
    const { error } = event.details
    // The subtest that failed has already been counted.
    if ('failureType' in error && error.failureType === 'subtestsFailed') return
    if (isSkipped(event)) {
      total.skipped++
      return
    }
    hasFailed = true
    const location = `${event.file ?? file}:${event.line ?? ''}`.replace(`${ROOT}/`, '')
    fail(`${location} ${event.name} (${stageTitle})`)
    const cause: unknown = error.cause ?? error
    const text = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
    console.log(`  ✗ ${location} ${event.name}\n${text.replace(/^/gm, '      ')}`)
  })
  stream.on('test:stderr', ({ message }) => process.stderr.write(message))
  stream.on('test:stdout', ({ message }) => process.stdout.write(message))
  return new Promise((resolve) => {
    const finish = (): void => {
      if (timeout.aborted && !hasFailed) {
        fail(`${file} did not finish within ${timeoutMs / 1000} s (${stageTitle})`)
      }
      resolve()
    }
    stream.on('end', finish).on('error', finish).resume()
  })
}

function isSkipped(
  event: Extract<TestEvent, { type: 'test:pass' | 'test:fail' }>['data'],
): boolean {
  return event.skip !== undefined || event.todo !== undefined
}
