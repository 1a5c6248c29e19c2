/** A naive model of etcd's users and roles: a set of facts, and access decided key by key. */

import type { AuthChange } from '../../../src/core/chainfire/auth/changes.ts'
import type { AuthState, KeyRange } from '../../../src/core/chainfire/auth/state.ts'

/**
 * Sorted facts, whose words are separated by spaces: `mode MODE EPOCH`, `user NAME SALT`, `role NAME`,
 * `holds USER ROLE` and `permits ROLE KEY END TYPE`.
 */
export type Facts = readonly string[]

export function factsOf({ mode, epoch, users, roles }: AuthState): Facts {
  return [
    `mode ${mode} ${epoch}`,
    ...users.flatMap(({ name, password, roles: held }) => [
      `user ${name} ${password?.salt}`,
      ...held.map((role) => `holds ${name} ${role}`),
    ]),
    ...roles.flatMap(({ name, permissions }) => [
      `role ${name}`,
      ...permissions.map(({ key, rangeEnd, type }) => `permits ${name} ${key} ${rangeEnd} ${type}`),
    ]),
  ].sort()
}

/** The words of a pattern match the first words of a fact, and `*` matches any word. */
function matches(fact: string, pattern: string): boolean {
  const words = fact.split(' ')
  return pattern.split(' ').every((word, i) => word === '*' || word === words[i])
}

const select = (facts: Facts, pattern: string): string[][] =>
  facts.filter((fact) => matches(fact, pattern)).map((fact) => fact.split(' '))

const has = (facts: Facts, pattern: string): boolean => select(facts, pattern).length > 0

const edit = (facts: Facts, removed: readonly string[], ...added: string[]): Facts =>
  [...facts.filter((fact) => !removed.some((pattern) => matches(fact, pattern))), ...added].sort()

const epochOf = (facts: Facts): number => Number(select(facts, 'mode')[0]?.[2])

export const isEnabled = (facts: Facts): boolean => has(facts, 'mode enabled')

const withMode = (facts: Facts, mode: string, epoch = epochOf(facts)): Facts =>
  edit(facts, ['mode'], `mode ${mode} ${epoch}`)

function enable(facts: Facts): Facts | string {
  if (isEnabled(facts)) return facts
  if (!has(facts, 'user root')) return 'root user does not exist'
  if (!has(facts, 'holds root root')) return 'root user does not have root role'
  return withMode(facts, 'enabled', epochOf(facts) + 1)
}

/** Returns the next facts, or etcd's error. */
export function apply(facts: Facts, change: AuthChange): Facts | string {
  if ('user' in change) return applyToUser(facts, change)
  if (!('role' in change))
    return change.op === 'enable' ? enable(facts) : withMode(facts, 'disabled')
  const { role } = change
  const exists = has(facts, `role ${role}`)
  if (change.op === 'add-role')
    return exists ? 'role name already exists' : edit(facts, [], `role ${role}`)
  if (change.op === 'delete-role' && role === 'root' && isEnabled(facts))
    return 'invalid auth management'
  if (!exists) return 'role name not found'
  if (change.op === 'delete-role')
    return edit(facts, [`role ${role}`, `permits ${role}`, `holds * ${role}`])
  const { key, rangeEnd } = 'range' in change ? change.range : change.permission
  const permits = `permits ${role} ${key} ${rangeEnd}`
  if ('permission' in change) return edit(facts, [permits], `${permits} ${change.permission.type}`)
  return has(facts, permits) ? edit(facts, [permits]) : 'permission is not granted to the role'
}

function applyToUser(facts: Facts, change: Extract<AuthChange, { user: string }>): Facts | string {
  const user = `user ${change.user}`
  const isAdd = change.op === 'add-user'
  if (has(facts, user) === isAdd) return isAdd ? 'user name already exists' : 'user name not found'
  if ('password' in change) return edit(facts, [user], `${user} ${change.password?.salt}`)
  const holds = `holds ${change.user} ${'role' in change ? change.role : '*'}`
  if (change.op === 'grant-role') {
    const isKnown = change.role === 'root' || has(facts, `role ${change.role}`)
    return isKnown ? edit(facts, [holds], holds) : 'role name not found'
  }
  if (isEnabled(facts) && matches('holds root root', holds)) return 'invalid auth management'
  if (change.op === 'delete-user') return edit(facts, [user, holds])
  return has(facts, holds) ? edit(facts, [holds]) : 'role is not granted to the user'
}

/** What a token was issued for. */
export interface Login {
  readonly user: string
  readonly salt: string
  readonly epoch: number
}

export type Request =
  | ({ readonly access: 'read' | 'write' } & KeyRange)
  | { readonly access: 'root' }

/** The bounds of all ranges. */
export const KEYS = ['a', 'b', 'c', 'd']
/** One key from each interval that the bounds form. */
const SAMPLES = KEYS.flatMap((key) => [key, `${key}-`])

function contains(key: string, end: string, sample: string): boolean {
  return end === '' ? sample === key : sample >= key && (end === '\0' || sample < end)
}

/** Returns `allowed`, or etcd's error. */
export function decide(facts: Facts, login: Login | undefined, request: Request): string {
  if (!isEnabled(facts)) return 'allowed'
  if (login === undefined) return 'user name is empty'
  if (login.epoch !== epochOf(facts) || !has(facts, `user ${login.user} ${login.salt}`))
    return 'invalid auth token'
  if (has(facts, `holds ${login.user} root`)) return 'allowed'
  if (request.access === 'root') return 'permission denied'
  const permissions = select(facts, `holds ${login.user}`)
    .flatMap(([, , role]) => select(facts, `permits ${role}`))
    .filter(([, , , , type]) => type?.includes(request.access))
  const isCovered = SAMPLES.filter((key) => contains(request.key, request.rangeEnd, key)).every(
    (sample) => permissions.some(([, , key = '', end = '']) => contains(key, end, sample)),
  )
  return isCovered ? 'allowed' : 'permission denied'
}
