/** Loads what the command line names: suites and schedule files. */

import { readFileSync } from 'node:fs'
import type { FuzzedSuite } from '../engine/failure/fuzz.ts'
import { parseSchedule } from '../engine/faults/parse.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { runSchedule, SUITES, scheduleForSeed } from '../suites.ts'
import { UsageError } from './arguments.ts'
import { shellCommand } from './output.ts'

/** `name` is a built-in suite, or the path of a module that exports a simulation. */
export async function loadSuite(name = 'chainfire'): Promise<FuzzedSuite> {
  const suite = SUITES.find((each) => each === name)
  if (suite !== undefined) {
    return {
      name,
      run: runSchedule,
      scheduleForSeed: (seed) => scheduleForSeed(suite, seed),
      replay: (file) => shellCommand('plasma', 'sim', 'run', file),
    }
  }
  throw new UsageError(
    `unknown suite ${name}; give one of ${SUITES.join(', ')}, or the path of a module`,
  )
}

/** Throws `ScheduleError` or `UsageError`. */
export function readSchedule(path: string): Schedule {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new UsageError(`${path}: ${code === 'ENOENT' ? 'no such file' : message}`)
  }
  return parseSchedule(path, text)
}
