/**
 * Whether every administrative change has its record, and every record its change: by all that group `system` ever held, revision
 * by revision, and by what those were told who asked for a change.
 */

import {
  ADMIN_CHAIN,
  type AdminRecord,
  adminRecordIn,
  FOLLOWED,
  HEAD_KEY,
} from '../../src/actors/iam/rows.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import { FIRST_REVISION, keyText, type Timeline } from '../engine/checkers/timeline.ts'

/** Nobody answers for these: the head itself, keys that rotate by themselves, tokens that were taken back. */
const UNAUDITED = [HEAD_KEY, `${FOLLOWED.from}keyring/`, `${FOLLOWED.from}revoked/`]
const isAudited = (key: string): boolean =>
  key.startsWith(FOLLOWED.from) && !UNAUDITED.some((prefix) => key.startsWith(prefix))

/** What came of a change, by the reason that was given for it: no other has the same. */
export type Told = ReadonlyMap<string, 'made' | 'refused' | 'unknown'>

export function checkAuditedChanges(past: Timeline, told: Told): Finding[] {
  const wrong: string[] = []
  const times = new Map<string, number>()
  for (let revision = FIRST_REVISION + 1; revision <= past.last; revision++) {
    const events = past.eventsAt(revision)
    const written = new Set(events.map(({ kv }) => keyText(kv.key)))
    const records = events
      .filter(({ type, kv }) => type === 'put' && keyText(kv.key).startsWith(ADMIN_CHAIN.from))
      .map(({ kv }) => adminRecordIn(kv.value))
    for (const { reason } of records) times.set(reason, (times.get(reason) ?? 0) + 1)
    const recorded = new Set(records.flatMap(({ rows }) => rows.map(({ key }) => key)))
    for (const key of written) {
      if (isAudited(key) && !recorded.has(key)) wrong.push(`${key} was changed without a record`)
    }
    for (const record of records) wrong.push(...notDone(record, written, past, revision))
  }
  for (const [reason, end] of told) {
    const found = times.get(reason) ?? 0
    const right = end === 'made' ? found === 1 : found <= (end === 'unknown' ? 1 : 0)
    if (!right) wrong.push(`${reason} was ${end}, and there are ${found} records of it`)
  }
  return wrong.map((sentence) => ({ promise: 'changes', sentence }))
}

/** What was not there cannot go, and leaves no row. */
const notDone = (
  { number, rows }: AdminRecord,
  written: ReadonlySet<string>,
  past: Timeline,
  revision: number,
): string[] =>
  rows
    .filter(({ key, deleted }) => !written.has(key) && !(deleted && !past.get(key, revision)))
    .map(({ key }) => `record ${number} tells of a change of ${key} that was not made`)
