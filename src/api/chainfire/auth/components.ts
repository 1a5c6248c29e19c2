/** Assembles etcd's authentication for one thread. */

import type { X509Certificate } from 'node:crypto'
import type { Clock, Meter, RandomBytes } from '../../../base/ports.ts'
import type { Peer } from '../../../rpc/transport.ts'
import type { ExternalCaller } from '../../../runtime/index.ts'
import { EtcdAuthGate } from '../../gate/etcd-auth-gate.ts'
import type { Gate } from '../../gate/gate.ts'
import type { RecordStoreOptions } from '../../iam/state/record-store.ts'
import { AuthCache } from './cache.ts'
import type { PasswordHasher } from './hasher.ts'
import { Passwords } from './passwords.ts'
import { AuthStore } from './store.ts'
import { AuthTokens } from './tokens.ts'

export interface EtcdAuthOptions extends RecordStoreOptions {
  /** The cluster secrets, current one first. */
  readonly secrets: readonly string[]
  readonly hasher: Pick<PasswordHasher, 'hash'>
  /** Its checks apply first, and also while authentication is disabled. */
  readonly baseGate: Gate
  /** Whether the common name of a verified client certificate may name a user. */
  readonly namesUser: (certificate: X509Certificate) => boolean
  /** Whether a caller may be on another machine. */
  readonly isRemote: (peer: Peer) => boolean
  readonly clock: Clock
  readonly randomBytes: RandomBytes
  readonly meter: Meter
}

export interface EtcdAuth {
  readonly store: AuthStore
  readonly cache: AuthCache
  readonly tokens: AuthTokens
  readonly passwords: Passwords
  readonly gate: EtcdAuthGate
  readonly meter: Meter
}

export function createEtcdAuth(external: ExternalCaller, options: EtcdAuthOptions): EtcdAuth {
  const { clock, randomBytes, meter } = options
  const cache = new AuthCache(external, options)
  const tokens = new AuthTokens(options.secrets, clock, () => options.roster()?.clusterId ?? '')
  return {
    store: new AuthStore(external, options),
    cache,
    tokens,
    passwords: new Passwords(options.hasher, clock, randomBytes),
    gate: new EtcdAuthGate({ ...options, cache, tokens }),
    meter,
  }
}
