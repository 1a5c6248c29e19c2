/**
 * The test runner. It runs the phases of a suite in order and prints the totals on its last line.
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

import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, dirname, join, matchesGlob } from 'node:path'
import { run } from 'node:test'
import type { TestEvent } from 'node:test/reporters'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { buildProgram } from '../build.ts'
import { runChecks } from './architecture/check.ts'
import { BUILT, DEFAULT_SHARDS, DEFAULT_SHARDS_MARKER } from './support/program.ts'

interface Stage {
  readonly name: string
  readonly suite: 'quick' | 'full'
  /** The time limit for one process. */
  readonly timeoutMinutes: number
  /** The tests start the program, so it is built first. The bundle starts faster than the sources. */
  readonly needsBuild?: boolean
  /** Files that leave `shards` at its default run twice, with 0 and with 2. */
  readonly variesShards?: boolean
}

const UNITS = { name: 'units', timeoutMinutes: 2 }
const SIM = { name: 'sim', timeoutMinutes: 4 }
const PROCESSES = { timeoutMinutes: 6, needsBuild: true }

const STAGES = {
  units: { ...UNITS, suite: 'quick' },
  sim: { ...SIM, suite: 'quick' },
  quickCluster: { ...PROCESSES, name: 'cluster', suite: 'quick', variesShards: true },
  slowUnits: { ...UNITS, suite: 'full', timeoutMinutes: 4 },
  slowSim: { ...SIM, suite: 'full' },
  cli: { ...PROCESSES, name: 'cli', suite: 'full' },
  cluster: { ...PROCESSES, name: 'cluster', suite: 'full', variesShards: true },
  timed: { ...PROCESSES, name: 'timed', suite: 'full', variesShards: true },
  compat: { ...PROCESSES, name: 'compat', suite: 'full', variesShards: true },
} satisfies Record<string, Stage>

/** A lane runs one file at a time: any file, or only those in `MOSTLY_WAITING`. */
type Lane = 'any' | 'waiting'

interface Phase {
  readonly stages: readonly Stage[]
  /** At most 3: see `support/ports.ts`. */
  readonly lanes: readonly Lane[]
}

/** In running order. The stages of a phase share its lanes, so that no lane waits for the end of a stage. */
const PHASES: readonly Phase[] = [
  { stages: [STAGES.sim, STAGES.units], lanes: ['any', 'any', 'any'] },
  { stages: [STAGES.quickCluster], lanes: ['any'] },
  { stages: [STAGES.slowSim], lanes: ['any', 'any'] },
  { stages: [STAGES.cli, STAGES.slowUnits, STAGES.cluster], lanes: ['any', 'any', 'waiting'] },
  // These tests assert time limits, so they must have the machine to themselves.
  { stages: [STAGES.timed], lanes: ['any'] },
  { stages: [STAGES.compat], lanes: ['any'] },
]

/** The first matching pattern gives a file its stage. All other files are unit tests. */
const PATTERNS: readonly (readonly [string, Stage])[] = [
  ['**/*.timed.test.ts', STAGES.timed],
  ['test/cluster/**/*.quick.test.ts', STAGES.quickCluster],
  ['test/cluster/**', STAGES.cluster],
  ['test/cli/**', STAGES.cli],
  // It has no time limit.
  ['test/compat/prometheus.test.ts', STAGES.cluster],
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
  'test/cluster/{environment,errors,iam-recover,identity,secret,wildcard,wiped}.test.ts',
  // Clients and commands.
  'test/cluster/{examples,flare-export,iam-records,skip-entry,tenants}.test.ts',
  // The size and the checksums of stored data.
  'test/cluster/{disk,fsck}.test.ts',
]

/** These start first, so that a phase does not end with one of them running alone. */
const LONGEST = [
  'test/sim/{smoke,runs.slow,flare.slow}.test.ts',
  'test/cli/{bench,pack}.test.ts',
  'test/cluster/{k8shost,turnover,vmc}.test.ts',
]

/** These use about half a core or less, because they wait for elections, leases and the like. */
const MOSTLY_WAITING = [
  'test/cluster/{doctor,examples,guides,iam-partition,iam-tokens,identity,join-nat,nat}.test.ts',
  'test/cluster/{quorum-loss,removed,turnover}.test.ts',
  'test/compat/prometheus.test.ts',
  'test/net/nat.slow.test.ts',
]

/**
 * Unit tests of one of these directories share a process, because loading and compiling the sources
 * takes a third of their time.
 */
const SHARING = 'test/{actors,api,base,core}/**'
const FILES_PER_PROCESS = 10
/** Hooks at the top level would apply to the other files, and those would disturb a measurement of the heap. */
const NEEDS_OWN_PROCESS = /^(before|after)(Each)?\(|queryObjects|memoryUsage|support\/garbage/m

/** One process. */
interface Job {
  readonly stage: Stage
  readonly files: readonly [string, ...string[]]
  /** The default for `shards`. */
  readonly shards: number
}

const ROOT = join(import.meta.dirname, '..')
const CACHE = join(ROOT, 'node_modules/.cache')
/** `PLASMA_LONG` makes some tests run much longer. */
const TIMEOUT_FACTOR = process.env.PLASMA_LONG === undefined ? 1 : 30
/** Files that take at least this long are listed after their phase. */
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

if (!flags.full && (words.length === 0 || words.includes('check') !== flags.except))
  await runCheckStage()
const allFiles = globSync('test/**/*.test.ts', { cwd: ROOT }).sort()
for (const { stages, lanes } of PHASES) {
  const jobs = stages.flatMap(jobsOf)
  if (jobs.length === 0) continue
  if (jobs.some(({ stage }) => stage.needsBuild)) process.env[BUILT] ??= await buildPackage()
  await runPhase(jobs, lanes)
}

if (total.passed + total.failed + total.skipped === 0) fail(`no test matches ${words.join(' ')}`)
if (failures.length > 0) console.log(`\nfailed:\n${failures.map((name) => `  ${name}`).join('\n')}`)
console.log(`\n${summary()}`)
process.exit(total.failed === 0 ? 0 : 1)

function stageOf(file: string): Stage {
  return PATTERNS.find(([pattern]) => matchesGlob(file, pattern))?.[1] ?? STAGES.units
}

function jobsOf(stage: Stage): Job[] {
  const jobs: Job[] = []
  const lastOf = new Map<string, string[]>()
  for (const file of allFiles.filter(
    (each) => stageOf(each) === stage && isSelected(each, stage),
  )) {
    const shares =
      stage === STAGES.units &&
      matchesGlob(file, SHARING) &&
      !NEEDS_OWN_PROCESS.test(readFileSync(join(ROOT, file), 'utf8'))
    const group = shares ? dirname(file).split('/', 3).join('/') : file
    const last = lastOf.get(group)
    if (last !== undefined && last.length < FILES_PER_PROCESS) last.push(file)
    else {
      const files: [string] = [file]
      lastOf.set(group, files)
      jobs.push({ stage, files, shards: 0 })
    }
  }
  return jobs
}

function isIn(patterns: readonly string[], { files }: Job): boolean {
  return patterns.some((pattern) => matchesGlob(files[0], pattern))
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

async function runCheckStage(): Promise<void> {
  console.log('— check')
  for (const { name, passed } of await runChecks()) {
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

async function runPhase(jobs: readonly Job[], lanes: readonly Lane[]): Promise<void> {
  console.log(`— ${[...new Set(jobs.map(({ stage }) => stage.name))].join(', ')}`)
  mkdirSync(CACHE, { recursive: true })
  const before = { ...total }
  const phaseStart = performance.now()
  const rank = (job: Job) => (isIn(LONGEST, job) ? 0 : 1)
  const queue = jobs.toSorted((a, b) => rank(a) - rank(b))
  const durations: { job: Job; seconds: number }[] = []

  /** The other lanes leave the files that mostly wait until the end. */
  const take = (lane: Lane): Job | undefined => {
    const index = queue.findIndex((job) => isIn(MOSTLY_WAITING, job) === (lane === 'waiting'))
    return index < 0 && lane === 'waiting' ? undefined : queue.splice(Math.max(0, index), 1)[0]
  }
  const runLane = async (lane: Lane, index: number): Promise<void> => {
    const marker = join(CACHE, `default-shards-${process.pid}-${index}`)
    for (let job = take(lane); job !== undefined; job = take(lane)) {
      const start = performance.now()
      await runJob(job, { PLASMA_TEST_LANE: String(index), [DEFAULT_SHARDS_MARKER]: marker })
      durations.push({ job, seconds: secondsSince(start) })
      const varies = job.stage.variesShards && job.shards === 0 && !isIn(NOT_REPEATED, job)
      if (varies && existsSync(marker)) queue.unshift({ ...job, shards: 2 })
      rmSync(marker, { force: true })
    }
  }
  await Promise.all(lanes.map(runLane))

  const slow = durations
    .filter(({ seconds }) => seconds >= SLOW_SECONDS)
    .sort((a, b) => b.seconds - a.seconds)
    .map(({ job, seconds }) => `${nameOf(job)} ${seconds} s`)
  if (slow.length > 0) console.log(`  slow: ${slow.join(', ')}`)
  console.log(`  ${summary(before)} (${secondsSince(phaseStart)} s)`)
}

function nameOf({ files: [first, ...others], shards }: Job): string {
  if (others.length > 0) return `${first} and ${others.length} more`
  return `${basename(first)}${shards === 0 ? '' : ` with ${shards} shards`}`
}

function secondsSince(startMs: number): number {
  return Math.round((performance.now() - startMs) / 1000)
}

/** The process is killed if it exceeds the time limit. */
function runJob({ stage, files, shards }: Job, env: NodeJS.ProcessEnv): Promise<void> {
  const [file, ...others] = files
  const stageTitle = stage.variesShards ? `${stage.name}, default shards ${shards}` : stage.name
  const timeoutMs = TIMEOUT_FACTOR * stage.timeoutMinutes * 60_000
  const imports = others.map((other) => `--import=${pathToFileURL(join(ROOT, other))}`)
  const timeout = flags['no-timeouts']
    ? new AbortController().signal
    : AbortSignal.timeout(timeoutMs)
  const stream = run({
    files: [file],
    cwd: ROOT,
    signal: timeout,
    // The applications import this package by its name.
    execArgv: ['--conditions=plasma-source', ...PRELOADS, ...imports],
    env: { ...process.env, ...env, [DEFAULT_SHARDS]: String(shards) },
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
        fail(`${files.join(', ')} did not finish within ${timeoutMs / 1000} s (${stageTitle})`)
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
