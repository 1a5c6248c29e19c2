/** Recognizes simulations that pass only because they test nothing. */

import type { RunReport } from '../engine/report.ts'
import type { RecordedCall } from './client.ts'

/** Keys in a report's totals. */
const SUCCEEDED = 'workload calls that succeeded'
const FAILED = 'that failed with '
const LATE_FAULTS = 'faults after the workload'

export function workloadTotals(
  calls: readonly RecordedCall[],
  lateFaults: number,
): Record<string, number> {
  const totals: Record<string, number> = { [SUCCEEDED]: 0 }
  for (const { outcome } of calls) {
    if (outcome === undefined) continue
    const key = outcome.ok ? SUCCEEDED : `${FAILED}${outcome.code}`
    totals[key] = (totals[key] ?? 0) + 1
  }
  return lateFaults > 0 ? { ...totals, [LATE_FAULTS]: lateFaults } : totals
}

/** Returns why these runs, which all passed, prove nothing. */
export function whyVacuous(reports: readonly RunReport[]): string | undefined {
  const totals = reports.map(({ counts }) => counts.totals)
  if (totals.every((total) => total[SUCCEEDED] === 0)) {
    const keys = totals.flatMap(Object.keys).filter((key) => key.startsWith(FAILED))
    const codes = [...new Set(keys)].map((key) => key.slice(FAILED.length))
    return codes.length === 0
      ? 'the workload made no calls; await them in a loop: while (running()) { … }'
      : `every call of the workload failed (${codes.join(', ')}); await the calls and rethrow their errors to see why`
  }
  if (totals.every((total) => LATE_FAULTS in total))
    return 'a step in faults fires after the workloads have returned; move it, or raise operations'
  return undefined
}
