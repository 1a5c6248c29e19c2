/**
 * Checks that a backup equals the model at its revision, and that it includes all earlier writes or
 * says that it may not.
 */

import { keyText, type Timeline } from '../../engine/checkers/timeline.ts'
import type { Violation } from '../../engine/report.ts'
import type { Backup, Call } from '../workload/history.ts'
import type { LeaseModel } from './lease.ts'
import { format } from './linearizability.ts'
import type { Revisions } from './revisions.ts'

interface Models {
  readonly revisions: Revisions
  readonly timeline: Timeline
  readonly leases: LeaseModel
}

export function checkBackups(backups: readonly Backup[], models: Models): Violation[] {
  return backups
    .filter(({ defects }) => !defects.includes('missing'))
    .flatMap((backup) =>
      [...wrongPairs(backup, models), ...wrongLeases(backup, models.leases)].map((problem) => ({
        invariant: 'backup',
        message: `the backup on ${backup.node} at revision ${backup.revision} ${problem}`,
        atUs: backup.returnUs ?? backup.invokeUs,
      })),
    )
}

function* wrongPairs(backup: Backup, { revisions, timeline }: Models): Generator<string> {
  const { revision, pairs, invokeUs } = backup
  const seen = revisions.atLeast(invokeUs)
  if (revision < seen && !backup.defects.includes('stale'))
    yield `started after a call had returned revision ${seen}, and does not say that it is stale`
  if (revision > timeline.last) yield `is ahead of the last revision, ${timeline.last}`
  if (pairs.some(({ modRevision }, i) => modRevision < (pairs[i - 1]?.modRevision ?? 0)))
    yield 'is not in order of mod revision'
  const actual = format(pairs.toSorted((a, b) => (keyText(a.key) < keyText(b.key) ? -1 : 1)))
  const expected = format(timeline.range('\0', '\0', revision))
  if (actual !== expected) yield `has the pairs ${actual}, expected ${expected}`
}

function* wrongLeases(backup: Backup, model: LeaseModel): Generator<string> {
  const { node, invokeUs, returnUs, leases, pairs } = backup
  const call: Call = { type: 'leases', client: '', node, invokeUs, returnUs, outcome: undefined }
  for (const id of new Set([...model.ids, ...leases.map((lease) => lease.id)])) {
    const found = leases.filter((lease) => lease.id === id)
    const exists =
      pairs.some(({ lease }) => lease === id) ||
      (backup.defects.includes('stale') ? 'possibly' : model.exists(id, call))
    if (found.length !== Number(exists === 'possibly' ? found.length > 0 : exists))
      yield `has lease ${id} ${found.length} times`
    if (found.some(({ ttl }) => ttl !== (model.ttlOf(id) ?? ttl)))
      yield `has the wrong TTL of lease ${id}`
  }
}
