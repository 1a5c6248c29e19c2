/**
 * Prevents privilege escalation: a caller must hold every permission that it grants, for as long as
 * it grants it. A permission is not held if it is conditional, or if a restriction that the caller
 * cannot remove forbids any part of it.
 */

import type { Permission, PrincipalRef, ResourceRef, Scope } from '../../access/types.ts'
import { evaluateForPrincipal, testsPrincipal } from '../condition.ts'
import { compileCached, decide } from '../decide.ts'
import { knownTo } from '../disclosure.ts'
import { grantsAbove } from '../grants.ts'
import type { PrincipalGrants } from '../principal-grants.ts'
import { parseId } from '../resource-id.ts'
import {
  allowingLevel,
  applicableGuardrails,
  grantLevel,
  LEVELS,
  ownerLevel,
  type Restriction,
} from '../restrictions.ts'
import { type CompiledPermission, compilePermission, covers, overlaps } from '../rules.ts'
import type { Snapshot } from '../snapshot.ts'
import { charge } from '../step-limit.ts'
import type { AuthorizationRequest, Binding, Guardrail } from '../types.ts'
import { permissionsOf, type RecordSource } from './record-source.ts'
import { scopeOfId } from './records.ts'
import { ChangeRejected } from './validate.ts'

/** The steps that it takes to filter and copy one binding or guardrail. */
const STEPS_PER_RULE = 10

/** The caller who makes a change. */
export interface Grantor {
  readonly snapshot: Snapshot
  readonly principal: PrincipalRef
  readonly ceiling: readonly Permission[] | undefined
  readonly nowMs: number
  readonly sourceIp?: string | undefined
}

/** Permissions that a change grants or restores at a scope. */
export interface Requirement {
  readonly permissions: readonly Permission[]
  readonly scope: Scope
  /** The caller must hold them until this Unix time in milliseconds. 0 means only now. */
  readonly untilMs: number
  /** If set, only bindings of this administrative level or a higher one count. */
  readonly level?: number
  /** The accounts that receive them. Default: any account. */
  readonly grantees?: (() => readonly PrincipalRef[]) | undefined
  /**
   * If set, no guardrail may forbid this request. Otherwise an update could do what the gate would
   * deny to a deletion.
   */
  readonly request?: Pick<AuthorizationRequest, 'action' | 'resource'> | undefined
  /** The caller may hold this instead. */
  readonly alternative?: Requirement | undefined
  /** Replaces the default error message. */
  readonly error?: string
}

/**
 * A binding's expiry for escalation checks. Break-glass access exists to appoint administrators, so
 * it counts as permanent.
 */
export const effectiveExpiry = ({ expiresAt, breakGlass }: Binding): number =>
  breakGlass || expiresAt === undefined ? Number.POSITIVE_INFINITY : expiresAt

/**
 * When a restriction ends. A caller that removes it must hold the permission to do so until then.
 */
export const endOf = (restriction: Restriction): number =>
  'kind' in restriction ? Number.POSITIVE_INFINITY : effectiveExpiry(restriction)

/** A part of a restriction that applies to the caller but might not apply to another principal. */
interface Limit {
  readonly restriction: Restriction
  readonly restricts: (action: string, resource: string) => boolean
  /** Whether it certainly applies to this account, too. */
  readonly appliesTo?: (account: PrincipalRef) => boolean
}

/** A permission that the caller does not hold. */
interface Missing {
  readonly permission: string
  /** Set if the caller would hold the permission without this restriction. */
  readonly restriction?: Restriction
}

export class EscalationGuard {
  readonly #grantor: Grantor
  readonly #grants: PrincipalGrants
  /**
   * The guardrails that may treat the caller differently from others, by the org of their scope.
   */
  readonly #guardrails: ReadonlyMap<string | undefined, readonly Guardrail[]>
  readonly #limits = new Map<Restriction, readonly Limit[]>()
  readonly #records: RecordSource
  readonly #ceiling: readonly CompiledPermission[] | undefined

  /** `records` are those that the grantor's snapshot was compiled from. */
  constructor(grantor: Grantor, records: RecordSource) {
    this.#grantor = grantor
    this.#grants = grantor.snapshot.grantsOf(grantor.principal)
    this.#guardrails = Map.groupBy(
      records.all('guardrail').filter(isPersonal),
      ({ scope }) => scope.org,
    )
    this.#ceiling = grantor.ceiling?.map(compilePermission)
    this.#records = records
  }

  get nowMs(): number {
    return this.#grantor.nowMs
  }

  /**
   * Throws `ChangeRejected` unless the caller holds `required` or the escalation action
   * `overrideAction`.
   */
  require(required: Requirement, overrideAction?: string): void {
    // The cheap checks come first, so that a superior can always delete a restriction, however much
    // that forbids.
    if (required.alternative && this.#missing(required.alternative) === undefined) return
    const holdsInstead = (requirement: Requirement) =>
      overrideAction !== undefined && this.holdsEscalation(overrideAction, requirement)
    if (holdsInstead(required)) return
    const missing = this.#missing(required)
    if (missing === undefined) return
    const { org, project } = required.scope
    const place = project !== undefined ? `${org}/${project}` : (org ?? 'the system')
    const now = { ...required, untilMs: 0 }
    const missingNow = this.#missing(now)
    const text =
      missingNow === undefined || holdsInstead(now)
        ? `the change grants ${missing.permission} at ${place} for longer than you hold it; set an expiry no later than that of your own binding, or ask a permanent administrator`
        : `the change grants ${missingNow.permission} at ${place}, which you do not hold yourself${this.#causeOf(missingNow)}`
    throw new ChangeRejected('denied', required.error ?? text)
  }

  /**
   * Names the restriction for an error, unless it belongs to a tenant that the caller cannot see.
   */
  #causeOf({ restriction }: Missing): string {
    if (restriction === undefined) return ''
    const { snapshot, principal, nowMs } = this.#grantor
    const { id } = restriction
    const kind = kindOf(restriction)
    const isVisible =
      knownTo(snapshot, principal, nowMs)(id) ||
      mayOnRecord(this.#grantor, `iam:${kind}:get`, { kind, id })
    const name = kind === 'binding' ? 'deny binding' : kind
    return isVisible ? `, because the ${name} ${id} restricts it for you` : ''
  }

  /**
   * Whether the caller holds one of `ESCALATION_ACTIONS`. The gate never checks those, so
   * guardrails are applied here.
   */
  holdsEscalation(
    action: string,
    target: Pick<Requirement, 'scope' | 'untilMs' | 'level'>,
  ): boolean {
    const requirement = {
      ...target,
      permissions: singlePermission(action, '*'),
      grantees: undefined,
      request: undefined,
    }
    // As for every IAM action, no restriction counts that a level below the caller's has imposed.
    const isHeldAt = (level: number): boolean =>
      level <= (target.level ?? level) &&
      this.#missing({ ...requirement, level }, level) === undefined
    if (!LEVELS.some(isHeldAt)) return false
    const { resource: _resource, ...place } = target.scope
    const request = requestOf(this.#grantor, action, { kind: 'role', id: '*', ...place })
    return applicableGuardrails(this.#grantor.snapshot, request).every(
      ({ rule }) => !rule.forbids(request) || this.#canRemove(rule.guardrail),
    )
  }

  /** The level at which the caller is allowed this request now. */
  levelFor(action: string, resource: ResourceRef): number {
    return allowingLevel(this.#grantor.snapshot, requestOf(this.#grantor, action, resource))
  }

  /**
   * Returns the first permission that is not held. Only the restrictions of `lowestLevel` and of
   * higher levels count. If the requirement is a request to IAM, the restrictions of lower levels
   * are ignored by default, as the gate ignores them.
   */
  #missing(
    { permissions, scope, untilMs, level, grantees, request }: Requirement,
    lowestLevel = (request && level) ?? Number.POSITIVE_INFINITY,
  ): Missing | undefined {
    if (request && !mayOnRecord(this.#grantor, request.action, request.resource))
      return { permission: request.action }
    const held = this.#granted(scope, untilMs, level)
    const isAllowed = (action: string, resource: string): boolean =>
      covers(held, action, resource) &&
      (this.#ceiling === undefined || covers(this.#ceiling, action, resource))
    const limits = this.#restrictionsAround(scope, lowestLevel)
      .flatMap((each) => this.#limitsOf(each))
      .filter(({ appliesTo }) => !(appliesTo && grantees?.().every(appliesTo)))
    for (const { actions, resources } of permissions) {
      for (const action of actions) {
        for (const resource of resources) {
          const permission = resource === '*' ? action : `${action} on ${resource}`
          if (!isAllowed(action, resource)) return { permission }
          const limit = limits.find(({ restricts }) => restricts(action, resource))
          if (limit !== undefined) return { permission, restriction: limit.restriction }
        }
      }
    }
    return undefined
  }

  /**
   * Returns the restrictions above, at and below a scope. Those of other orgs, and of levels below
   * `lowestLevel`, cost no steps, so they cannot make a change fail.
   */
  #restrictionsAround(scope: Scope, lowestLevel: number): readonly Restriction[] {
    const tenants =
      scope.org === undefined ? [...this.#grants.orgs, ...this.#guardrails.keys()] : [scope.org]
    const restrictions = [...new Set([undefined, ...tenants])]
      .flatMap((org) => [...this.#liveDeniesWithin(org), ...(this.#guardrails.get(org) ?? [])])
      .filter((each) => ownerLevel(each) <= lowestLevel)
    charge(restrictions.length)
    return restrictions.filter((each) => areNested(each.scope, scope))
  }

  #liveDeniesWithin(org: string | undefined): readonly Binding[] {
    const denies = this.#grants.deniesWithin(org)
    return denies.filter((deny) => !deny.isExpired(this.nowMs)).map(({ binding }) => binding)
  }

  /** A restriction that the caller can remove sets no limits. */
  #limitsOf(restriction: Restriction): readonly Limit[] {
    charge(STEPS_PER_RULE)
    const limits =
      this.#limits.get(restriction) ??
      (this.#canRemove(restriction)
        ? []
        : 'kind' in restriction
          ? guardrailLimits(restriction, this.#grantor.principal)
          : this.#denyLimits(restriction))
    this.#limits.set(restriction, limits)
    return limits
  }

  /**
   * A deny whose condition exempts the caller is no limit. It could otherwise stop the last
   * administrator from deleting it.
   */
  #denyLimits(deny: Binding): Limit[] {
    const { condition, role } = deny
    const isExempt =
      condition && evaluateForPrincipal(condition, this.#grantor.principal) === 'false'
    return isExempt ? [] : [denyLimit(deny, permissionsOf(this.#records, role))]
  }

  #granted(scope: Scope, untilMs: number, level = Number.POSITIVE_INFINITY) {
    const allows = this.#grants.allowsAround(scope.org)
    charge(allows.length)
    return grantsAbove(allows, { ...scope, ...resourceOf(scope) })
      .filter((grant) => grant.condition === undefined && !grant.isExpired(this.nowMs))
      .filter(({ binding }) => effectiveExpiry(binding) >= untilMs && grantLevel(binding) <= level)
      .flatMap(({ role: { permissions } }) => {
        charge(STEPS_PER_RULE + permissions.all.length)
        return permissions.all
      })
      .filter(({ condition }) => condition === undefined)
  }

  /**
   * A guardrail can be removed by its own level. A deny binding needs a higher level, or it would
   * restrict no administrator.
   */
  #canRemove(restriction: Restriction): boolean {
    const { id } = restriction
    const kind = kindOf(restriction)
    const level = ownerLevel(restriction) - (kind === 'binding' ? 1 : 0)
    const action = `iam:${kind}:delete`
    return (
      covers(this.#granted(scopeOfId(id), endOf(restriction), level), action, `${kind}/${id}`) &&
      mayOnRecord(this.#grantor, action, { kind, id })
    )
  }
}

/** Returns the request that the caller would make for an action on a resource. */
export function requestOf(
  grantor: Grantor,
  action: string,
  resource: ResourceRef,
): AuthorizationRequest {
  const { principal, ceiling, nowMs, sourceIp } = grantor
  const context = { nowMs, ...(sourceIp !== undefined && { sourceIp }) }
  return { principal, action, resource, context, ...(ceiling && { ceiling }) }
}

/**
 * Decides whether the caller may perform an action on a record or an account, in the scope that its
 * ID begins with.
 */
export const mayOnRecord = (grantor: Grantor, action: string, { kind, id }: ResourceRef): boolean =>
  decide(grantor.snapshot, requestOf(grantor, action, { kind, id, ...scopeOfId(id) })).allowed

export const kindOf = (restriction: Restriction): 'binding' | 'guardrail' =>
  'kind' in restriction ? 'guardrail' : 'binding'

export const singlePermission = (action: string, resource: string): readonly Permission[] => [
  { actions: [action], resources: [resource] },
]

function denyLimit(restriction: Binding, denied: readonly Permission[]): Limit {
  const { all } = compileCached(denied)
  return { restriction, restricts: (action, resource) => overlaps(all, action, resource) }
}

/**
 * Most guardrails restrict the receiver and the grantor alike. One that tests the principal could
 * be evaded by granting.
 */
function isPersonal(guardrail: Guardrail): boolean {
  const found =
    personalGuardrails.get(guardrail) ??
    guardrail.permissions.some(({ condition }) => condition && testsPrincipal(condition))
  personalGuardrails.set(guardrail, found)
  return found
}

/** Every change asks about every tenant's guardrails, whose conditions can be large. */
const personalGuardrails = new WeakMap<Guardrail, boolean>()

function guardrailLimits(restriction: Guardrail, principal: PrincipalRef): Limit[] {
  const { kind, permissions } = restriction
  const [passes, stops] = kind === 'deny' ? ['false', 'true'] : ['true', 'false']
  const { all } = compileCached(permissions)
  const common = all.filter(({ condition }) => kind === 'ceiling' && condition === undefined)
  return all.flatMap((permission) => {
    const { condition } = permission.source
    if (
      !condition ||
      !testsPrincipal(condition) ||
      evaluateForPrincipal(condition, principal) === passes
    )
      return []
    const restricts = (action: string, resource: string): boolean =>
      overlaps([permission], action, resource) && !covers(common, action, resource)
    const appliesTo = (account: PrincipalRef): boolean =>
      evaluateForPrincipal(condition, account) === stops
    return [{ restriction, restricts, appliesTo }]
  })
}

/** No binding is attached to a range, so this matches only the bindings of the enclosing scopes. */
const NO_RESOURCE = { kind: 'org', id: '', end: '' }
const resourceOf = ({ resource }: Scope) =>
  resource === undefined
    ? NO_RESOURCE
    : { kind: resource.kind, id: parseId(resource.kind, resource.id) }

/** Whether one scope contains the other. */
export const areNested = (a: Scope, b: Scope): boolean =>
  (a.org === undefined || b.org === undefined || a.org === b.org) &&
  (a.project === undefined || b.project === undefined || a.project === b.project)
