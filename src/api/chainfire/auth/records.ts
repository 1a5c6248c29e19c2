/** The two rows of etcd's Auth service in the system group. Every change writes both. */

import type { Bytes } from '../../../base/bytes.ts'
import { recordCodec } from '../../../base/record-codec.ts'
import { bool, bytes, count, list, oneOf, optional, struct, text } from '../../../base/schema.ts'
import {
  type AuthMode,
  type AuthState,
  INITIAL_STATE,
  MAX_NAME_LENGTH,
  MAX_PERMISSION_KEY_BYTES,
  MAX_ROLES,
  MAX_ROLES_PER_USER,
  MAX_STATE_BYTES,
  MAX_USERS,
} from '../../../core/chainfire/auth/state.ts'

export const STATE_KEY = 'etcd-auth/state'
/** Small, so that a thread can check cheaply whether its copy of the state is current. */
export const MODE_KEY = 'etcd-auth/mode'

const mode = oneOf('disabled', 'enabling', 'enabled')
const name = text(MAX_NAME_LENGTH)
const key = text(MAX_PERMISSION_KEY_BYTES)
const password = optional(struct({ salt: bytes(64), hash: bytes(64) }))
const user = struct({ name, password, noPassword: bool, roles: list(name, MAX_ROLES_PER_USER) })
const permission = struct({ type: oneOf('read', 'write', 'readwrite'), key, rangeEnd: key })
const role = struct({ name, permissions: list(permission, MAX_STATE_BYTES) })

const modeRecord = recordCodec(struct({ mode }))
const stateRecord = recordCodec<AuthState>(
  struct({
    mode,
    epoch: count,
    revision: count,
    users: list(user, MAX_USERS),
    roles: list(role, MAX_ROLES),
  }),
)

export const rowsOf = (state: AuthState) => [
  { key: STATE_KEY, value: stateRecord.encode(state) },
  { key: MODE_KEY, value: modeRecord.encode({ mode: state.mode }) },
]

/** The value is undefined until the first change. */
export const decodeState = (value: Bytes | undefined): AuthState =>
  value === undefined ? INITIAL_STATE : stateRecord.decode(value)

export const decodeMode = (value: Bytes | undefined): AuthMode =>
  value === undefined ? INITIAL_STATE.mode : modeRecord.decode(value).mode
