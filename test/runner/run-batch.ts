/** Runs one batch of tests in a child process with `node:test`, and collects the result of each. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { run } from 'node:test'
import { inspect } from 'node:util'
import { LOG_DIRECTORY, readLogTails } from '../support/process-logs.ts'
import { isMutant, MUTANTS_FILE, ROOT } from './parts.ts'
import type { Failure, TestResult } from './report.ts'

/** The flags of Node.js with which every test file runs. */
export const NODE_FLAGS: readonly string[] = [
  // The applications import this package by its name.
  '--conditions=plasma-source',
  `--import=${import.meta.resolve('../../bin/imports.js')}`,
  `--import=${import.meta.resolve('../support/property-seed.ts')}`,
]

export interface BatchOptions {
  /** The process is killed after this time. */
  readonly timeoutMs: number
  /** Batches that run at the same time have different lanes, and so use different ports. */
  readonly lane: number
  /** Is called as soon as a test case fails. */
  readonly onFailure: (failure: Failure) => void
}

/** Returns a result for each test, also for one that never began because the process had ended. */
export async function runBatch(
  tests: readonly string[],
  options: BatchOptions,
): Promise<TestResult[]> {
  const logs = mkdtempSync(join(tmpdir(), 'plasma-test-logs-'))
  const timeout = AbortSignal.timeout(options.timeoutMs)
  const stream = run({
    ...entryOf(tests),
    cwd: ROOT,
    signal: timeout,
    execArgv: NODE_FLAGS,
    env: { ...process.env, PLASMA_TEST_LANE: String(options.lane), [LOG_DIRECTORY]: logs },
  })

  const results = new Map(
    tests.map((test): [string, TestResult] => [test, { test, passed: 0, failed: 0, skipped: 0 }]),
  )
  // The event of a test case names the module that defines it, which may be a helper. But cases are reported in order,
  // so each belongs to the test whose start was reported last.
  let current = results.get(tests[0] as string) as TestResult
  let lastEndMs = performance.now()
  function fail(result: TestResult, title: string, error: string): void {
    result.failed++
    options.onFailure({ test: result.test, title, error, batch: tests, logs: readLogTails(logs) })
  }

  stream.on('test:start', ({ name }) => {
    current = results.get(name) ?? current
  })
  stream.on('test:complete', ({ name, details }) => {
    const result = results.get(name)
    if (result === undefined) return
    // The duration that Node.js reports for a file leaves out the loading of its modules.
    const ms = isMutant(name) ? details.duration_ms : performance.now() - lastEndMs
    result.seconds = Math.ceil(ms / 100) / 10
    lastEndMs = performance.now()
  })
  stream.on('test:pass', (event) => {
    if (event.details.type !== 'suite') current[isSkipped(event) ? 'skipped' : 'passed']++
  })
  stream.on('test:fail', (event) => {
    const { error } = event.details
    // The subtest that failed has already been counted.
    if ('failureType' in error && error.failureType === 'subtestsFailed') return
    const title = `${event.name} (${relative(ROOT, event.file ?? current.test)}:${event.line})`
    if (isSkipped(event)) current.skipped++
    else
      fail(
        current,
        title,
        [describeError(error.cause ?? error), ...errorOutput.splice(0)].join('\n'),
      )
  })

  // If a file does not load, or throws after its test has ended, only this output has the cause.
  const errorOutput: string[] = []
  function printError(text: string): void {
    console.error(text)
    if (errorOutput.push(text) > 20) errorOutput.shift()
  }
  stream.on('test:diagnostic', ({ message }) => message.startsWith('Error:') && printError(message))
  stream.on('test:stderr', ({ message }) => printError(message.trimEnd()))
  stream.on('test:stdout', ({ message }) => process.stdout.write(message))
  await new Promise((resolve) => stream.on('end', resolve).on('error', resolve).resume())

  const unfinished = [...results.values()].find(({ seconds }) => seconds === undefined)
  if (unfinished !== undefined || timeout.aborted) {
    const result = unfinished ?? current
    const cause = timeout.aborted ? `was killed after ${options.timeoutMs / 1000} s` : 'ended early'
    fail(result, `The process of ${result.test} ${cause}`, errorOutput.join('\n'))
  }
  rmSync(logs, { recursive: true, force: true })
  return [...results.values()]
}

/** Returns the file that the process runs, and its arguments. */
function entryOf(tests: readonly string[]): { files: readonly string[]; argv?: readonly string[] } {
  if (tests.some(isMutant)) return { files: [MUTANTS_FILE], argv: tests }
  return tests.length === 1
    ? { files: tests }
    : { files: ['test/runner/batch-main.ts'], argv: tests }
}

const isSkipped = ({ skip, todo }: { skip?: string | boolean; todo?: string | boolean }): boolean =>
  skip !== undefined || todo !== undefined

function describeError(error: unknown): string {
  if (error instanceof Error) return error.stack ?? error.message
  return typeof error === 'string' ? error : inspect(error)
}
