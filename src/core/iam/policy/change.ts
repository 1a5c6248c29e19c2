/**
 * Validates an atomic change of the policy. Each operation is checked against the result of the
 * previous ones, then the final state is checked for dangling references and lockout.
 */

import type { Problem } from '../../access/outcome.ts'
import { ORG_QUOTA_BYTES, OrgUsage } from '../org-usage.ts'
import { ownershipFor } from '../restrictions.ts'
import { ESCALATION_ACTIONS } from '../rules.ts'
import { charge } from '../step-limit.ts'
import type { Binding } from '../types.ts'
import { firstNew, unmatchableIn } from '../unmatchable.ts'
import { isBuiltIn } from './built-in-roles.ts'
import { EscalationGuard, type Grantor } from './escalation.ts'
import { checkAdministratorRemains } from './lockout.ts'
import { Draft } from './record-source.ts'
import { type PolicyRecord, type RecordKind, scopeOfId } from './records.ts'
import { requirementsOf } from './requirements.ts'
import type { PolicyStore } from './store.ts'
import {
  ChangeRejected,
  checkReferences,
  checkUnowned,
  validateRecord,
  withinCallSteps,
} from './validate.ts'

const CHARACTERS_PER_STEP = 4
const SYSTEM_LEVEL = 0

export type Operation =
  | { readonly type: 'create'; readonly record: PolicyRecord }
  /** `revision` is the record's expected revision, or 0 for any. */
  | { readonly type: 'update'; readonly record: PolicyRecord; readonly revision: number }
  | {
      readonly type: 'delete'
      readonly of: RecordKind
      readonly id: string
      readonly revision: number
    }

export type ChangeOutcome =
  | { readonly ok: true; readonly draft: Draft }
  /**
   * `operation` is the index of the failed operation, or undefined if the final state is invalid.
   */
  | { readonly ok: false; readonly problem: Problem; readonly operation: number | undefined }

/** Returns a draft for the caller to commit. Without a `grantor`, escalation checks are skipped. */
export function validateChange(
  store: PolicyStore,
  operations: readonly Operation[],
  grantor: Grantor | undefined,
): ChangeOutcome {
  const draft = new Draft(store)
  const guard = grantor && new EscalationGuard(grantor, store)
  const growth = new OrgUsage()
  let index: number | undefined
  try {
    withinCallSteps(() => {
      for (index = 0; index < operations.length; index++)
        applyOperation(operations[index] as Operation, store, draft, guard, growth)
    })
    index = undefined
    checkReferences(draft)
    checkAdministratorRemains(store, draft)
    return { ok: true, draft }
  } catch (error) {
    if (!(error instanceof ChangeRejected)) throw error
    return { ok: false, problem: error.problem, operation: index }
  }
}

function applyOperation(
  operation: Operation,
  store: PolicyStore,
  draft: Draft,
  guard: EscalationGuard | undefined,
  growth: OrgUsage,
): void {
  const after =
    operation.type === 'delete'
      ? undefined
      : withOwner(withoutTombstone(operation.record), operation.type, guard)
  const kind = operation.type === 'delete' ? operation.of : operation.record.of
  const id = operation.type === 'delete' ? operation.id : operation.record.record.id
  const before = findRecord(draft, kind, id)
  checkPreconditions(operation, kind, id, before, store)
  // A small request can replace or delete hundreds of large records, and the checks read all of
  // them.
  if (before !== undefined) charge(JSON.stringify(before).length / CHARACTERS_PER_STEP)
  if (after !== undefined) {
    validateRecord(after, draft)
    const problem = firstNew(unmatchableIn(after), before ? unmatchableIn(before) : [])
    if (problem !== undefined) throw new ChangeRejected('invalid', problem.text, problem.field)
  }
  if (guard !== undefined) {
    const overrideAction = kind === 'role' ? ESCALATION_ACTIONS.escalate : ESCALATION_ACTIONS.bind
    for (const required of requirementsOf(before, after, { records: draft, nowMs: guard.nowMs })) {
      guard.require(required, overrideAction)
    }
  }
  // Only now, because only those who may assign a resource may learn its owner.
  if (after?.of === 'project') checkUnowned(after.record, draft)
  if (after !== undefined) draft.put(after)
  else if (before !== undefined && 'deleted' in before.record) draft.put(toTombstone(before))
  else draft.remove(kind, id)
  const grownBytes = growth.bytesOf(id)
  growth.update(id, before?.record, draft.get(kind, id))
  const isOver = store.usage.bytesOf(id) + growth.bytesOf(id) > ORG_QUOTA_BYTES
  if (isOver && growth.bytesOf(id) > grownBytes && !mayExceedQuota(operation, guard))
    throw new ChangeRejected(
      'in-use',
      `the records of org ${scopeOfId(id).org} have reached their limit of ${ORG_QUOTA_BYTES / 2 ** 20} MiB; delete bindings, roles or members of groups, or let a system administrator make this change`,
    )
}

/**
 * An org that has reached its quota must still be able to disable an account, and the system's
 * administrators must still be able to restrict that org.
 */
function mayExceedQuota(operation: Operation, guard: EscalationGuard | undefined): boolean {
  if (guard === undefined || operation.type === 'delete') return true
  const { of: kind, record } = operation.record
  if (operation.type === 'update' && 'disabled' in record) return true
  const resource = { kind, id: record.id, ...scopeOfId(record.id) }
  return guard.levelFor(`iam:${kind}:${operation.type}`, resource) === SYSTEM_LEVEL
}

const findRecord = (draft: Draft, kind: RecordKind, id: string): PolicyRecord | undefined => {
  const record = draft.get(kind, id)
  return record && ({ of: kind, record } as PolicyRecord)
}

/** Ignores `deleted` in a create or update. */
const withoutTombstone = (input: PolicyRecord): PolicyRecord =>
  'deleted' in input.record
    ? ({ of: input.of, record: { ...input.record, deleted: false } } as PolicyRecord)
    : input

/**
 * Replaces the fields that only the server sets. A restriction belongs to the level that allows the
 * caller to write it.
 */
function withOwner(
  input: PolicyRecord,
  verb: string,
  guard: EscalationGuard | undefined,
): PolicyRecord {
  const { of: kind } = input
  const { imposedBy: _owner, breakGlass: _flag, ...record } = input.record as Binding
  const recordScope = scopeOfId(record.id)
  const level = restricts(input)
    ? guard?.levelFor(`iam:${kind}:${verb}`, { kind, id: record.id, ...recordScope })
    : undefined
  const owner = level === undefined ? {} : ownershipFor(level, recordScope)
  return { of: kind, record: { ...record, ...owner } } as PolicyRecord
}

const restricts = ({ of, record }: PolicyRecord): boolean =>
  of === 'guardrail' ||
  ('effect' in record && record.effect === 'deny') ||
  ('disabled' in record && record.disabled)

/** Accounts and groups leave a tombstone, so that their IDs are never reused. */
function toTombstone({ of, record }: PolicyRecord): PolicyRecord {
  const tombstone = { ...record, deleted: true, ...(of === 'group' && { members: [] }) }
  return { of, record: tombstone } as PolicyRecord
}

function checkPreconditions(
  operation: Operation,
  kind: RecordKind,
  id: string,
  before: PolicyRecord | undefined,
  store: PolicyStore,
): void {
  const deleted = before !== undefined && 'deleted' in before.record && before.record.deleted
  if (operation.type === 'create') {
    if (deleted)
      throw new ChangeRejected(
        'exists',
        `${kind} ${id} was deleted and its ID cannot be reused`,
        'id',
      )
    if (before !== undefined)
      throw new ChangeRejected('exists', `${kind} ${id} already exists`, 'id')
    return
  }
  if (kind === 'role' && isBuiltIn(id))
    throw new ChangeRejected('invalid', `role ${id} is built in`, 'id')
  if (before === undefined || deleted)
    throw new ChangeRejected('not-found', `${kind} ${id} does not exist`, 'id')
  const revision = store.entry(kind, id)?.revision
  if (operation.revision !== 0 && operation.revision !== revision) {
    const text = `${kind} ${id} was modified at revision ${revision}; read it again and retry`
    throw new ChangeRejected('conflict', text, 'revision')
  }
}
