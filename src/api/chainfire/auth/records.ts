/** The two rows of etcd's Auth service in the system group. Every change writes both. */

import type { Bytes } from '../../../base/bytes.ts'
import { recordCodec } from '../../../base/record-codec.ts'
import { count, struct } from '../../../base/schema.ts'
import {
  type AuthState,
  authState,
  INITIAL_STATE,
  mode,
} from '../../../core/chainfire/auth/state.ts'

export const STATE_KEY = 'etcd-auth/state'
/** Small, so that a thread can check cheaply whether its copy of the state is current. */
export const MODE_KEY = 'etcd-auth/mode'

const modeRecord = recordCodec(struct({ mode, epoch: count }))
const stateRecord = recordCodec(authState)

export const rowsOf = (state: AuthState) => [
  { key: STATE_KEY, value: stateRecord.encode(state) },
  { key: MODE_KEY, value: modeRecord.encode({ mode: state.mode, epoch: state.epoch }) },
]

/** The value is undefined until the first change. */
export const decodeState = (value: Bytes | undefined): AuthState =>
  value === undefined ? INITIAL_STATE : stateRecord.decode(value)

export const decodeMode = (value: Bytes | undefined): Pick<AuthState, 'mode' | 'epoch'> =>
  value === undefined ? INITIAL_STATE : modeRecord.decode(value)
