/** Who asks, once it is proven, and the port behind which it is. */

import type { Permission, PrincipalRef } from '../../core/iam/types.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import type { Peer } from '../../rpc/peer.ts'
import type { Fields } from '../../rpc/transport.ts'

export interface Caller {
  readonly principal: PrincipalRef
  /** What the proof was narrowed to; undefined: nothing but the principal's own rights bounds it. The same object for
   * the same proof: it is compiled once. */
  readonly ceiling: readonly Permission[] | undefined
  /** Milliseconds since 1970 from which on the proof is none. */
  readonly expiresMs: number
  /** Of an access token: when the key or session that it was issued for expires. */
  readonly credentialExpiresMs?: number
  /** Of an access token that is not delegated: the ID of that key or session. */
  readonly credentialId?: string | undefined
  readonly method: 'token' | 'api-key' | 'certificate' | 'bootstrap'
}

/** What a call shows of itself. */
export interface Proof {
  /** Metadata, lower case: `authorization` and `token` among them. */
  readonly fields: Fields
  readonly peer: Peer
}

export interface Authenticator {
  /**
   * A status: there is no proof, or it is none. Asked about each message, so it remembers what it has verified.
   * `established` is the caller that an open stream already authenticated as; its access token may have expired since.
   */
  whoAsks(proof: Proof, established?: Caller): Caller | Status | Promise<Caller | Status>
}
