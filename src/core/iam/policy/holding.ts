/**
 * Whether a caller holds what it is about to give away, for as long as it gives it. A permission is not held if it has
 * a condition, or if a restriction that the caller cannot remove takes any part of it away.
 */

import { decide } from '../decide.ts'
import { allowingLevel, grantLevel, ownerLevel, type Restriction } from '../levels.ts'
import { guardrailsOn } from '../range.ts'
import { grantsAbove } from '../rights.ts'
import { type CompiledPermission, compilePermission, type Grant } from '../rule.ts'
import type { Snapshot } from '../snapshot.ts'
import type { Asked, Binding, Permission, PrincipalRef, ResourceRef, Scope } from '../types.ts'
import { idOf } from '../written-id.ts'
import { covers, meets } from './coverage.ts'
import type { Records } from './policy.ts'
import { testsPrincipal, truthFor } from './principal-conditions.ts'
import { homeOf } from './records.ts'
import { Refused } from './wrong.ts'

/** Who gives, as the snapshot of now knows him. */
export interface Giver {
  readonly snapshot: Snapshot
  readonly principal: PrincipalRef
  readonly ceiling: readonly Permission[] | undefined
  readonly nowMs: number
  readonly sourceIp?: string | undefined
}

/** Permissions that somebody would have, or get back, at a scope. */
export interface Opened {
  readonly permissions: readonly Permission[]
  readonly scope: Scope
  /** They must be held until then, in milliseconds since 1970. 0: only now. */
  readonly untilMs: number
  /** If set, only bindings of this level or a higher one count (`levels.ts`). */
  readonly level?: number
  /** The accounts that get them now. Absent: any account. */
  readonly receivers?: (() => readonly PrincipalRef[]) | undefined
  /** Replaces the default error message. */
  readonly error?: string
}

/** How long a binding counts when permissions are given away. Break-glass access exists to appoint administrators. */
export const endOf = ({ expiresAt, breakGlass }: Binding): number =>
  breakGlass || expiresAt === undefined ? Number.POSITIVE_INFINITY : expiresAt

/** A restriction that applies to the caller but might not apply to another principal. */
interface Limit {
  readonly restriction: Restriction
  readonly restricts: (action: string, resource: string) => boolean
  /** Whether it certainly applies to this account, too. */
  readonly binds?: (account: PrincipalRef) => boolean
}

export class Holdings {
  readonly #giver: Giver
  readonly #allows: readonly Grant[]
  readonly #limits: readonly Limit[]
  readonly #ceiling: readonly CompiledPermission[] | undefined

  /** `records` are those that the giver's snapshot was compiled from. */
  constructor(giver: Giver, records: Records) {
    const { allows, denies } = giver.snapshot.rightsOf(giver.principal)
    const isLive = (grant: Grant): boolean => !grant.isOver(giver.nowMs)
    this.#giver = giver
    this.#allows = allows.filter((grant) => isLive(grant) && grant.condition === undefined)
    this.#ceiling = giver.ceiling?.map(compilePermission)
    this.#limits = [
      ...denies.filter(isLive).map(({ binding, role }) => ({
        restriction: binding,
        restricts: (action: string, resource: string) =>
          meets(role.permissions.all, action, resource),
      })),
      ...guardrailLimits(records, giver.principal),
    ]
  }

  get nowMs(): number {
    return this.#giver.nowMs
  }

  /** Throws `Refused` unless the caller holds `opened`, or holds the action `unless` in its place. */
  demand(opened: Opened, unless?: string): void {
    const missing = this.#missing(opened)
    if (missing === undefined) return
    const holdsInstead = (it: Opened) => unless !== undefined && this.holdsGranting(unless, it)
    if (holdsInstead(opened)) return
    const { org, project } = opened.scope
    const place = project !== undefined ? `${org}/${project}` : (org ?? 'the system')
    const now = { ...opened, untilMs: 0 }
    const isHeldNow = this.#missing(now) === undefined || holdsInstead(now)
    const text = isHeldNow
      ? `it gives ${missing} at ${place} for longer than you hold it: set an expiry no later than that of your own binding, or ask a permanent administrator`
      : `it gives ${missing} at ${place}, which you do not hold yourself`
    throw new Refused('denied', opened.error ?? text)
  }

  /** Whether the caller may use an action of `GRANTING`. No request asks for those, so guardrails are applied here. */
  holdsGranting(action: string, where: Pick<Opened, 'scope' | 'untilMs' | 'level'>): boolean {
    const wanted = { ...where, permissions: only(action, '*'), receivers: undefined }
    if (this.#missing(wanted) !== undefined) return false
    const { resource: _one, ...place } = where.scope
    const asked = this.#asked(action, { kind: 'role', id: '*', ...place })
    return guardrailsOn(this.#giver.snapshot, asked).every(
      ({ rule }) => !rule.forbids(asked) || this.#canRemove(rule.guardrail, where.untilMs),
    )
  }

  /** The level at which the caller is allowed this request now. */
  levelFor(action: string, resource: ResourceRef): number {
    return allowingLevel(this.#giver.snapshot, this.#asked(action, resource))
  }

  /** The first permission that is not held. */
  #missing({ permissions, scope, untilMs, level, receivers }: Opened): string | undefined {
    const held = this.#granted(scope, untilMs, level)
    const limits = this.#limits.filter(
      ({ restriction, binds }) =>
        areInLine(restriction.scope, scope) &&
        !this.#canRemove(restriction, untilMs) &&
        !(binds && receivers?.().every(binds)),
    )
    for (const { actions, resources } of permissions) {
      for (const action of actions) {
        for (const resource of resources) {
          const isHeld =
            covers(held, action, resource) &&
            (this.#ceiling === undefined || covers(this.#ceiling, action, resource)) &&
            !limits.some(({ restricts }) => restricts(action, resource))
          if (!isHeld) return resource === '*' ? action : `${action} on ${resource}`
        }
      }
    }
    return undefined
  }

  #granted(scope: Scope, untilMs: number, level = Number.POSITIVE_INFINITY) {
    return grantsAbove(this.#allows, { ...scope, ...placeOf(scope) })
      .filter(({ binding }) => endOf(binding) >= untilMs && grantLevel(binding) <= level)
      .flatMap(({ role }) => role.permissions.all)
      .filter(({ condition }) => condition === undefined)
  }

  /** A guardrail yields to its own level. A deny binding yields only to a higher one, or it would bind no administrator. */
  #canRemove(restriction: Restriction, untilMs: number): boolean {
    const { id } = restriction
    const kind = kindOf(restriction)
    const level = ownerLevel(restriction) - (kind === 'binding' ? 1 : 0)
    const action = `iam:${kind}:delete`
    return (
      covers(this.#granted(homeOf(id), untilMs, level), action, `${kind}/${id}`) &&
      decide(this.#giver.snapshot, this.#asked(action, { kind, id, ...homeOf(id) })).allowed
    )
  }

  #asked(action: string, resource: ResourceRef): Asked {
    const { principal, ceiling, nowMs, sourceIp } = this.#giver
    const context = { nowMs, ...(sourceIp !== undefined && { sourceIp }) }
    return { principal, action, resource, context, ...(ceiling && { ceiling }) }
  }
}

export const kindOf = (restriction: Restriction): 'binding' | 'guardrail' =>
  'kind' in restriction ? 'guardrail' : 'binding'

export const only = (action: string, resource: string): readonly Permission[] => [
  { actions: [action], resources: [resource] },
]

/** Most guardrails bind the receiver as they bind the giver. One that tests the principal can be evaded by giving. */
function guardrailLimits(records: Records, principal: PrincipalRef): readonly Limit[] {
  return records.all('guardrail').flatMap((restriction) => {
    const { kind, permissions } = restriction
    const [passes, stops] = kind === 'deny' ? ['false', 'true'] : ['true', 'false']
    const common = permissions
      .filter(({ condition }) => kind === 'ceiling' && condition === undefined)
      .map(compilePermission)
    return permissions.flatMap((permission) => {
      const { condition } = permission
      if (!condition || !testsPrincipal(condition) || truthFor(condition, principal) === passes) {
        return []
      }
      const personal = [compilePermission(permission)]
      const restricts = (action: string, resource: string): boolean =>
        meets(personal, action, resource) && !covers(common, action, resource)
      const binds = (account: PrincipalRef): boolean => truthFor(condition, account) === stops
      return [{ restriction, restricts, binds }]
    })
  })
}

/** A range is never bound at: so what holds above it is what holds at its place. */
const NO_RESOURCE = { kind: 'org', id: '', end: '' }
const placeOf = ({ resource }: Scope) =>
  resource === undefined
    ? NO_RESOURCE
    : { kind: resource.kind, id: idOf(resource.kind, resource.id) }

/** Whether one scope contains the other. */
export const areInLine = (a: Scope, b: Scope): boolean =>
  (a.org === undefined || b.org === undefined || a.org === b.org) &&
  (a.project === undefined || b.project === undefined || a.project === b.project)
