/**
 * The test runner. It runs parts in order, and prints the totals on its last line.
 *
 *   node test/run.ts          the quick parts (`npm test`)
 *   node test/run.ts --full   all other parts (`npm run test:full`)
 *   node test/run.ts WORD...  the part named WORD or, if there is none, the files whose path contains WORD
 *   node test/run.ts --list   prints the names of the parts
 *
 * `--changed [REF]` runs the files, of any part, that the changes since the merge base with REF (default: main) can
 * affect. `--full` and words narrow that, and `--list` prints the files instead.
 */

import { cpSync, globSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { run } from 'node:test'
import { parseArgs } from 'node:util'
import { buildLibraries, buildProgram } from '../build.ts'
import { runChecks } from './architecture/check.ts'
import { changedSince, isCommit } from './changed/git.ts'
import { selectTests } from './changed/select.ts'
import { batchesOf, NODE_FLAGS, PARTS, type Part, partOf } from './parts.ts'
import { HAS_IDLE_PRIORITY } from './support/idle.ts'
import { BUILT } from './support/program.ts'

const ROOT = join(import.meta.dirname, '..')
const CACHE = join(ROOT, 'node_modules/.cache')
/** `PLASMA_LONG` makes some tests run much longer. */
const TIMEOUT_FACTOR = process.env.PLASMA_LONG === undefined ? 1 : 30
/** Files that take at least this long are listed after their part. */
const SLOW_SECONDS = 10
/** So much of each error is repeated after the last part, because a long log is often cut to its end. */
const REPEATED_LENGTH = 1000
const RESULTS = ['passed', 'failed', 'skipped'] as const

type Counts = Record<(typeof RESULTS)[number], number>

interface FileTime {
  readonly file: string
  readonly seconds: number
}

const {
  values: flags,
  positionals: words,
  tokens,
} = parseArgs({
  options: {
    changed: { type: 'boolean', default: false },
    full: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
  },
  allowPositionals: true,
  tokens: true,
})
const partNames = ['check', ...PARTS.map(({ name }) => name)]
const ref = flags.changed ? takeRef() : undefined
const hasCheck = words.length === 0 ? !flags.full : words.includes('check')
const requested = globSync('{examples,test}/**/*.test.ts', { cwd: ROOT }).filter(isRequested).sort()
if (requested.length === 0 && !hasCheck) {
  console.error(`no test matches ${words.join(' ')}; the parts are ${partNames.join(', ')}`)
  process.exit(1)
}
const selected = ref === undefined ? requested : await affectedSince(ref)
if (flags.list) {
  console.log((flags.changed ? selected : partNames).join('\n'))
  process.exit(0)
}

mkdirSync(CACHE, { recursive: true })
// Hundreds of processes load the same modules. Sharing compiled code saves a third of their time.
process.env.NODE_COMPILE_CACHE ??= join(CACHE, 'tests')
const total: Counts = { passed: 0, failed: 0, skipped: 0 }
const failures: string[] = []

if (hasCheck) await report('check', check)
const inBackground = PARTS.filter(({ background }) => background && HAS_IDLE_PRIORITY)
const inForeground = PARTS.filter((part) => !inBackground.includes(part))
await Promise.all([runParts(inBackground), runParts(inForeground)])

if (failures.length > 0) console.log(`\nfailed:\n${failures.map((name) => `  ${name}`).join('\n')}`)
console.log(`\n${summary(total)}`)
process.exit(total.failed === 0 ? 0 : 1)

/** Removes the word after `--changed` from the words, if it names a commit and no part. */
function takeRef(): string {
  const next = tokens[tokens.findIndex((t) => t.kind === 'option' && t.name === 'changed') + 1]
  if (next?.kind !== 'positional' || partNames.includes(next.value) || !isCommit(ROOT, next.value))
    return 'main'
  words.splice(words.indexOf(next.value), 1)
  return next.value
}

function isRequested(file: string): boolean {
  const { name, quick = false } = partOf(file) as Part
  if (words.length === 0) return flags.full ? !quick : quick || flags.changed
  return words.some((word) => (partNames.includes(word) ? word === name : file.includes(word)))
}

/** Prints why it has chosen the files, and how many of each part. */
async function affectedSince(commit: string): Promise<string[]> {
  const { tests, reasons } = await selectTests(ROOT, changedSince(ROOT, commit), requested)
  const counts = PARTS.flatMap((part) => {
    const { length } = tests.filter((file) => partOf(file) === part)
    return length === 0 ? [] : `${part.name} ${length}`
  })
  const heading = `the changes since ${commit} affect ${tests.length} of ${requested.length} test files`
  console.error([heading, ...reasons, `parts: ${counts.join(', ') || 'none'}`].join('\n  '))
  return tests
}

async function runParts(parts: readonly Part[]): Promise<void> {
  for (const part of parts) {
    const files = selected.filter((file) => partOf(file) === part)
    if (files.length > 0) await report(part.name, (counts) => runPart(part, files, counts))
  }
}

/** Runs a part, and prints its counts and its time. */
async function report(name: string, work: (counts: Counts) => Promise<void>): Promise<void> {
  console.log(`— ${name}`)
  const [counts, startMs] = [{ passed: 0, failed: 0, skipped: 0 }, performance.now()]
  await work(counts)
  console.log(`  ${name}: ${summary(counts)} (${secondsSince(startMs)} s)`)
  for (const result of RESULTS) total[result] += counts[result]
}

function summary(counts: Counts): string {
  return RESULTS.map((result) => `${counts[result]} ${result}`).join(', ')
}

function fail(counts: Counts, description: string): void {
  counts.failed++
  failures.push(description)
}

async function check(counts: Counts): Promise<void> {
  for (const { name, passed } of await runChecks()) {
    if (passed) counts.passed++
    else fail(counts, `check: ${name}`)
  }
}

async function runPart(part: Part, files: readonly string[], counts: Counts): Promise<void> {
  if (part.needsBuild) process.env[BUILT] ??= await buildPackage()
  const queue = batchesOf(part, files)
  const timeoutMs = TIMEOUT_FACTOR * part.timeoutMinutes * 60_000
  const times: FileTime[] = []
  const runLane = async (lane: number): Promise<void> => {
    for (let batch = queue.shift(); batch !== undefined; batch = queue.shift()) {
      times.push(...(await runBatch(batch, timeoutMs, lane, counts)))
    }
  }
  await Promise.all(Array.from({ length: part.concurrency }, (_, lane) => runLane(lane)))
  for (const { file, seconds } of times.sort((a, b) => b.seconds - a.seconds)) {
    if (seconds >= SLOW_SECONDS) console.log(`${String(seconds).padStart(6)} s  ${file}`)
  }
}

/** Builds the program as `npm pack` does. Returns its directory. */
async function buildPackage(): Promise<string> {
  const directory = join(CACHE, 'package')
  rmSync(directory, { recursive: true, force: true })
  await buildProgram(directory)
  await buildLibraries(directory)
  // Actor files in this tree import the package by its name, which that program resolves to this tree's `dist`.
  await buildLibraries(ROOT)
  for (const path of ['bin', 'package.json']) {
    cpSync(join(ROOT, path), join(directory, path), { recursive: true })
  }
  return directory
}

/** Runs files in one process, which is killed if it exceeds the time limit. Returns those that have ended. */
async function runBatch(
  files: readonly string[],
  timeoutMs: number,
  lane: number,
  counts: Counts,
): Promise<FileTime[]> {
  const timeout = AbortSignal.timeout(timeoutMs)
  const stream = run({
    ...(files.length === 1 ? { files } : { files: ['test/batch.ts'], argv: files }),
    cwd: ROOT,
    signal: timeout,
    execArgv: NODE_FLAGS,
    env: { ...process.env, PLASMA_TEST_LANE: String(lane) },
  })
  const ended: FileTime[] = []
  let startMs = performance.now()
  stream.on('test:complete', ({ name, nesting }) => {
    if (nesting > 0 || !files.includes(name)) return
    ended.push({ file: name, seconds: secondsSince(startMs) })
    startMs = performance.now()
  })
  stream.on('test:pass', (event) => {
    if (event.details.type !== 'suite') counts[isSkipped(event) ? 'skipped' : 'passed']++
  })
  stream.on('test:fail', (event) => {
    const { error } = event.details
    // The subtest that failed has already been counted.
    if ('failureType' in error && error.failureType === 'subtestsFailed') return
    if (isSkipped(event)) {
      counts.skipped++
      return
    }
    const location = `${event.file}:${event.line ?? ''}`.replace(`${ROOT}/`, '')
    const title = `${location} ${event.name}`
    const cause: unknown = error.cause ?? error
    const text = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
    const indented = text.replace(/^/gm, '      ')
    console.log(`  ✗ ${title}\n${indented}`)
    if (files.length > 1) console.log(`      in test/batch.ts ${files.join(' ')}`)
    fail(counts, `${title}\n${indented.slice(0, REPEATED_LENGTH)}`)
  })
  stream.on('test:diagnostic', ({ message }) => {
    // This is all that Node says about an error after the end of its test.
    if (message.startsWith('Error:')) console.log(`  ${message}`)
  })
  stream.on('test:stderr', ({ message }) => process.stderr.write(message))
  stream.on('test:stdout', ({ message }) => process.stdout.write(message))
  await new Promise((resolve) => stream.on('end', resolve).on('error', resolve).resume())
  const unfinished = files.filter((file) => !ended.some((each) => each.file === file))
  if (unfinished.length > 0 || timeout.aborted) {
    const cause = timeout.aborted ? `was killed after ${timeoutMs / 1000} s` : 'ended early'
    fail(
      counts,
      `the process of ${files.join(' ')} ${cause}, in ${unfinished[0] ?? 'none of them'}`,
    )
  }
  return ended
}

function isSkipped({ skip, todo }: { skip?: string | boolean; todo?: string | boolean }): boolean {
  return skip !== undefined || todo !== undefined
}

function secondsSince(startMs: number): number {
  return Math.round((performance.now() - startMs) / 1000)
}
