/** What an operator should know about scheduled backups. See `core/health/findings.ts`. */

import { type Finding, findingOf } from '../../core/health/findings.ts'
import { formatAge } from '../telemetry/node-findings.ts'
import type { BackupsRecord } from './ledger.ts'
import { type DestinationState, isOverdue } from './schedule.ts'

const SUBJECT = 'backups'
const RESUME =
  'give a running node backup.s3 or backup.directory, or read the log of those that have one; if this cluster needs no backups, set backup.expected to false on all nodes'

const describeAge = (ms: number): string =>
  ms < -60_000 ? `dated ${formatAge(-ms)} in the future` : `${formatAge(Math.max(0, ms))} old`

/**
 * Returns the finding about the whole cluster. Every node makes it, with or without a destination.
 */
export function clusterFinding(record: BackupsRecord, clusterId: string, nowMs: number): Finding {
  const { last, sinceMs, intervalMs } = record
  if (record.clusterId !== clusterId) {
    const text = `the cluster was restored or recovered from one that took scheduled backups, and has not taken any yet`
    return findingOf('backup-old', SUBJECT, text, RESUME)
  }
  const text = last
    ? `the last good backup is ${describeAge(nowMs - last.startedMs)}, and was taken by ${last.node}`
    : 'there is no good backup yet'
  // A time in the future is from a clock that was wrong, and says nothing about the present.
  const ageMs = nowMs - (last?.startedMs ?? sinceMs)
  return isOverdue(Math.abs(ageMs), intervalMs)
    ? findingOf('backup-old', SUBJECT, text, ageMs < 0 ? "correct the nodes' clocks" : RESUME)
    : findingOf('backup', SUBJECT, text)
}

/** Yields the findings about one node's destination, which may fail while another one works. */
export function* destinationFindings(node: string, state: DestinationState): Generator<Finding> {
  const { place, ageMs, undeleted } = state
  if (state.failure !== undefined)
    yield findingOf('backup-failed', node, `its last backup has failed: ${state.failure}`)
  if (state.isOverdue) {
    const text = Number.isFinite(ageMs)
      ? `the last good backup in ${place} is ${formatAge(ageMs)} old`
      : `${place} has no good backup yet`
    yield findingOf('backup-old', node, text)
  }
  if (undeleted.length > 0) {
    const others = undeleted.length > 1 ? ` and ${undeleted.length - 1} more` : ''
    const text = `it cannot delete the old backup ${undeleted[0]}${others} in ${place}`
    yield findingOf('backup-not-deleted', node, text)
  }
}
