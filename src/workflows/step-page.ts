/** Lists a run's steps from its journal. It runs no code, so it works for any run. */

import { stringifyJson } from 'plasma-cluster/actors'
import { excerpt, omitMembers } from './inputs.ts'
import { type Entry, JournalReader, type JournalRows } from './journal.ts'
import { isAbbreviated } from './legacy.ts'
import type { RunNote, StepCursor, StepEnd, StepPage, StepStatus } from './status.ts'
import type { Stored } from './values.ts'
import { byteLength } from './values.ts'

/** With the entries of one more row, a page still fits in a reply. */
const PAGE_BYTES = 32_000
const MAX_READ_LENGTH = 500_000

type Change = StepStatus | StepEnd | RunNote

export function readSteps(
  rows: JournalRows,
  { journal, row }: StepCursor,
  startedMs: number,
  omit: readonly string[],
): StepPage {
  const reader = new JournalReader(row)
  const steps = new Map<string, StepStatus>()
  const ends: StepEnd[] = []
  const notes: RunNote[] = []
  let bytes = 0
  for (const entries of reader.read(rows)) {
    for (const change of entries.flatMap((entry) => changeOf(entry, startedMs, omit))) {
      const step = 'id' in change ? steps.get(change.id) : undefined
      if (!('id' in change)) notes.push(change)
      else if ('type' in change) steps.set(change.id, change)
      else if (step === undefined) ends.push(change)
      else if (step.status === 'running') Object.assign(step, change)
      bytes += byteLength(stringifyJson(change))
    }
    if (bytes >= PAGE_BYTES || reader.length >= MAX_READ_LENGTH) break
  }
  const next = reader.row < rows.count() ? { journal, row: reader.row } : undefined
  return { steps: [...steps.values()], ends, notes, next }
}

function changeOf(entry: Entry, startedMs: number, omit: readonly string[]): Change[] {
  const shown = ({ given, value = given }: Stored) => excerpt(omitMembers(value, omit))
  if (entry.entry === 'cancel' || entry.entry === 'withdraw') return []
  if (entry.entry === 'input') {
    const input = shown(entry)
    return [{ type: entry.atMs ? 'continued' : 'started', atMs: entry.atMs ?? startedMs, input }]
  }
  if (entry.entry === 'parked' || entry.entry === 'unread') {
    const { entry: type, ...note } = entry
    return [{ type, ...note }]
  }
  const { id, atMs } = entry
  if (entry.entry === 'start') {
    const { type, target, task, dueMs } = entry
    const input =
      entry.input === undefined
        ? omitMembers(entry.given, omit)
        : omitMembers(entry.input, omit, isAbbreviated)
    return [{ id, type, target, input, status: 'running', startedMs: atMs, task, dueMs }]
  }
  if (entry.entry === 'refused') {
    const { type, target } = entry
    return [{ id, type, target, status: 'refused', startedMs: atMs, endedMs: atMs }]
  }
  if (entry.entry === 'stop') return [{ id, status: 'cancelled', endedMs: atMs }]
  if (entry.error === undefined)
    return [{ id, status: 'completed', value: shown(entry), endedMs: atMs }]
  const { reason, code = reason, message, isUndetermined, causes } = entry.error
  if (code === 'withdrawn' || code === 'cancelled')
    return [{ id, status: 'cancelled', endedMs: atMs }]
  return [{ id, status: 'failed', error: { code, message, isUndetermined, causes }, endedMs: atMs }]
}
