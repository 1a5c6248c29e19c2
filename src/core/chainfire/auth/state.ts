/** The users and roles of etcd's Auth service, and their limits. */

import type { Bytes, KeyText } from '../../../base/bytes.ts'

/** The name of the administrator, and of the role that allows everything. */
export const ROOT = 'root'

export const MAX_USERS = 2000
export const MAX_ROLES = 2000
export const MAX_ROLES_PER_USER = 128
/** In UTF-16 code units. */
export const MAX_NAME_LENGTH = 256
export const MAX_PERMISSION_KEY_BYTES = 4096
/** The limit of `sizeOf`. Every change rewrites the state, and every thread keeps a copy. */
export const MAX_STATE_BYTES = 512 * 1024

export interface PasswordHash {
  /** Random, so it also identifies one setting of a password. */
  readonly salt: Bytes
  readonly hash: Bytes
}

export interface User {
  readonly name: string
  /** Undefined if the user cannot log in with a password. */
  readonly password: PasswordHash | undefined
  /** The user was added without a password, and setting one has no effect. */
  readonly noPassword: boolean
  /** Sorted. */
  readonly roles: readonly string[]
}

export interface KeyRange {
  readonly key: KeyText
  /** Empty for a single key. A zero byte means all keys from `key` on. */
  readonly rangeEnd: KeyText
}

export interface Permission extends KeyRange {
  readonly type: 'read' | 'write' | 'readwrite'
}

export interface Role {
  readonly name: string
  /** Sorted by key. */
  readonly permissions: readonly Permission[]
}

/** `enabling` allows everything, like `disabled`. See docs/internals/chainfire.md#etcds-users. */
export type AuthMode = 'disabled' | 'enabling' | 'enabled'

export interface AuthState {
  readonly mode: AuthMode
  /** Counts the attempts to enable authentication. A token is valid in one epoch. */
  readonly epoch: number
  /** etcd's `authRevision`. */
  readonly revision: number
  /** Sorted by name, like `roles`. */
  readonly users: readonly User[]
  readonly roles: readonly Role[]
}

export const INITIAL_STATE: AuthState = {
  mode: 'disabled',
  epoch: 0,
  revision: 1,
  users: [],
  roles: [],
}

const USER_BYTES = 64
const ITEM_BYTES = 8

/** The length of all names and keys, plus a fixed size for each item. */
export function sizeOf({ users, roles }: AuthState): number {
  let bytes = 0
  for (const user of users) {
    bytes += USER_BYTES + user.name.length
    for (const role of user.roles) bytes += ITEM_BYTES + role.length
  }
  for (const { name, permissions } of roles) {
    bytes += ITEM_BYTES + name.length
    for (const { key, rangeEnd } of permissions) bytes += ITEM_BYTES + key.length + rangeEnd.length
  }
  return bytes
}
