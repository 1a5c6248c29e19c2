/** The users and roles of etcd's Auth service, and their limits. */

import {
  bool,
  bytes,
  count,
  type Infer,
  list,
  oneOf,
  optional,
  struct,
  text,
} from '../../../base/schema.ts'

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

const name = text(MAX_NAME_LENGTH)
const key = text(MAX_PERMISSION_KEY_BYTES)

export interface PasswordHash extends Infer<typeof password> {}
const password = struct({
  /** Random, so it also identifies one setting of a password. */
  salt: bytes(64),
  hash: bytes(64),
})

export interface User extends Infer<typeof user> {}
const user = struct({
  name,
  /** Undefined if the user cannot log in with a password. */
  password: optional(password),
  /** The user was added without a password, and setting one has no effect. */
  noPassword: bool,
  /** Sorted. */
  roles: list(name, MAX_ROLES_PER_USER),
})

export interface Permission extends Infer<typeof permission> {}
const permission = struct({
  type: oneOf('read', 'write', 'readwrite'),
  key,
  /** Empty for a single key. A zero byte means all keys from `key` on. */
  rangeEnd: key,
})

export type KeyRange = Omit<Permission, 'type'>

export interface Role extends Infer<typeof role> {}
const role = struct({
  name,
  /** Sorted by key. */
  permissions: list(permission, MAX_STATE_BYTES),
})

export const mode = oneOf('disabled', 'enabled')

export interface AuthState extends Infer<typeof authState> {}
export const authState = struct({
  mode,
  /** Counts how often authentication was enabled. A token is valid in one epoch. */
  epoch: count,
  /** etcd's `authRevision`. */
  revision: count,
  /** Sorted by name, like `roles`. */
  users: list(user, MAX_USERS),
  roles: list(role, MAX_ROLES),
})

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
