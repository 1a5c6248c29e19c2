/** Assembles etcd's authentication for one thread. */

import type { X509Certificate } from 'node:crypto'
import type { Clock, Meter, RandomBytes } from '../../base/ports.ts'
import type { Peer } from '../../rpc/transport.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import type { Gate } from '../access/gate.ts'
import { AuthCache } from '../chainfire/auth/cache.ts'
import type { PasswordHasher } from '../chainfire/auth/hasher.ts'
import { Passwords } from '../chainfire/auth/passwords.ts'
import type { AuthServiceDeps } from '../chainfire/auth/service.ts'
import { AuthStore } from '../chainfire/auth/store.ts'
import { AuthTokens } from '../chainfire/auth/tokens.ts'
import type { RecordStoreOptions } from '../iam/state/record-store.ts'
import { EtcdAuthGate } from './etcd-auth-gate.ts'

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

export interface EtcdAuth extends AuthServiceDeps {
  readonly gate: EtcdAuthGate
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
