/** Runs one batch of tests in a child process with `node:test`, and collects the result of each. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { run } from 'node:test'
import { LOG_DIRECTORY } from '../../src/local/process-log.ts'
import { BatchObserver } from './batch-observer.ts'
import { readLogTails } from './log-tails.ts'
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

  const observer = new BatchObserver(tests, stream, (failure) =>
    options.onFailure({ ...failure, logs: readLogTails(logs) }),
  )
  await new Promise((resolve) => stream.on('end', resolve).on('error', resolve).resume())
  const results = observer.finish(
    timeout.aborted ? `was killed after ${options.timeoutMs / 1000} s` : undefined,
  )
  rmSync(logs, { recursive: true, force: true })
  return results
}

/** Returns the file that the process runs, and its arguments. */
function entryOf(tests: readonly string[]): { files: readonly string[]; argv?: readonly string[] } {
  if (tests.some(isMutant)) return { files: [MUTANTS_FILE], argv: tests }
  return tests.length === 1
    ? { files: tests }
    : { files: ['test/runner/batch-main.ts'], argv: tests }
}
