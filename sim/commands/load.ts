/** Loads what the command line names: suites and schedule files. */

import { existsSync, readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { preferSources } from '../../src/package/own-files.ts'
import type { FuzzedSuite } from '../engine/failure/fuzz.ts'
import { parseSchedule } from '../engine/faults/parse.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { runSchedule, SUITES, scheduleForSeed } from '../suites.ts'
import type { DefinedSimulation } from '../user/define.ts'
import { describeThrown, withUserFrames } from '../user/user-stack.ts'
import type { Vacuity } from '../user/vacuity.ts'
import { watched } from '../user/watchdog.ts'
import { UsageError } from './arguments.ts'
import { shellCommand } from './output.ts'

/** `name` is a built-in suite, or the path of a module that exports a simulation. */
export async function loadSuite(name = 'chainfire'): Promise<FuzzedSuite> {
  const suite = SUITES.find((each) => each === name)
  if (suite !== undefined) {
    return {
      name,
      run: (schedule, options) => runSchedule(schedule, { ...options, watch: watched }),
      scheduleForSeed: (seed) => scheduleForSeed(suite, seed),
      replay: (file) => shellCommand('plasma', 'sim', 'run', file),
    }
  }
  if (existsSync(name)) return loadModule(name)
  throw new UsageError(
    `unknown suite ${name}; give one of ${SUITES.join(', ')}, or the path of a module`,
  )
}

/** Goes by shape, because the module imports another copy of the simulator than this program's. */
async function loadModule(path: string): Promise<FuzzedSuite> {
  preferSources()
  const module: { default?: Partial<DefinedSimulation> } = await import(
    pathToFileURL(path).href
  ).catch((error: unknown) => {
    throw new UsageError(withUserFrames(`cannot load ${path}: ${describeThrown(error)}`, error))
  })
  const { run, scheduleForSeed } = module.default ?? {}
  if (typeof run !== 'function' || typeof scheduleForSeed !== 'function') {
    throw new UsageError(`${path} has no simulation; add export default defineSimulation({ … })`)
  }
  return {
    name: path,
    run,
    scheduleForSeed,
    replay: (file) => shellCommand('plasma', 'sim', 'run', file, '--suite', path),
  }
}

/** Throws `UsageError` if the runs of a user's simulation passed only because they test nothing. */
export function rejectVacuous(suite: string | undefined, vacuity: Vacuity): void {
  const problem = vacuity.problem ?? (vacuity.runs > 1 ? vacuity.unreached : undefined)
  if (problem === undefined || isBuiltIn(suite)) return
  throw new UsageError(`${suite}: invalid simulation: ${problem}`)
}

const isBuiltIn = (suite: string | undefined): boolean =>
  suite === undefined || SUITES.some((name) => name === suite)

/** `suite` is the value of `--suite`. Throws `ScheduleError` or `UsageError`. */
export function readSchedule(path: string, suite?: string): Schedule {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new UsageError(`${path}: ${code === 'ENOENT' ? 'no such file' : message}`)
  }
  const schedule = parseSchedule(path, text)
  // The built-in actors would run it, and pass.
  const { custom, realtime, calls, workflows, workers, expiry } = schedule.workload
  if (custom && !realtime && !calls && !workflows && !workers && !expiry && isBuiltIn(suite)) {
    throw new UsageError(
      `${path} needs your own simulation; add --suite MODULE, or run your test with PLASMA_SIM_SCHEDULE=${shellCommand(path)}`,
    )
  }
  return schedule
}
