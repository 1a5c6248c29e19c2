/** Assembles etcd's authentication for one thread. */

import type { X509Certificate } from 'node:crypto'
import type { Meter, RandomBytes } from '../../base/ports.ts'
import { certificatePrincipal } from '../../core/iam/token/certificate.ts'
import type { ServerClock } from '../../rpc/clock.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { ClusterDefinition } from '../../rpc/proto/etcdserverpb/cluster.ts'
import { MembershipDefinition } from '../../rpc/proto/plasma/v1/membership.ts'
import type { Peer } from '../../rpc/transport.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import type { Gate } from '../access/gate.ts'
import { AuthCache, type AuthCacheOptions } from '../chainfire/auth/cache.ts'
import type { PasswordHasher } from '../chainfire/auth/hasher.ts'
import { LastKnownUsers } from '../chainfire/auth/last-known.ts'
import { Passwords } from '../chainfire/auth/passwords.ts'
import type { AuthServiceDeps } from '../chainfire/auth/service.ts'
import { AuthStore } from '../chainfire/auth/store.ts'
import { AuthTokens } from '../chainfire/auth/tokens.ts'
import { withBackupGate } from './backup-gate.ts'
import { EtcdAuthGate } from './etcd-auth-gate.ts'

export interface EtcdAuthOptions extends AuthCacheOptions {
  /** The cluster secrets, current one first. */
  readonly secrets: readonly string[]
  readonly hasher: Pick<PasswordHasher, 'hash'>
  /** Its checks apply first, and also while authentication is disabled. */
  readonly baseGate: Gate
  /** Whether the common name of a verified client certificate may name a user. */
  readonly namesUser: (certificate: X509Certificate) => boolean
  /** Whether a caller may be on another machine. */
  readonly isRemote: (peer: Peer) => boolean
  readonly clock: ServerClock
  readonly randomBytes: RandomBytes
  readonly meter: Meter
}

export interface EtcdAuth extends AuthServiceDeps {
  readonly gate: Gate & AuthServiceDeps['gate']
}

export function createEtcdAuth(external: ExternalCaller, options: EtcdAuthOptions): EtcdAuth {
  const { clock, randomBytes, meter } = options
  const cache = new AuthCache(external, options)
  const tokens = new AuthTokens(options.secrets, clock, () => options.roster()?.clusterId ?? '')
  const lastKnown = new LastKnownUsers(external, options, cache)
  const gate = new EtcdAuthGate({ ...options, cache, tokens })
  const backups = new EtcdAuthGate({ ...options, cache: lastKnown, tokens })
  return {
    store: new AuthStore(external, options),
    cache,
    lastKnown,
    tokens,
    passwords: new Passwords(options.hasher, clock, randomBytes),
    gate: Object.assign(withBackupGate(gate, backups), {
      requireRootIn: gate.requireRootIn.bind(gate),
    }),
    meter,
  }
}

const SERVICES: ReadonlySet<string> = new Set([
  ClusterDefinition.fullName,
  MembershipDefinition.fullName,
])
const READS: ReadonlySet<string> = new Set([
  ClusterDefinition.methods.memberList.name,
  MembershipDefinition.methods.listMembers.name,
  MembershipDefinition.methods.checkRemoval.name,
])

const DENIED = new Status(
  Code.PERMISSION_DENIED,
  'membership: denied: this needs a client certificate with a SPIFFE ID, which node certificates do not have; pass --cert client.crt --key client.key from "plasma init"',
)

/**
 * The gate for `access: open` with required client certificates and a node CA. A removed node keeps its
 * certificate and the node CA's key. Neither yields a SPIFFE ID, so only a certificate with one may change
 * the membership.
 */
export const NODE_CERTIFICATE_GATE: Gate = {
  admit({ method, peer }) {
    if (!SERVICES.has(method.service) || READS.has(method.name)) return undefined
    const { certificate } = peer
    return certificate && certificatePrincipal(certificate) ? undefined : DENIED
  },
}
