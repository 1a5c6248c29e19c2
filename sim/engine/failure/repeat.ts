/** Repeats a run: to record it, and to find where it diverges if the repeat differs. */

import type { Schedule } from '../faults/schedule.ts'
import type { RunReport } from '../report.ts'
import type { RunSchedule } from '../run.ts'
import { explainedUntilUs } from '../trace/explanation.ts'
import type { Trace } from '../trace/types.ts'

const MAX_COMPARISONS = 3
const CONTEXT_ENTRIES = 4

/**
 * Repeats the run behind `report`, and returns the report with a trace that ends at the first
 * violation. If the repeat differs, the verdict is `non-determinism` and there is no trace.
 */
export async function recordRun(
  run: RunSchedule,
  schedule: Schedule,
  report: RunReport,
  replay: string,
): Promise<RunReport> {
  const [first] = report.violations
  const repeat = await run(schedule, { record: { untilUs: first && explainedUntilUs(first) } })
  if (!isSameRun(report, repeat)) return traceDivergence(run, schedule, report, repeat)
  return { ...repeat, trace: { ...(repeat.trace as Trace), replay } }
}

/** Repeats a run. Returns `report`, or one with the verdict `non-determinism`. */
export async function confirmRun(
  run: RunSchedule,
  schedule: Schedule,
  report: RunReport,
): Promise<RunReport> {
  const repeat = await run(schedule)
  return isSameRun(report, repeat) ? report : traceDivergence(run, schedule, report, repeat)
}

const isSameRun = (a: RunReport, b: RunReport): boolean =>
  a.hash === b.hash && a.violations[0]?.invariant === b.violations[0]?.invariant

async function traceDivergence(
  run: RunSchedule,
  schedule: Schedule,
  report: RunReport,
  repeat: RunReport,
): Promise<RunReport> {
  const entriesOfRun = async (): Promise<readonly string[]> =>
    (await run(schedule, { record: { entries: true, maxBytes: 1 << 20 } })).trace?.entries ?? []
  const first = await entriesOfRun()
  let difference: string | undefined
  for (let i = 0; i < MAX_COMPARISONS && difference === undefined; i++) {
    difference = firstDifference(first, await entriesOfRun())
  }
  difference ??=
    `${MAX_COMPARISONS + 1} more runs agreed in all ${first.length} recorded events; ` +
    'look for state that outlives a run, such as a cache in a module'
  const outcomes = [report, repeat].map(({ hash, verdict }) => `${hash} (${verdict})`).join(' and ')
  const message =
    report.hash === repeat.hash
      ? `two runs of one schedule had the same trace, but ended with ${outcomes}; look for a variable that outlives a run`
      : `two runs of one schedule had the trace hashes ${outcomes}\n${difference}`
  return {
    ...report,
    verdict: 'non-determinism',
    violations: [{ invariant: 'trace-hash', message }, ...report.violations],
  }
}

function firstDifference(a: readonly string[], b: readonly string[]): string | undefined {
  let index = 0
  while (index < a.length && a[index] === b[index]) index++
  if (index === a.length && index === b.length) return undefined
  return [
    `the first difference is at event ${index + 1}:`,
    ...a.slice(Math.max(0, index - CONTEXT_ENTRIES), index).map((entry) => `  both:   ${entry}`),
    `  first:  ${a[index] ?? 'the run ends'}`,
    `  second: ${b[index] ?? 'the run ends'}`,
  ].join('\n')
}
