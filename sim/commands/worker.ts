/** The entry point of the threads in a `RunPool`. */

import type { Schedule } from '../engine/faults/schedule.ts'
import type { RunReport } from '../engine/report.ts'
import type { RunOptions } from '../engine/run.ts'
import { loadSuite } from './load.ts'

export interface RunTask {
  readonly suite: string
  readonly schedule: Schedule
  readonly options: Pick<RunOptions, 'record'>
}

export default async function run({ suite, schedule, options }: RunTask): Promise<RunReport> {
  return (await loadSuite(suite)).run(schedule, options)
}
