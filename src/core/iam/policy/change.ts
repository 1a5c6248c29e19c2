/**
 * A change of the policy, all of it or nothing: each operation is checked against what the ones before it left, then
 * the whole for what it would break. Pure: what comes out is for others to write, if nothing has changed meanwhile.
 */

import { imposedAt } from '../levels.ts'
import type { Problem } from '../outcome.ts'
import type { Binding } from '../types.ts'
import type { PolicyBook } from './book.ts'
import { GRANTING, isBuiltIn } from './built-in.ts'
import { check } from './checks.ts'
import { Draft } from './draft.ts'
import { type Giver, Holdings } from './holding.ts'
import { demandAdministrator } from './lock-out.ts'
import { openedBy } from './opened.ts'
import { homeOf, type PolicyRecord, type RecordKind } from './records.ts'
import { demandUnused } from './uses.ts'
import { Refused } from './wrong.ts'

export type Operation =
  | { readonly does: 'create'; readonly record: PolicyRecord }
  /** `revision`: the one that the record must have; 0: any. */
  | { readonly does: 'update'; readonly record: PolicyRecord; readonly revision: number }
  | {
      readonly does: 'delete'
      readonly of: RecordKind
      readonly id: string
      readonly revision: number
    }

export type ChangeOutcome =
  | { readonly ok: true; readonly draft: Draft }
  /** `operation` counts from 0; undefined: it is the whole. */
  | { readonly ok: false; readonly problem: Problem; readonly operation: number | undefined }

/** `giver` undefined: whoever asks may do everything. */
export function change(
  book: PolicyBook,
  operations: readonly Operation[],
  giver: Giver | undefined,
): ChangeOutcome {
  const draft = new Draft(book)
  const holdings = giver && new Holdings(giver, book)
  let at: number | undefined = 0
  try {
    for (; at < operations.length; at++) perform(operations[at] as Operation, book, draft, holdings)
    at = undefined
    demandUnused(draft)
    demandAdministrator(book, draft)
    return { ok: true, draft }
  } catch (error) {
    if (!(error instanceof Refused)) throw error
    return { ok: false, problem: error.problem, operation: at }
  }
}

function perform(
  operation: Operation,
  book: PolicyBook,
  draft: Draft,
  holdings: Holdings | undefined,
): void {
  const after =
    operation.does === 'delete'
      ? undefined
      : withOwner(living(operation.record), operation.does, holdings)
  const of = operation.does === 'delete' ? operation.of : operation.record.of
  const id = operation.does === 'delete' ? operation.id : operation.record.record.id
  const before = stored(draft, of, id)
  demandRight(operation, of, id, before, book)
  if (after !== undefined) check(after, draft)
  if (holdings !== undefined) {
    const unless = of === 'role' ? GRANTING.escalate : GRANTING.bind
    for (const opened of openedBy(before, after, { records: draft, nowMs: holdings.nowMs })) {
      holdings.demand(opened, unless)
    }
  }
  if (after !== undefined) draft.put(after)
  else if (before !== undefined && 'deleted' in before.record) draft.put(buried(before))
  else draft.remove(of, id)
}

const stored = (draft: Draft, of: RecordKind, id: string): PolicyRecord | undefined => {
  const record = draft.get(of, id)
  return record && ({ of, record } as PolicyRecord)
}

/** Only a deletion deletes. */
const living = (given: PolicyRecord): PolicyRecord =>
  'deleted' in given.record
    ? ({ of: given.of, record: { ...given.record, deleted: false } } as PolicyRecord)
    : given

/** Replaces the fields that only the server sets. A restriction belongs to the level that allows the caller to write it. */
function withOwner(
  given: PolicyRecord,
  verb: string,
  holdings: Holdings | undefined,
): PolicyRecord {
  const { of } = given
  const { imposedBy: _owner, breakGlass: _flag, ...record } = given.record as Binding
  const home = homeOf(record.id)
  const level = restricts(given)
    ? holdings?.levelFor(`iam:${of}:${verb}`, { kind: of, id: record.id, ...home })
    : undefined
  const owner = level === undefined ? {} : imposedAt(level, home)
  return { of, record: { ...record, ...owner } } as PolicyRecord
}

const restricts = ({ of, record }: PolicyRecord): boolean =>
  of === 'guardrail' ||
  ('effect' in record && record.effect === 'deny') ||
  ('disabled' in record && record.disabled)

/** Its id stays taken, with nothing behind it. */
function buried({ of, record }: PolicyRecord): PolicyRecord {
  const gone = { ...record, deleted: true, ...(of === 'group' && { members: [] }) }
  return { of, record: gone } as PolicyRecord
}

function demandRight(
  operation: Operation,
  of: RecordKind,
  id: string,
  before: PolicyRecord | undefined,
  book: PolicyBook,
): void {
  const deleted = before !== undefined && 'deleted' in before.record && before.record.deleted
  if (operation.does === 'create') {
    if (deleted)
      throw new Refused('exists', `${of} ${id} was deleted: its id is never used again`, 'id')
    if (before !== undefined) throw new Refused('exists', `${of} ${id} is there already`, 'id')
    return
  }
  if (of === 'role' && isBuiltIn(id)) throw new Refused('invalid', `role ${id} is built in`, 'id')
  if (before === undefined || deleted)
    throw new Refused('not-found', `there is no ${of} ${id}`, 'id')
  const revision = book.entry(of, id)?.revision
  if (operation.revision !== 0 && operation.revision !== revision) {
    const text = `${of} ${id} was changed at revision ${revision}: read it again`
    throw new Refused('conflict', text, 'revision')
  }
}
