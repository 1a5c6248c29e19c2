/**
 * Finds the guardrails and deny bindings that apply to a request.
 *
 * A key range is subject to every restriction on any part of it. A restriction is owned by the
 * administrative level that wrote it (0: system, 1: org, 2: project), which can be above its scope.
 */

import { depthOf, grantsAbove } from './grants.ts'
import { isBefore } from './pattern.ts'
import { parseId } from './resource-id.ts'
import type { CompiledGuardrail, Grant } from './rules.ts'
import { isInScope } from './scope-hash.ts'
import type { ScopeNode } from './scope-tree.ts'
import type { Snapshot } from './snapshot.ts'
import { chargeCallForListing } from './step-limit.ts'
import type {
  AuthorizationRequest,
  Binding,
  Guardrail,
  Ownership,
  ResourceRef,
  Scope,
} from './types.ts'

/** A deny binding or a guardrail. */
export type Restriction = Binding | Guardrail

const BREAK_GLASS = -1
const OWNERS = ['system', 'org'] as const

export const levelOf = ({ org, project }: Scope): number =>
  Number(org !== undefined) + Number(project !== undefined)

export const grantLevel = ({ scope, breakGlass }: Binding): number =>
  breakGlass ? BREAK_GLASS : levelOf(scope)

export const ownerLevel = ({ scope, imposedBy }: Ownership & { readonly scope: Scope }): number =>
  imposedBy === undefined ? levelOf(scope) : OWNERS.indexOf(imposedBy)

/** The ownership to store when an administrator of `level` writes a restriction at `scope`. */
export function ownershipFor(level: number, scope: Scope): Ownership {
  const owner = Math.max(0, level)
  return owner < levelOf(scope) ? { imposedBy: OWNERS[owner] as 'system' | 'org' } : {}
}

/** Returns the grant of the highest level (lowest number) that allows a request. It evaluates no grant of a lower level than that. */
export const highestAllow = (
  snapshot: Snapshot,
  request: AuthorizationRequest,
): Grant | undefined =>
  grantsAbove(
    snapshot.grantsAround(request.principal, request.resource.org).allows,
    request.resource,
  )
    .toSorted((a, b) => grantLevel(a.binding) - grantLevel(b.binding))
    .find((grant) => grant.matches(request))

/** The highest level among the bindings that allow a request; `Infinity` if none does. */
export function allowingLevel(snapshot: Snapshot, request: AuthorizationRequest): number {
  const grant = highestAllow(snapshot, request)
  return grant === undefined ? Number.POSITIVE_INFINITY : grantLevel(grant.binding)
}

/** Only IAM's own actions are ever exempt from a restriction. */
export const isIamAction = (action: string): boolean => action.startsWith('iam:')

/**
 * Whether a restriction is skipped for an IAM action that a binding of `level` allows. A lower level cannot lock out a
 * higher one, and a guardrail placed on a lower scope cannot stop its own level from editing guardrails.
 */
function isExempt(restriction: Restriction, action: string, level: number): boolean {
  const owner = ownerLevel(restriction)
  if (level !== owner) return level < owner
  const isBelow = level < depthOf(restriction.scope)
  return 'kind' in restriction && isBelow && action.startsWith('iam:guardrail:')
}

/** A rule, with the request narrowed to the part that the rule applies to. */
export interface ApplicableRule<Rule> {
  readonly rule: Rule
  readonly request: AuthorizationRequest
}

/** The guardrails that apply to a request, from the system down. */
export const applicableGuardrails = (
  snapshot: Snapshot,
  request: AuthorizationRequest,
): ApplicableRule<CompiledGuardrail>[] =>
  withoutExempt(guardrailsAt(snapshot, request), (rule) => rule.guardrail, snapshot, request)

export function applicableDenies(
  snapshot: Snapshot,
  request: AuthorizationRequest,
): ApplicableRule<Grant>[] {
  const { principal, resource } = request
  const maySpanOrgs = resource.end !== undefined && resource.org === undefined
  const { denies } = maySpanOrgs
    ? snapshot.grantsOf(principal)
    : snapshot.grantsAround(principal, resource.org)
  return withoutExempt(deniesAt(denies, request), (rule) => rule.binding, snapshot, request)
}

function withoutExempt<Rule>(
  rules: ApplicableRule<Rule>[],
  recordOf: (rule: Rule) => Restriction,
  snapshot: Snapshot,
  request: AuthorizationRequest,
): ApplicableRule<Rule>[] {
  chargeCallForListing(rules.length)
  if (rules.length === 0 || !isIamAction(request.action)) return rules
  const level = allowingLevel(snapshot, request)
  return rules.filter(({ rule }) => !isExempt(recordOf(rule), request.action, level))
}

function guardrailsAt(
  { guardrailTree }: Snapshot,
  request: AuthorizationRequest,
): ApplicableRule<CompiledGuardrail>[] {
  const path: ScopeNode[] = []
  const onPath = (
    target: AuthorizationRequest,
    from: number,
  ): ApplicableRule<CompiledGuardrail>[] => {
    guardrailTree.path(target.resource, path)
    return path
      .slice(from)
      .flatMap(({ guardrails }) => guardrails)
      .map((rule) => ({ rule, request: narrowToScope(target, rule.guardrail.scope) }))
  }
  const found = onPath(request, 0)
  if (guardrailTree.system.isLeaf) return found
  for (const resource of request.subranges?.() ?? []) {
    guardrailTree.path(resource, path)
    // System guardrails were already matched against the entire range.
    if (path.length > 1) found.push(...onPath({ ...request, resource }, 1))
  }
  return found
}

function deniesAt(
  denies: readonly Grant[],
  request: AuthorizationRequest,
): ApplicableRule<Grant>[] {
  if (denies.length === 0) return []
  if (request.resource.end === undefined) {
    return grantsAbove(denies, request.resource).map((rule) => ({ rule, request }))
  }
  const subranges = subrangeRequests(request)
  chargeCallForListing(denies.length * subranges.length)
  return denies.flatMap((rule) => {
    const { scope } = rule.binding
    const target = isInScope(request.resource, scope) ? [request] : [request, ...subranges]
    return target
      .filter(({ resource }) => intersectsScope(scope, resource))
      .map((each) => ({ rule, request: narrowToScope(each, scope) }))
  })
}

const subrangeRequests = (request: AuthorizationRequest): AuthorizationRequest[] =>
  (request.subranges?.() ?? []).map((resource) => ({ ...request, resource }))

/** Whether the scope contains the range or is a single resource inside it. */
function intersectsScope(scope: Scope, range: ResourceRef): boolean {
  const { resource: attached } = scope
  if (attached === undefined || range.end === undefined) return isInScope(range, scope)
  const id = parseId(attached.kind, attached.id)
  const isIn = range.id <= id && isBefore(id, range.end)
  return isIn && isInScope(singleResource(range, id), scope)
}

/** A rule attached to one resource of a range applies only to that resource. */
const narrowToScope = (
  request: AuthorizationRequest,
  { resource: attached }: Scope,
): AuthorizationRequest =>
  attached === undefined
    ? request
    : {
        ...request,
        resource: singleResource(request.resource, parseId(attached.kind, attached.id)),
      }

function singleResource({ end: _end, ...range }: ResourceRef, id: string): ResourceRef {
  return { ...range, id }
}
