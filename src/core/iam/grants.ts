/**
 * Indexes grants by principal. A principal's grants are merged with those of its groups on first
 * use, so a decision does one lookup per scope regardless of the number of groups.
 */

import { idPrefixOf } from './policy/records.ts'
import type { Grant } from './rules.ts'
import { isInScope, type ScopeHashes } from './scope-hash.ts'
import { chargeCallForListing } from './step-limit.ts'
import type { AuthorizationRequest, Effect, ResourceRef, Scope } from './types.ts'

/** The offset of two empty rows, for principals without grants. */
export const NO_ROWS = 0
const FIRST_OFFSET = 2
/** About 24 MB. A single principal with more grants gets a table to itself. */
const MAX_SLOTS = 2 << 20
const MIN_SLOTS = 1 << 10
const LINEAR_SEARCH_LIMIT = 8

/** Each principal has a deny row and an allow row: a length followed by sorted scope hashes. */
interface Slots {
  hashes: Int32Array
  /** Parallel to `hashes`. */
  readonly grants: (Grant | undefined)[]
}

const newSlots = (): Slots => ({
  hashes: new Int32Array(MIN_SLOTS),
  grants: new Array(FIRST_OFFSET).fill(undefined),
})

/**
 * A bounded cache of effective grants. With many principals a decision is dominated by CPU cache
 * misses, so the scope hashes of all grants are packed into one typed array, and a grant is only
 * dereferenced if its hash matches.
 */
export class GrantTable {
  #slots: Slots
  /** Row offsets by principal number; `NO_ROWS` if not cached. */
  #offsets: Int32Array

  constructor(slots = newSlots(), offsets = new Int32Array(MIN_SLOTS)) {
    this.#slots = slots
    this.#offsets = offsets
  }

  /** A table that shares this one's storage, with these principals evicted. */
  withEvicted(principals: Iterable<number>): GrantTable {
    const offsets = this.#offsets.slice()
    for (const principal of principals) offsets[principal] = NO_ROWS
    return new GrantTable(this.#slots, offsets)
  }

  offsetOf(principal: number): number {
    return this.#offsets[principal] ?? NO_ROWS
  }

  write(principal: number, denies: readonly Grant[], allows: readonly Grant[]): number {
    const length = 2 + denies.length + allows.length
    if (this.#slots.grants.length + length > MAX_SLOTS) {
      // Allocate new storage, because older snapshots still share the current one.
      this.#slots = newSlots()
      this.#offsets = new Int32Array(this.#offsets.length)
    }
    const slots = this.#slots
    const offset = slots.grants.length
    slots.hashes = ensureLength(offset + length, slots.hashes)
    append(slots, denies)
    append(slots, allows)
    this.#offsets = ensureLength(principal + 1, this.#offsets)
    this.#offsets[principal] = offset
    return offset
  }

  /** The first matching grant, from the resource up. */
  findMatch(
    offset: number,
    effect: Effect,
    path: ScopeHashes,
    request: AuthorizationRequest,
  ): Grant | undefined {
    const { hashes } = this.#slots
    const row = effect === 'deny' ? offset : offset + 1 + (hashes[offset] as number)
    if (hashes[row] === 0) return undefined
    for (let depth = path.length - 1; depth >= 0; depth--) {
      const found = this.#findInRow(row, path[depth] as number, request)
      if (found !== undefined) return found
    }
    return undefined
  }

  #findInRow(row: number, hash: number, request: AuthorizationRequest): Grant | undefined {
    const { hashes, grants } = this.#slots
    let low = row + 1
    const end = low + (hashes[row] as number)
    for (let high = end; high - low > LINEAR_SEARCH_LIMIT; ) {
      const middle = (low + high) >>> 1
      if ((hashes[middle] as number) < hash) low = middle + 1
      else high = middle
    }
    for (; low < end; low++) {
      const found = hashes[low] as number
      if (found > hash) return undefined
      if (found < hash) continue
      const grant = grants[low] as Grant
      // The scope comes first. A tenant can choose one whose hash collides, and its costly rule would then use up the steps of other tenants' requests.
      if (isInScope(request.resource, grant.scope) && grant.matches(request)) return grant
    }
    return undefined
  }
}

function append({ hashes, grants }: Slots, row: readonly Grant[]): void {
  hashes[grants.length] = row.length
  grants.push(undefined)
  for (const grant of row.toSorted((a, b) => a.scopeHash - b.scopeHash)) {
    hashes[grants.length] = grant.scopeHash
    grants.push(grant)
  }
}

function ensureLength(length: number, numbers: Int32Array): Int32Array {
  if (length <= numbers.length) return numbers
  const larger = new Int32Array(Math.max(length, 2 * numbers.length))
  larger.set(numbers)
  return larger
}

export interface EffectiveGrants {
  readonly allows: readonly Grant[]
  readonly denies: readonly Grant[]
}

/**
 * The grants of one principal, by the org of their scope. Any tenant can put any principal into its groups, and bind roles to it.
 * A request about another org's resource must not have to go through those grants.
 */
export class GrantsByOrg {
  readonly #allows: ReadonlyMap<string | undefined, readonly Grant[]>
  /** By the ID prefix of their scope, so that one project's denies cost a request about another project no steps. */
  readonly #denies: ReadonlyMap<string, readonly Grant[]>
  #tenantScopes: readonly (readonly Scope[])[] | undefined

  constructor({ allows, denies }: EffectiveGrants) {
    this.#allows = Map.groupBy(allows, ({ scope }) => scope.org)
    this.#denies = Map.groupBy(denies, ({ scope }) => idPrefixOf(scope))
  }

  /** The orgs and projects in which the principal has an allow, with one list for each org. */
  get tenantScopes(): readonly (readonly Scope[])[] {
    this.#tenantScopes ??= [...this.#allows].flatMap(([org, allows]) => {
      if (org === undefined) return []
      const projects = [...new Set(allows.map(({ scope }) => scope.project))]
      return [projects.map((project) => ({ org, ...(project && { project }) }))]
    })
    return this.#tenantScopes
  }

  get hasTenantDenies(): boolean {
    return this.#denies.size > Number(this.#denies.has(''))
  }

  /** Returns the allows within `org`, or those at the system if `org` is undefined. */
  allowsWithin(org: string | undefined): readonly Grant[] {
    return this.#allows.get(org) ?? NO_GRANTS
  }

  /** Returns the allows at the system, and those within `org`. */
  allowsAround(org: string | undefined): readonly Grant[] {
    const atSystem = this.allowsWithin(undefined)
    return org === undefined ? atSystem : atSystem.concat(this.allowsWithin(org))
  }

  /** Returns the denies at the system, including those on single resources of the system. */
  get systemDenies(): readonly Grant[] {
    return this.#denies.get('') ?? NO_GRANTS
  }

  /** Returns the denies at the org and the project that own a resource, including those on their single resources. */
  tenantDenies({ org, project }: ResourceRef): readonly Grant[] {
    if (org === undefined) return NO_GRANTS
    const scopes = project === undefined ? [{ org }] : [{ org }, { org, project }]
    return scopes.flatMap((scope) => this.#denies.get(idPrefixOf(scope)) ?? NO_GRANTS)
  }
}

const byEffect = (grants: readonly Grant[]): EffectiveGrants => ({
  allows: grants.filter(({ denies }) => !denies),
  denies: grants.filter(({ denies }) => denies),
})

/** The grants that apply to a resource, from the resource up to the system. */
export const grantsAbove = (grants: readonly Grant[], resource: ResourceRef): readonly Grant[] =>
  grants
    .filter(({ scope }) => isInScope(resource, scope))
    .sort((a, b) => depthOf(b.scope) - depthOf(a.scope))

/** The depth of a resource in a project. */
export const MAX_SCOPE_DEPTH = 3
export const depthOf = ({ org, project, resource }: Scope): number =>
  Number(org !== undefined) + Number(project !== undefined) + Number(resource !== undefined)

const NO_GRANTS: readonly Grant[] = []

export class GrantIndex {
  /** Direct grants by principal number. Immutable once the index is in use. */
  readonly #direct: (readonly Grant[])[]
  readonly table: GrantTable

  constructor(direct: (readonly Grant[])[] = [], table = new GrantTable()) {
    this.#direct = direct
    this.table = table
  }

  /** Only for building the index. */
  add(principal: number, grant: Grant): void {
    const direct = this.#direct[principal]
    if (direct === undefined) this.#direct[principal] = [grant]
    else (direct as Grant[]).push(grant)
  }

  /**
   * A copy with replaced grants. `affected` lists every principal whose effective grants change.
   */
  withGrants(
    changed: ReadonlyMap<number, readonly Grant[]>,
    affected: Iterable<number>,
  ): GrantIndex {
    const direct = this.#direct.slice()
    for (const [principal, grants] of changed) direct[principal] = grants
    return new GrantIndex(direct, this.table.withEvicted(affected))
  }

  directGrants(principal: number): readonly Grant[] {
    return this.#direct[principal] ?? NO_GRANTS
  }

  /** The principals that are directly bound to one of these roles. */
  boundTo(roles: ReadonlyMap<string, unknown>): number[] {
    if (roles.size === 0) return []
    return this.#direct.flatMap((direct, principal) =>
      direct.some(({ role }) => roles.has(role.name)) ? [principal] : [],
    )
  }

  /** `principals` are a principal and its groups. */
  effectiveGrants(principals: readonly number[]): EffectiveGrants {
    const grants = principals.flatMap((principal) => this.directGrants(principal))
    chargeCallForListing(principals.length + grants.length)
    return byEffect(grants)
  }

  /** The offset of a principal's rows in the table. Writes them on first use. */
  offsetOf(principal: number, withGroups: (principal: number) => readonly number[]): number {
    const offset = this.table.offsetOf(principal)
    if (offset !== NO_ROWS) return offset
    const { denies, allows } = this.effectiveGrants(withGroups(principal))
    return this.table.write(principal, denies, allows)
  }

  /** The principals that have a direct grant at the resource or above it. */
  grantedAbove(resource: ResourceRef): number[] {
    return this.#direct.flatMap((direct, principal) =>
      direct.some(({ scope }) => isInScope(resource, scope)) ? [principal] : [],
    )
  }
}
