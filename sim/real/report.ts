/** The result of a real run, as data and as text. */

import { plural } from '../../src/base/plural.ts'
import type { Schedule } from '../engine/faults/schedule.ts'
import {
  describeVerdict,
  formatFailure,
  mostSevereFirst,
  type RunReport,
  type Violation,
  verdictOf,
} from '../engine/report.ts'
import { checkLimits, formatService, measure, type ServiceMeasures } from '../engine/service.ts'
import {
  type Differences,
  differencesOf,
  formatDifferences,
  whyUnsupported,
} from './differences.ts'
import type { History } from './history.ts'
import { formatLevel } from './soak/level.ts'
import type { Samples } from './soak/samples.ts'

/** The results of a soak test's additions. */
export interface Added {
  readonly histories: readonly History[]
  readonly levels: ReturnType<Samples['levels']>
}

/** What was observed besides the calls. */
export interface Observed extends Partial<Added> {
  readonly violations: readonly Violation[]
  readonly leaderChangesUs: readonly number[]
  /** How often each kind of fault was injected. */
  readonly faults: Readonly<Record<string, number>>
  /** The steps that were attempted and had no effect. */
  readonly failedSteps: readonly Violation[]
  readonly approximated: readonly string[]
}

export interface RealReport
  extends Differences,
    Pick<Observed, 'levels'>,
    Pick<RunReport, 'name' | 'verdict' | 'faults' | 'violations'> {
  /** Why the absence of violations would prove nothing. */
  readonly doubts: readonly string[]
  readonly counts: {
    readonly operations: number
    readonly completed: number
    readonly indeterminate: number
  }
  readonly service: ServiceMeasures
}

/** Checks the history. */
export function reportOf(schedule: Schedule, history: History, observed: Observed): RealReport {
  const { name, expect, timeline } = schedule
  const histories = [history, ...(observed.histories ?? [])]
  const calls = histories.flatMap((each) => each.calls)
  const indeterminate = histories.reduce((sum, each) => sum + each.indeterminate, 0)
  const { leaderChangesUs, faults, failedSteps, levels } = observed
  const undecided = histories.flatMap((each) => each.check())
  const violations = mostSevereFirst([
    ...observed.violations,
    ...histories.flatMap((each) => each.violations),
    ...checkLimits(expect, { calls, leaderChangesUs }),
    ...(expect.allSteps ? failedSteps : []),
  ])
  const hasSteps =
    Object.keys(faults).length > 0 ||
    timeline.some((step) => step.fault.kind === 'call' && !whyUnsupported(step))
  const doubts = [
    ...undecided.map((key) => `the search for an order of the calls on ${key} gave up`),
    ...(calls.some(({ ok, write }) => ok && write) ? [] : ['no write succeeded']),
    ...(timeline.length > 0 && !hasSteps ? ['no step was applied'] : []),
  ]
  // A soak test is never simulated, so it has nothing to differ from.
  const { skipped, approximated } = levels
    ? { skipped: [], approximated: [] }
    : differencesOf(schedule)
  return {
    name,
    verdict: violations.length === 0 && doubts.length > 0 ? 'unknown' : verdictOf(violations),
    doubts,
    counts: {
      operations: calls.length,
      completed: calls.filter(({ ok }) => ok).length,
      indeterminate,
    },
    service: measure({ calls, leaderChangesUs }),
    faults,
    ...(levels && { levels }),
    skipped: [...skipped, ...failedSteps.map(({ message }) => message)],
    approximated: [...approximated, ...observed.approximated],
    violations,
  }
}

export function formatReport(report: RealReport): string {
  const { name, verdict, counts, service, violations } = report
  const faults = Object.entries(report.faults).map(([kind, times]) => `${kind} ${times}`)
  return [
    `${name}: ${describeVerdict(verdict)} on real processes`,
    ...report.doubts.map((doubt) => `  ${doubt}`),
    `  ${counts.operations} calls, ${plural(counts.indeterminate, 'write')} with an unknown outcome, ${plural(service.leaderChanges, 'leader change')}`,
    `  ${formatService(service)}`,
    `  faults: ${faults.join(', ') || 'none'}`,
    ...(report.levels ?? []).map((each) => `  ${each.resource}, ${each.of}: ${formatLevel(each)}`),
    ...formatDifferences(report),
    ...(violations.length > 0 ? [formatFailure(report)] : []),
  ].join('\n')
}
