/** Checks the result of a policy change against the policy that it was validated on. */

import type { ChangeAuthor } from '../../../src/api/iam/state/policy-cache.ts'
import type { Operation } from '../../../src/core/iam/policy/change.ts'
import type { PolicyRecord } from '../../../src/core/iam/policy/records.ts'
import { AuthorModel } from './escalation.ts'
import { BUILT_IN, levelOf, ownerOf, PolicyModel } from './policy-model.ts'
import { isValidRecord } from './policy-records.ts'

export interface Change {
  readonly operations: readonly Operation[]
  readonly author: ChangeAuthor | undefined
  readonly nowMs: number
  /** Undefined if it was accepted. Without `operation`, the final state was refused. */
  readonly rejection:
    | { readonly reason: string; readonly operation: number | undefined }
    | undefined
}

/** `stored` is the policy after the change, if it was committed. */
export function changeProblem(
  change: Change,
  policy: PolicyModel,
  stored?: PolicyModel,
): string | undefined {
  const { operations, rejection, nowMs } = change
  const author = change.author && new AuthorModel(policy, change.author, nowMs)
  const draft = new PolicyModel(policy.records)
  for (const [index, operation] of operations.entries()) {
    const name =
      operation.type === 'delete'
        ? `${operation.of}/${operation.id}`
        : `${operation.record.of}/${operation.record.record.id}`
    const found = rejection?.operation === index ? rejection.reason : undefined
    const expected = errorOf(operation, name, draft, policy)
    const after = operation.type === 'delete' ? undefined : operation.record
    const write = { before: draft.records.get(name), after, draft }
    const isDenied = (): boolean => found === 'denied' && author?.mustBeAllowed(write) === false
    // Only those who may assign a resource learn that another project owns it.
    if (expected === 'invalid' && after?.of === 'project' && isDenied()) return undefined
    if (expected !== undefined)
      return found === expected
        ? undefined
        : `operation ${index} got ${found}, expected ${expected}`
    if (isDenied()) return undefined
    if (found !== undefined) return `operation ${index} was rejected as ${found} without a reason`
    if (author?.mustBeDenied(write)) return `operation ${index} grants more than its author holds`
    const result = resultOf(operation, write.before, author)
    if (result === undefined) draft.records.delete(name)
    else draft.records.set(name, { ...result, revision: 0 })
  }
  const isBroken =
    hasOrphans(draft) || (hasFreeAdministrator(policy) && !mayAdminister(draft, nowMs))
  if (rejection === undefined && isBroken) return 'leaves a dangling reference, or no administrator'
  if (rejection !== undefined && !isBroken && hasFreeAdministrator(draft))
    return `was rejected as ${rejection.reason} without a reason`
  const differing = [...draft.records.keys(), ...(stored?.records.keys() ?? [])].find(
    (name) =>
      stored &&
      canonical(draft.records.get(name)?.record) !== canonical(stored.records.get(name)?.record),
  )
  return (
    differing &&
    `stored ${canonical(stored?.records.get(differing))}, expected ${canonical(draft.records.get(differing))}`
  )
}

/** JSON with the fields in order. */
const canonical = (value: unknown): string =>
  JSON.stringify(value, (_, inner) =>
    inner?.constructor === Object
      ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  )

const isTombstone = (record: object): boolean => 'deleted' in record && record.deleted === true

function errorOf(
  operation: Operation,
  name: string,
  draft: PolicyModel,
  policy: PolicyModel,
): string | undefined {
  const before = draft.records.get(name)
  if (operation.type === 'create') {
    if (before !== undefined) return 'exists'
  } else if (name.startsWith('role/') && name.slice('role/'.length) in BUILT_IN) return 'invalid'
  else if (before === undefined || isTombstone(before.record)) return 'not-found'
  else if (![0, policy.records.get(name)?.revision].includes(operation.revision)) return 'conflict'
  return operation.type === 'delete' || isValidRecord(operation.record, draft)
    ? undefined
    : 'invalid'
}

function resultOf(
  operation: Operation,
  before: PolicyRecord | undefined,
  author: AuthorModel | undefined,
): PolicyRecord | undefined {
  if (operation.type === 'delete') {
    if (before === undefined || !('deleted' in before.record)) return undefined
    const members = before.of === 'group' ? [] : undefined
    return { of: before.of, record: { ...before.record, deleted: true, members } } as PolicyRecord
  }
  const { of, record } = operation.record
  const restricts =
    of === 'guardrail' ||
    (of === 'binding' && record.effect === 'deny') ||
    ('disabled' in record && record.disabled)
  const imposedBy = restricts ? author?.imposedBy(operation.record, operation.type) : undefined
  return { of, record: { ...record, imposedBy } } as PolicyRecord
}

/** Whether a binding has lost its role, or a record its org or project. */
function hasOrphans(policy: PolicyModel): boolean {
  const isOrphan = ({ record }: PolicyRecord): boolean => {
    const [org = '', project, name] = record.id.split('/')
    if (project === undefined || isTombstone(record)) return false
    return (
      !policy.get('org', org) || (name !== undefined && !policy.get('project', `${org}/${project}`))
    )
  }
  return (
    [...policy.records.values()].some(isOrphan) ||
    policy.all('binding').some(({ role }) => policy.permissionsOf(role).length === 0)
  )
}

const administrators = (policy: PolicyModel) =>
  policy.accounts.filter(
    (account) =>
      policy.isActive(account) &&
      policy
        .bindingsOf(account, 0)
        .some(
          ({ role, effect, scope, condition, expiresAt }) =>
            role === 'SystemAdmin' &&
            effect === 'allow' &&
            !scope.org &&
            !scope.resource &&
            !condition &&
            !expiresAt,
        ),
  )

/** Whether there is a permanent administrator to whom no restriction of the system applies at all. */
const hasFreeAdministrator = (policy: PolicyModel): boolean =>
  policy.all('guardrail').every(({ scope }) => levelOf(scope) > 0) &&
  administrators(policy).some((account) =>
    policy.bindingsOf(account, 0).every((each) => each.effect === 'allow' || ownerOf(each) > 0),
  )

/** Whether a permanent administrator can now undo any restriction. */
const mayAdminister = (policy: PolicyModel, nowMs: number): boolean =>
  administrators(policy).some((principal) =>
    ['binding:create', 'binding:delete', 'guardrail:delete'].every((verb) => {
      const resource = { kind: verb.split(':')[0] ?? '', id: 'any' }
      return (
        policy.decide({ principal, action: `iam:${verb}`, resource, context: { nowMs } }) ===
        'allowed'
      )
    }),
  )
