/** Chooses the real suite for a schedule that needs no simulation of a user. */

import { UsageError } from '../commands/arguments.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import { configuredSuite } from './configured-suite.ts'
import { iamSuite } from './iam-suite.ts'
import type { RealOutput, RealReport } from './report.ts'
import { runReal } from './run.ts'
import { storeSuite } from './store-suite.ts'

export function runBuiltIn(schedule: Schedule, output: RealOutput): Promise<RealReport> {
  if (schedule.workload.actors)
    throw new UsageError(
      `${schedule.name}: --real runs only the workloads of Chainfire, FlareDB and IAM`,
    )
  if (schedule.cluster.configured) return runReal(schedule, configuredSuite(schedule), output)
  return runReal(schedule, schedule.cluster.iam ? iamSuite(schedule) : storeSuite(schedule), output)
}
