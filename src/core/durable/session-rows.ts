/**
 * Every commit of an actor rewrites its record, so only its latest sessions stay there, and the others move to rows. A
 * session that calls again returns to the record, which takes precedence over the row that it leaves behind.
 *
 * Rows expire in *rounds*: at the end of one, a sweep deletes those of earlier rounds, and evicts their sessions in the
 * same commit. Clocks thus decide only when a retry is refused, and never whether it is applied twice.
 */

import { laterTs, NO_TS } from '../flaredb/region/timestamps.ts'
import { type Timestamp, timestamp } from '../flaredb/region/types.ts'
import { afterType, sessionRow } from './keys.ts'
import {
  type ActorRecord,
  type Session,
  type SessionTable,
  sessionRecord,
  sumBytes,
} from './record.ts'
import type { Environment } from './run.ts'
import { evictAll } from './sessions.ts'

/** The latest session may be larger than the others together, so that a busy client needs no row. */
const LATEST_FACTOR = 64
/** A table of Plasma 0.2.0 moves over several calls. Any other has fewer sessions than this. */
const MAX_MOVED = 16
const SWEEP_ROWS = 64

const sizeOf = ({ results }: Session): number => 16 + 8 * results.length + sumBytes(results)

/** The most that stays in a record. */
export const inlineBytes = ({ limits }: Environment): number =>
  (LATEST_FACTOR + 1) * limits.inlineSessionBytes

/** Returns the record's table, with those of these sessions that have a row. Such a row may be missed. */
export function tableWith(
  ids: readonly Timestamp[],
  record: ActorRecord,
  environment: Environment,
): SessionTable {
  const { evicted, sessionRows } = record
  const { rows } = environment
  let { sessions } = record
  for (const id of ids) {
    if (sessionRows === undefined || id > sessionRows.highest) continue
    if (sessions.some((each) => each.id === id)) continue
    const value = rows.get(sessionRow(rows.actor, id))
    if (value === undefined) continue
    environment.mark('durable.session-loaded')
    sessions = [...sessions, sessionRecord.decode(value).session]
  }
  return { sessions, evicted }
}

/** Stores the table in the record, and what does not fit there in rows. */
export function storeTable(
  table: SessionTable,
  record: ActorRecord,
  environment: Environment,
): ActorRecord {
  const { limits, nowMs } = environment
  const count = Math.min(MAX_MOVED, countExcess(table.sessions, limits.inlineSessionBytes))
  if (count === 0) return { ...record, ...table }
  const { rows } = environment
  const first = { highest: NO_TS, round: 0, endMs: nowMs + limits.resultsMs, sweepFrom: NO_TS }
  const sessionRows = { ...(record.sessionRows ?? first), isUsed: true }
  for (const session of table.sessions.slice(0, count)) {
    const { round, highest } = sessionRows
    rows.set(sessionRow(rows.actor, session.id), sessionRecord.encode({ session, round }))
    sessionRows.highest = laterTs(highest, session.id)
  }
  environment.keepRows()
  return { ...record, sessions: table.sessions.slice(count), sessionRows }
}

/** The number of leading sessions that do not fit in the record. */
function countExcess(sessions: readonly Session[], maxBytes: number): number {
  if (sizeOf(sessions.at(-1) as Session) > LATEST_FACTOR * maxBytes) return sessions.length
  let count = sessions.length - 1
  for (let bytes = 0; count > 0; count--) {
    bytes += sizeOf(sessions[count - 1] as Session)
    if (bytes > maxBytes) break
  }
  return count
}

/** A deleted actor evicts the sessions in its record last, or the rows that they have left would count again. */
export const expiryMsOf = ({ sessionRows, evictMs }: ActorRecord): number =>
  sessionRows?.endMs ?? evictMs ?? Number.POSITIVE_INFINITY

/** Takes one step, if one is due. Returns the record itself if rows were missed. */
export function expireSessions(record: ActorRecord, environment: Environment): ActorRecord {
  const { nowMs, limits } = environment
  const { sessionRows } = record
  if (expiryMsOf(record) > nowMs) return record
  if (sessionRows === undefined) return { ...record, ...evictAll(record), evictMs: undefined }
  const { rows } = environment
  const from = sessionRow(rows.actor, sessionRows.sweepFrom)
  const limit = Math.min(SWEEP_ROWS, limits.pageRows)
  const page: ReturnType<typeof sessionRecord.decode>[] = []
  rows.scan({ from, to: afterType(from), limit, reverse: false }, (_, value) =>
    page.push(sessionRecord.decode(value)),
  )
  if (rows.hasMissed) return record
  let { evicted } = record
  for (const { session } of page.filter(({ round }) => round < sessionRows.round)) {
    environment.mark('durable.session-swept')
    rows.set(sessionRow(rows.actor, session.id), undefined)
    evicted = laterTs(evicted, session.id)
  }
  environment.keepRows()
  const last = page[limit - 1]?.session.id
  if (last !== undefined)
    return { ...record, evicted, sessionRows: { ...sessionRows, sweepFrom: timestamp(last + 1n) } }
  const next = {
    round: sessionRows.round + 1,
    isUsed: false,
    endMs: nowMs + limits.resultsMs,
    sweepFrom: NO_TS,
  }
  return {
    ...record,
    evicted,
    sessionRows: sessionRows.isUsed ? { ...sessionRows, ...next } : undefined,
  }
}
