/** An in-memory store of all policy records at one revision, and its compiled snapshot. */

import { OrderedMap } from '../../../base/ordered-map.ts'
import type { PrincipalKind, PrincipalRef } from '../../access/types.ts'
import { OrgUsage } from '../org-usage.ts'
import { compilePolicy, type PolicyDelta, Snapshot } from '../snapshot.ts'
import type { Binding } from '../types.ts'
import { isBuiltIn } from './built-in-roles.ts'
import {
  type Draft,
  isActive,
  policyOf,
  type RecordSource,
  References,
  type Referent,
  type ReferrerKind,
  toRole,
} from './record-source.ts'
import { type PolicyRecord, RECORD_KINDS, type RecordKind, type RecordTypes } from './records.ts'
import { Tenancy } from './tenancy.ts'

type AnyRecord = RecordTypes[RecordKind] | undefined

/** Changes since the last snapshot. */
interface Changes {
  /** The previous value of each changed binding. */
  readonly bindings: Map<string, Binding | undefined>
  readonly groups: Set<string>
  readonly roles: Set<string>
  /** Principals that were activated or deactivated, and roles that were created or deleted. */
  readonly toggled: Set<string>
  guardrails: boolean
}

const noChanges = (): Changes => ({
  bindings: new Map(),
  groups: new Set(),
  roles: new Set(),
  toggled: new Set(),
  guardrails: false,
})

/**
 * Compiles policy records into snapshots, lazily and incrementally. Unchanged parts are shared with
 * the previous snapshot, so the cost of a change depends on what it affects, not on the policy's
 * size.
 */
class PolicyCompiler {
  readonly #records: RecordSource
  #last: Snapshot | undefined
  #changes: Changes | undefined
  /** Referenced principals that were left out of the snapshot because they are inactive. */
  #inactive = new Set<string>()

  constructor(records: RecordSource) {
    this.#records = records
  }

  recordChange(kind: RecordKind, id: string, before: AnyRecord, after: AnyRecord): void {
    if (this.#last === undefined || kind === 'org' || kind === 'project') return
    this.#changes ??= noChanges()
    const { bindings, groups, roles, toggled } = this.#changes
    if (kind === 'binding') {
      if (!bindings.has(id)) bindings.set(id, before as Binding | undefined)
    } else if (kind === 'guardrail') this.#changes.guardrails = true
    else {
      if (kind === 'group') groups.add(id)
      if (kind === 'role') roles.add(id)
      if (isEnabled(before) !== isEnabled(after) && this.#isReferenced(kind, id)) toggled.add(id)
    }
  }

  snapshot(revision: number): Snapshot {
    const last = this.#last
    const changes = this.#changes
    if (last?.revision === revision && changes === undefined) return last
    this.#last = last?.next(revision, changes && this.#toDelta(changes)) ?? this.#compile(revision)
    this.#changes = undefined
    return this.#last
  }

  /** The snapshot that would result from committing `draft`. */
  preview(draft: Draft, revision: number): Snapshot {
    const compiler = new PolicyCompiler(draft)
    compiler.#last = this.snapshot(revision).fork()
    compiler.#inactive = new Set(this.#inactive)
    for (const { kind, id, after } of draft.changes) {
      compiler.recordChange(kind, id, this.#records.get(kind, id), after?.record)
    }
    return compiler.snapshot(revision)
  }

  #compile(revision: number): Snapshot {
    this.#inactive = new Set()
    // Stored records never change, so a large policy need not be copied.
    return new Snapshot(
      { revision },
      compilePolicy(policyOf(this.#records, revision, this.#isActive)),
    )
  }

  #toDelta(changes: Changes): PolicyDelta {
    const records = this.#records
    const { bindings, toggled, groups, roles, guardrails } = changes
    if (toggled.size > 0) this.#addDependents(changes)
    const added = [...bindings.keys()].flatMap((id) => records.get('binding', id) ?? [])
    return {
      removed: [...bindings.values()].filter((binding) => binding !== undefined),
      added: added.filter(({ principal }) => this.#isActive(principal)),
      groups: [...groups].map((id) => {
        const { members = [], deleted = true } = records.get('group', id) ?? {}
        return { id, members: deleted ? [] : members.filter(this.#isActive) }
      }),
      roles: new Map(
        [...roles]
          .filter((id) => !isBuiltIn(id))
          .map((id) => {
            const role = records.get('role', id)
            return [id, role && toRole(role)]
          }),
      ),
      guardrails: guardrails ? records.all('guardrail') : undefined,
    }
  }

  /** Adds unchanged bindings and groups that refer to a toggled principal or role. */
  #addDependents({ bindings, groups, toggled }: Changes): void {
    for (const binding of this.#records.all('binding')) {
      const { id, role, principal } = binding
      const isAffected = toggled.has(principal.id) || toggled.has(role)
      if (isAffected && !bindings.has(id)) bindings.set(id, binding)
    }
    for (const { id, members } of this.#records.all('group')) {
      if (members.some((member) => toggled.has(member.id))) groups.add(id)
    }
  }

  readonly #isActive = (principal: PrincipalRef): boolean => {
    const active = isActive(this.#records, principal)
    if (!active) this.#inactive.add(`${principal.kind}/${principal.id}`)
    return active
  }

  #isReferenced(kind: PrincipalKind | 'role', id: string): boolean {
    const last = this.#last as Snapshot
    if (kind === 'role') return last.hasRole(id) || last.dangling.length > 0
    return this.#inactive.has(`${kind}/${id}`) || last.principals.find({ kind, id }) !== undefined
  }
}

const isEnabled = (record: AnyRecord): boolean =>
  record !== undefined &&
  !('disabled' in record && record.disabled) &&
  !('deleted' in record && record.deleted)

export interface PolicyEntry<T> {
  readonly record: T
  /** The revision of its last modification. */
  readonly revision: number
}

type Tables = { readonly [K in RecordKind]: OrderedMap<PolicyEntry<RecordTypes[K]>> }

export class PolicyStore implements RecordSource {
  readonly usage = new OrgUsage()
  readonly #tables = Object.fromEntries(
    RECORD_KINDS.map((kind) => [kind, new OrderedMap()]),
  ) as unknown as Tables
  #revision = 0
  readonly #compiler = new PolicyCompiler(this)
  readonly #references = new References()
  #tenancy: Tenancy | undefined
  /** Caches `all`, which every operation of a change may call. */
  readonly #lists = new Map<RecordKind, readonly unknown[]>()

  get revision(): number {
    return this.#revision
  }

  entry<K extends RecordKind>(kind: K, id: string): PolicyEntry<RecordTypes[K]> | undefined {
    return this.#table(kind).get(id) as PolicyEntry<RecordTypes[K]> | undefined
  }

  get<K extends RecordKind>(kind: K, id: string): RecordTypes[K] | undefined {
    return this.entry(kind, id)?.record
  }

  put({ of: kind, record }: PolicyRecord, revision: number): void {
    this.#beforeChange(kind, record.id, record, revision)
    this.#table(kind).set(record.id, { record, revision })
  }

  remove(kind: RecordKind, id: string, revision: number): void {
    this.#beforeChange(kind, id, undefined, revision)
    this.#table(kind).delete(id)
  }

  /** Visits records in ID order, starting at `from`, until `visit` returns false. */
  walk<K extends RecordKind>(
    kind: K,
    from: string,
    visit: (entry: PolicyEntry<RecordTypes[K]>) => boolean,
  ): void {
    this.#table(kind).walk(from, undefined, (_, entry) =>
      visit(entry as PolicyEntry<RecordTypes[K]>),
    )
  }

  all<K extends RecordKind>(kind: K): readonly RecordTypes[K][] {
    const cached = this.#lists.get(kind)
    if (cached !== undefined) return cached as readonly RecordTypes[K][]
    const records: RecordTypes[K][] = []
    this.#lists.set(kind, records)
    this.walk(kind, '', ({ record }) => {
      records.push(record)
      return true
    })
    return records
  }

  referrers(kind: ReferrerKind, referent: Referent): readonly string[] {
    return this.#references.idsOf(kind, referent)
  }

  get tenancy(): Tenancy {
    this.#tenancy ??= new Tenancy(this.all('project'))
    return this.#tenancy
  }

  get snapshot(): Snapshot {
    return this.#compiler.snapshot(this.#revision)
  }

  /** The snapshot that would result from committing `draft`. */
  preview(draft: Draft): Snapshot {
    return this.#compiler.preview(draft, this.#revision)
  }

  #table(kind: RecordKind): OrderedMap<PolicyEntry<unknown>> {
    return this.#tables[kind] as OrderedMap<PolicyEntry<unknown>>
  }

  /** Advances the revision without changing a record. */
  advanceTo(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Must be called before the record is replaced. */
  #beforeChange<K extends RecordKind>(
    kind: K,
    id: string,
    record: RecordTypes[K] | undefined,
    revision: number,
  ): void {
    const before = this.get(kind, id)
    this.#compiler.recordChange(kind, id, before, record)
    this.#references.update(kind, id, before, record)
    this.usage.update(id, before, record)
    this.#lists.delete(kind)
    if (kind === 'project') this.#tenancy = undefined
    this.advanceTo(revision)
  }
}
