/**
 * An actor's history: numbered rows, each written in the commit of what it describes. FlareDB deletes a row when it is
 * old. For the bound in bytes, the rows form two halves, and the older is dropped when the newer is full, so no row is read.
 */

import type { Bytes, KeyText } from '../../base/bytes.ts'
import { stringifyJson } from '../../base/json.ts'
import type { AttemptEntry, HistoryEntry, HistoryOptions } from './history-entry.ts'
import { historyRow } from './keys.ts'
import { abbreviate } from './limits.ts'
import { type ActorRecord, historyRecord, type Task } from './record.ts'

export type KeptHistory = Required<HistoryOptions>

const SLOW_ATTEMPT_MS = 1000
const EMPTY_HISTORY = { swept: 1, first: 1, half: 1, next: 1, bytes: 0 }

export interface HistoryEnvironment {
  readonly rows: { readonly actor: KeyText }
  /** Undefined if the kind keeps none. */
  historyOf(kind: string): KeptHistory | undefined
  effectNameOf(kind: string, resultHandler: string): string
  write(row: KeyText, value: Bytes | undefined, ttlMs?: number): void
}

/** If the caller drops the new record, the next entry replaces the row. */
export function addEntry(
  record: ActorRecord,
  entry: HistoryEntry,
  { keepMs, keepBytes }: KeptHistory,
  environment: HistoryEnvironment,
): ActorRecord {
  const { history = EMPTY_HISTORY } = record
  const row = historyRow(environment.rows.actor, history.next)
  const value = historyRecord.encode(stringifyJson(entry))
  environment.write(row, value, keepMs)
  const size = row.length + value.length
  const next = history.next + 1
  if (history.bytes + size <= keepBytes / 2)
    return { ...record, history: { ...history, next, bytes: history.bytes + size } }
  const halves = { first: history.half, half: history.next }
  return { ...record, history: { ...history, ...halves, next, bytes: size } }
}

/** Records the end of an attempt of the task's effect. */
export function addAttempt(
  record: ActorRecord,
  kind: string,
  task: Task,
  { attempt, atMs, durationMs, error, causes }: Omit<AttemptEntry, 'type' | 'effect' | 'task'>,
  environment: HistoryEnvironment,
): ActorRecord {
  const kept = environment.historyOf(kind)
  const isUsual = attempt === 1 && error === undefined && (durationMs ?? 0) < SLOW_ATTEMPT_MS
  if (kept === undefined || (kept.only === 'problems' && isUsual)) return record
  const effect = environment.effectNameOf(kind, task.handler)
  const ended = { atMs, durationMs, error: error && abbreviate(error), causes }
  const entry = { type: 'attempt', effect, task: task.id, attempt, ...ended } as const
  return addEntry(record, entry, kept, environment)
}

export function eraseHistory(record: ActorRecord): ActorRecord {
  const { history } = record
  if (history === undefined) return record
  return { ...record, history: { ...history, first: history.next, half: history.next, bytes: 0 } }
}

export const hasEntries = ({ history }: ActorRecord): boolean =>
  history !== undefined && history.first < history.next

export const hasDroppedEntries = ({ history }: ActorRecord): boolean =>
  history !== undefined && history.swept < history.first

/** Deletes the rows of up to `limit` entries that were dropped or erased. */
export function sweepHistory(
  record: ActorRecord,
  limit: number,
  environment: HistoryEnvironment,
): ActorRecord {
  const { history = EMPTY_HISTORY } = record
  const swept = Math.min(history.first, history.swept + limit)
  for (let number = history.swept; number < swept; number++)
    environment.write(historyRow(environment.rows.actor, number), undefined)
  return { ...record, history: { ...history, swept } }
}
