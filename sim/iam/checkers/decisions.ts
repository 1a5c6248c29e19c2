/** Checks decisions, explanations and reverse queries against the policy at their revision. */

import type { Consistency } from '../../../generated/proto/iam/v1/iam.ts'
import type { AuthorizationRequest } from '../../../src/core/iam/types.ts'
import type { Violation } from '../../engine/report.ts'
import type { Query } from '../workload/history.ts'
import { intervalOf, type RunModel } from './model.ts'
import { policyAfter } from './policy-changes.ts'
import type { Moment } from './policy-history.ts'
import { isInScope, nameOf, type PolicyModel, permits } from './policy-model.ts'
import { isUsable } from './token-model.ts'
import { isWellFormed, type Subject, verdictFor, verdictOf } from './verdict.ts'

export const checkQueries = (model: RunModel): Violation[] =>
  model.history.queries.flatMap((query) => {
    const problem = freshnessProblem(query, model) ?? answerProblem(query, model)
    const text = `at revision ${query.revision}${query.after ? ', after the simulated change,' : ''} ${problem}`
    return problem ? [model.violation('policy.model', query.attempt, text, query.request)] : []
  })

function freshnessProblem(
  { attempt, revision, isLocal }: Query,
  { policies }: RunModel,
): string | undefined {
  const { consistency } = (attempt.sent[0]?.body ?? {}) as { consistency?: Consistency }
  if (revision < (consistency?.atLeast ?? 0n))
    return 'is older than the revision that was asked for'
  const staleUs =
    consistency?.full || isLocal || attempt.method.endsWith('/Simulate')
      ? 0
      : policies.bounds.staleUs
  return policies.during(intervalOf(attempt), staleUs).includes(policies.at(revision))
    ? undefined
    : 'is out of date'
}

/** The answer must be right for one of the times that the node's clock may have shown. */
function answerProblem(query: Query, model: RunModel): string | undefined {
  const policy = model.policies.at(query.revision)
  const caller = model.subjectOf(query.attempt)
  if (query.isLocal || caller === undefined)
    return [...trustedProblems(query, query.request, policy)][0]
  let first: string | undefined
  for (const nowMs of model.policies.times(intervalOf(query.attempt))) {
    for (const problem of problemsAt(query, caller, { policy, nowMs })) {
      if (problem === undefined) return undefined
      first ??= problem
    }
  }
  return first
}

/**
 * Yields the problem, if any, for each way in which the node may have treated the caller. A caller
 * with `iam:decision:ask` is trusted. Any other may ask only about itself, at its real time and
 * address.
 */
function* problemsAt(query: Query, caller: Subject, moment: Moment): Generator<string | undefined> {
  const { nowMs } = moment
  const policy = query.after ? policyAfter(query.after, caller, moment) : moment.policy
  const isSelf = nameOf(caller.principal) === nameOf(query.request.principal)
  const located = { ...query.request, resource: policy.locate(query.request.resource) }
  const { ceiling: own } = isSelf && query.whoCan === undefined ? caller : { ceiling: undefined }
  const isOwnDecisive = own !== undefined && !(located.ceiling && permits(own, located, false))
  const request = isOwnDecisive ? { ...located, ceiling: own } : located
  const trust = verdictFor(
    caller,
    { action: 'iam:decision:ask', resource: located.resource },
    moment,
  )
  if (trust !== 'deny' || !isSelf) {
    // `WhatCan` has no context.
    const context = query.whatCan ? { nowMs } : request.context
    yield [...trustedProblems(query, { ...request, context }, policy)][0]
  }
  if (trust !== 'allow' && isSelf) {
    const context = { nowMs, sourceIp: caller.sourceIp }
    yield [...untrustedProblems(query, { ...request, context }, policy)][0]
  }
}

/**
 * Without a binding that allows the request, the caller must not learn whether a restriction
 * forbids it too.
 */
function* untrustedProblems(
  { decision, whatCan }: Query,
  request: AuthorizationRequest,
  policy: PolicyModel,
) {
  if (whatCan) {
    const isAllow = (id: string): boolean => policy.get('binding', id)?.effect !== 'deny'
    yield* differences(
      'held permissions',
      whatCan.filter(isAllow),
      heldBy(request, policy).filter(isAllow),
    )
  }
  if (decision === undefined) return
  if (verdictOf(request, policy) === (decision.allowed ? 'deny' : 'allow'))
    yield `is ${decision.reason}`
  const isRestricted = decision.reason === 'guardrail' || decision.reason === 'denied'
  if (isRestricted && policy.matching('allow', request).length === 0)
    yield `reveals a restriction (${decision.reason})`
}

function* trustedProblems(
  query: Query,
  request: AuthorizationRequest,
  policy: PolicyModel,
): Generator<string> {
  const { decision, explanation, whoCan, whatCan } = query
  const isSingle = isWellFormed(request) && request.resource.end === undefined
  if (whoCan && isSingle) {
    const allowed = policy.principals.filter(
      (principal) =>
        isUsable(principal, policy) && policy.decide({ ...request, principal }) === 'allowed',
    )
    yield* differences('allowed principals', whoCan.map(nameOf), allowed.map(nameOf))
  }
  if (whatCan && isSingle) yield* differences('held permissions', whatCan, heldBy(request, policy))
  if (decision === undefined) return
  if (explanation && explanation.decision.reason !== decision.reason)
    yield `is explained as ${explanation.decision.reason}`
  if (isWellFormed(request) === (decision.reason === 'malformed')) yield `is ${decision.reason}`
  if (verdictOf(request, policy) === (decision.allowed ? 'deny' : 'allow'))
    yield `is wrongly ${decision.reason}`
  if (!isSingle) return
  const expected = policy.decide(request)
  if (decision.reason !== expected) yield `is ${decision.reason}, expected ${expected}`
  const allows = policy.matching('allow', request).map(({ id }) => id)
  // A simulated binding without an ID gets one that the model does not know.
  if (decision.allowed && !query.after && !allows.includes(decision.rule ?? ''))
    yield `names the binding ${decision.rule}`
  if (explanation === undefined) return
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
}

/**
 * Returns the ID of each of the principal's bindings at the resource, once for each permission of
 * its role.
 */
const heldBy = (
  { principal, context, resource }: AuthorizationRequest,
  policy: PolicyModel,
): string[] =>
  policy
    .bindingsOf(principal, context.nowMs)
    .filter(({ scope }) => policy.isActive(principal) && isInScope(resource, scope))
    .flatMap(({ id, role }) => policy.permissionsOf(role).map(() => id))

function* differences(
  what: string,
  found: readonly string[],
  expected: readonly string[],
): Generator<string> {
  if (found.toSorted().join() !== expected.toSorted().join())
    yield `has the ${what} [${found}], expected [${expected}]`
}
