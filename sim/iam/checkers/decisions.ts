/** Checks decisions, explanations and reverse queries against the policy at their revision. */

import type { Explanation } from '../../../src/core/iam/explain.ts'
import type { AuthorizationRequest, Decision, PrincipalRef } from '../../../src/core/iam/types.ts'
import { isInScope, matchesAction, nameOf, type PolicyModel, permits } from './policy-model.ts'

/** A request, and what one endpoint answered. */
export interface Query {
  /** For a key, without the project that owns it. */
  readonly request: AuthorizationRequest
  readonly decision: Decision
  readonly explanation: Explanation
  /** All pages of the principals that may make the request, if they were asked for. */
  readonly whoCan?: readonly PrincipalRef[]
  /** All pages of the principal's bindings at the resource, if they were asked for. */
  readonly whatCan?: readonly string[]
}

/** A range stands for these keys. They lie on both sides of every boundary that the workload uses. */
const KEYS = [
  '',
  'a',
  'a/',
  'a/1',
  'a/1x',
  'a/2',
  'a0',
  'ab',
  'b',
  'b/',
  'b/1',
  'b/2',
  'b0',
  'c',
  'cx',
  'z',
]

const NAME = '[a-z0-9._-]+'

export function* queryProblems(query: Query, policy: PolicyModel): Generator<string> {
  const { decision, explanation } = query
  const { action, resource } = query.request
  const request =
    resource.kind === 'key'
      ? { ...query.request, resource: policy.locate(resource) }
      : query.request
  if (explanation.decision.reason !== decision.reason)
    yield `is explained as ${explanation.decision.reason}`
  if (decision.allowed !== (decision.reason === 'allowed')) yield 'contradicts its reason'
  const isWellFormed =
    new RegExp(`^${NAME}:${NAME}:${NAME} ${NAME}$`).test(`${action} ${resource.kind}`) &&
    (resource.id !== '' || resource.end !== undefined) &&
    (resource.project === undefined || resource.org !== undefined)
  if (isWellFormed === (decision.reason === 'malformed')) yield `is ${decision.reason}`
  else if (isWellFormed && resource.end !== undefined)
    yield* rangeProblems(decision, request, policy)
  else if (isWellFormed) yield* singleProblems(query, request, policy)
}

function* singleProblems(
  query: Query,
  request: AuthorizationRequest,
  policy: PolicyModel,
): Generator<string> {
  const { decision, explanation, whoCan, whatCan } = query
  const expected = policy.decide(request)
  if (decision.reason !== expected) yield `is ${decision.reason}, expected ${expected}`
  const allows = policy.matching('allow', request).map(({ id }) => id)
  if (decision.allowed && !allows.includes(decision.rule ?? ''))
    yield `names the binding ${decision.rule}`
  const fitting = explanation.considered.filter(
    ({ kind, verdict }) => kind === 'allow' && verdict === 'fits',
  )
  yield* differences(
    'matching bindings',
    fitting.map(({ rule }) => rule),
    allows,
  )
  if (
    decision.rule !== undefined &&
    !explanation.considered.some(({ rule }) => rule === decision.rule)
  )
    yield `is explained without ${decision.rule}`
  if (whoCan !== undefined) {
    const { ceiling: _, ...unscoped } = request
    const allowed = policy.accounts.filter(
      (principal) => policy.decide({ ...unscoped, principal }) === 'allowed',
    )
    yield* differences('allowed principals', whoCan.map(nameOf), allowed.map(nameOf))
  }
  if (whatCan !== undefined) {
    const { principal, context, resource } = request
    const held = policy
      .bindingsOf(principal, context.nowMs)
      .filter(({ scope }) => policy.isActive(principal) && isInScope(resource, scope))
      .flatMap(({ id, role }) => policy.permissionsOf(role).map(() => id))
    yield* differences('held permissions', whatCan, held)
  }
}

function* differences(
  what: string,
  found: readonly string[],
  expected: readonly string[],
): Generator<string> {
  if (found.toSorted().join() !== expected.toSorted().join())
    yield `has the ${what} [${found}], expected [${expected}]`
}

/** A range is allowed only if all its keys are, and must be if one binding allows it and nothing restricts the action. */
function* rangeProblems(
  { allowed }: Decision,
  request: AuthorizationRequest,
  policy: PolicyModel,
): Generator<string> {
  const { principal, action, context, ceiling } = request
  const { end = '', org: _org, project: _project, ...range } = request.resource
  if (allowed) {
    const keys = KEYS.filter((key) => key >= range.id && (end === '' || key < end))
    const denied = keys.find(
      (id) =>
        policy.decide({ ...request, resource: policy.locate({ ...range, id }) }) !== 'allowed',
    )
    if (denied !== undefined) yield `is allowed, but its key "${denied}" is not`
    return
  }
  const guardrails = policy.all('guardrail')
  const denies = policy
    .bindingsOf(principal, context.nowMs)
    .filter(({ effect }) => effect === 'deny')
  const isRestricted =
    guardrails.some(({ kind }) => kind === 'ceiling') ||
    (ceiling !== undefined && !permits(ceiling, request, false)) ||
    [
      ...guardrails.flatMap(({ permissions }) => permissions),
      ...denies.flatMap(({ role }) => policy.permissionsOf(role)),
    ].some(({ actions }) => actions.some((pattern) => matchesAction(pattern, action)))
  if (!isRestricted && policy.matching('allow', request).length > 0)
    yield 'is denied without a reason'
}
