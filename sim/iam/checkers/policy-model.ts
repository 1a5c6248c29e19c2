/** A model of authorization as docs/reference/iam.md defines it. It scans all records for every answer. */

import type { PolicyRecord, RecordKind, RecordTypes } from '../../../src/core/iam/policy/records.ts'
import type {
  AuthorizationRequest,
  Binding,
  DecisionReason,
  Guardrail,
  Permission,
  PrincipalRef,
  ResourceRef,
  Scope,
} from '../../../src/core/iam/types.ts'
import type { Timeline } from '../../engine/checkers/timeline.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { decodePolicyRecord } from '../../engine/world/decoders.ts'
import { truthOf } from './conditions.ts'

/** The actions of the built-in roles that the workloads use, on all resources. */
export const BUILT_IN: Readonly<Record<string, readonly string[]>> = {
  SystemAdmin: ['*', 'iam:role:bind', 'iam:role:escalate'],
  SecurityAdmin: ['iam:*', 'audit:*', 'iam:role:bind'],
  OrgAdmin: ['*'],
  OrgAuditor: ['iam:*:get', 'iam:*:list', 'iam:decision:ask'],
}

export type StoredRecord = PolicyRecord & { readonly revision: number }

export const nameOf = ({ kind, id }: PrincipalRef): string => `${kind}/${id}`

/** 0 is the system, 1 an org and 2 a project. */
export const levelOf = ({ org, project }: Scope): number => (project ? 2 : org ? 1 : 0)

export const ownerOf = ({ imposedBy, scope }: Binding | Guardrail): number =>
  imposedBy === undefined ? levelOf(scope) : { system: 0, org: 1 }[imposedBy]

export const isLive = ({ expiresAt = Number.POSITIVE_INFINITY }: Binding, nowMs: number): boolean =>
  nowMs < expiresAt

export function isInScope(
  resource: ResourceRef,
  { org, project, resource: attached }: Scope,
): boolean {
  if (attached === undefined)
    return (
      (org ?? resource.org) === resource.org && (project ?? resource.project) === resource.project
    )
  const isSame =
    attached.kind === resource.kind && attached.id === resource.id && resource.end === undefined
  return isSame && org === resource.org && project === resource.project
}

export const matchesAction = (pattern: string, action: string): boolean =>
  action.split(':').every((part, i) => [undefined, '*', part].includes(pattern.split(':')[i]))

export const matchesPath = (pattern: string, path: string): boolean =>
  pattern.endsWith('*') ? path.startsWith(pattern.slice(0, -1)) : path === pattern

/** For a range: whether the pattern matches both its first ID and the highest ID before its end. */
function matchesResource(pattern: string, { kind, id, end }: ResourceRef): boolean {
  if (end === undefined) return matchesPath(pattern, `${kind}/${id}`)
  const last = `${end.slice(0, -1)}${end && String.fromCharCode(end.charCodeAt(end.length - 1) - 1)}\xff`
  return (
    pattern.endsWith('*') && [id, last].every((each) => matchesPath(pattern, `${kind}/${each}`))
  )
}

/** `ifUnknown` is the result for a condition that is unknown. */
export const permits = (
  permissions: readonly Permission[],
  request: AuthorizationRequest,
  ifUnknown: boolean,
): boolean =>
  permissions.some(
    ({ actions, resources, condition }) =>
      actions.some((pattern) => matchesAction(pattern, request.action)) &&
      resources.some((pattern) => matchesResource(pattern, request.resource)) &&
      (truthOf(condition, request) ?? ifUnknown),
  )

export class PolicyModel {
  /** By `<kind>/<id>`. */
  readonly records: Map<string, StoredRecord>

  constructor(records: Iterable<[string, StoredRecord]>) {
    this.records = new Map(records)
  }

  /** The policy that the system group stored at a revision. */
  static at(timeline: Timeline, revision: number): PolicyModel {
    return new PolicyModel(
      timeline.range('iam/', 'iam0', revision).flatMap(({ key, value, modRevision }) => {
        const record = decodePolicyRecord(keyText(key), value)
        return record
          ? [[keyText(key).slice('iam/'.length), { ...record, revision: modRevision }]]
          : []
      }) as [string, StoredRecord][],
    )
  }

  get<K extends RecordKind>(kind: K, id: string): RecordTypes[K] | undefined {
    return this.records.get(`${kind}/${id}`)?.record as RecordTypes[K] | undefined
  }

  all<K extends RecordKind>(kind: K): RecordTypes[K][] {
    return [...this.records.values()]
      .filter(({ of }) => of === kind)
      .map(({ record }) => record as RecordTypes[K])
  }

  get accounts(): PrincipalRef[] {
    return (['service-account', 'user'] as const).flatMap((kind) =>
      this.all(kind).map(({ id }) => ({ kind, id })),
    )
  }

  isActive({ kind, id }: PrincipalRef): boolean {
    const record = kind === 'federated' ? undefined : this.get(kind, id)
    return record !== undefined && !record.deleted && !('disabled' in record && record.disabled)
  }

  permissionsOf(role: string): readonly Permission[] {
    const actions = BUILT_IN[role]
    return actions ? [{ actions, resources: ['*'] }] : (this.get('role', role)?.permissions ?? [])
  }

  /** The names of the principal and of all groups that contain it. */
  withGroups(principal: PrincipalRef): Set<string> {
    const names = new Set([nameOf(principal)])
    // A set also visits what is added during the loop.
    for (const name of names) {
      for (const { id, members } of this.all('group')) {
        if (members.some((member) => nameOf(member) === name)) names.add(`group/${id}`)
      }
    }
    return names
  }

  /** The unexpired bindings of the principal and its groups, even if it is disabled. */
  bindingsOf(principal: PrincipalRef, nowMs: number): Binding[] {
    const names = this.withGroups(principal)
    return this.all('binding').filter(
      (each) => names.has(nameOf(each.principal)) && isLive(each, nowMs),
    )
  }

  /** Adds the project that owns all of the resource, if there is one. */
  locate(resource: ResourceRef): ResourceRef {
    const owner = this.all('project').find(({ resources }) =>
      resources.some((pattern) => matchesResource(pattern, resource)),
    )
    const [org, project] = owner?.id.split('/') ?? []
    return org && project ? { ...resource, org, project } : resource
  }

  /** The bindings with this effect that match the request. */
  matching(effect: Binding['effect'], request: AuthorizationRequest): Binding[] {
    if (!this.isActive(request.principal)) return []
    const ifUnknown = effect === 'deny'
    return this.bindingsOf(request.principal, request.context.nowMs).filter(
      (binding) =>
        binding.effect === effect &&
        isInScope(request.resource, binding.scope) &&
        permits(this.permissionsOf(binding.role), request, ifUnknown) &&
        (truthOf(binding.condition, request) ?? ifUnknown),
    )
  }

  /** The highest level, which is the lowest number, at which a binding allows the request. */
  levelFor(request: AuthorizationRequest): number {
    return Math.min(...this.matching('allow', request).map(({ scope }) => levelOf(scope)))
  }

  /** Decides a request for one resource. */
  decide(request: AuthorizationRequest): DecisionReason {
    const { action, resource, ceiling } = request
    const level = action.startsWith('iam:') ? this.levelFor(request) : Number.POSITIVE_INFINITY
    const forbids = (guardrail: Guardrail): boolean => {
      const { scope, kind, permissions } = guardrail
      const isBelow = scope.resource !== undefined || level < levelOf(scope)
      const mayEdit = level === ownerOf(guardrail) && isBelow && action.startsWith('iam:guardrail:')
      if (!isInScope(resource, scope) || level < ownerOf(guardrail) || mayEdit) return false
      return permits(permissions, request, kind === 'deny') === (kind === 'deny')
    }
    if (this.all('guardrail').some(forbids)) return 'guardrail'
    if (this.matching('deny', request).some((deny) => level >= ownerOf(deny))) return 'denied'
    if (ceiling !== undefined && !permits(ceiling, request, false)) return 'token-ceiling'
    return this.matching('allow', request).length > 0 ? 'allowed' : 'no-permission'
  }
}
