/**
 * The records of a policy as they are kept: those that decide, and those that say what there is. An id begins with
 * where its record lives: `ada` is the system's, `acme/ci` org acme's, `acme/shop/deployer` project shop's.
 */

import type { Binding, Group, Guardrail, Imposed, Permission, Policy, Scope } from '../types.ts'

export interface OrgRecord {
  readonly id: string
  readonly title: string
}

export interface ProjectRecord {
  /** `acme/shop`. */
  readonly id: string
  readonly title: string
  /** Patterns of what the cluster keeps for it. */
  readonly resources: readonly string[]
}

/** Deleted ones stay, so that nobody else gets their id and with it what was bound to them. */
export interface AccountRecord extends Imposed {
  readonly id: string
  readonly title: string
  readonly disabled: boolean
  readonly deleted: boolean
}

export interface GroupRecord extends Group {
  readonly title: string
  readonly deleted: boolean
}

export interface RoleRecord {
  readonly id: string
  readonly title: string
  readonly permissions: readonly Permission[]
}

export interface RecordTypes {
  readonly org: OrgRecord
  readonly project: ProjectRecord
  readonly user: AccountRecord
  readonly 'service-account': AccountRecord
  readonly group: GroupRecord
  readonly role: RoleRecord
  readonly binding: Binding
  readonly guardrail: Guardrail
}

export type RecordKind = keyof RecordTypes

export type PolicyRecord = {
  [K in RecordKind]: { readonly of: K; readonly record: RecordTypes[K] }
}[RecordKind]

export const RECORD_KINDS: readonly RecordKind[] = [
  'org',
  'project',
  'user',
  'service-account',
  'group',
  'role',
  'binding',
  'guardrail',
]

export const isRecordKind = (text: string): text is RecordKind =>
  (RECORD_KINDS as readonly string[]).includes(text)

/** Where a record of this id lives. */
export function homeOf(id: string): Scope {
  const [first = '', second = '', ...more] = id.split('/')
  if (second === '') return {}
  return more.length === 0 ? { org: first } : { org: first, project: second }
}

/** The id that every record of a place begins with: empty, `acme/`, `acme/shop/`. */
export const prefixOf = ({ org, project }: Scope): string =>
  `${org === undefined ? '' : `${org}/`}${project === undefined ? '' : `${project}/`}`

/** What a policy decides by, as it is kept: bindings after all that they name. */
export const recordsOf = ({
  roles,
  groups,
  bindings,
  guardrails,
}: Omit<Policy, 'revision'>): PolicyRecord[] => [
  ...roles.map(
    ({ name: id, permissions }): PolicyRecord => ({
      of: 'role',
      record: { id, title: '', permissions },
    }),
  ),
  ...groups.map(
    (group): PolicyRecord => ({ of: 'group', record: { ...group, title: '', deleted: false } }),
  ),
  ...bindings.map((record): PolicyRecord => ({ of: 'binding', record })),
  ...guardrails.map((record): PolicyRecord => ({ of: 'guardrail', record })),
]
