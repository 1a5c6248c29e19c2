/** Makes access tokens: what others have decided, signed. */

import type { RandomBytes } from '../../../base/ports/random.ts'
import { bad, good, type Outcome } from '../../../core/iam/outcome.ts'
import { ACCESS_SECONDS, type Actor, subjectOf } from '../../../core/iam/token/claims.ts'
import { cutsOf } from '../../../core/iam/token/revocation.ts'
import type { PrincipalRef } from '../../../core/iam/types.ts'
import { signAccess } from '../formats/tokens/access-token.ts'
import type { Keyring } from './keyring.ts'
import type { TokenParts } from './parts.ts'

export interface Wanted {
  readonly principal: PrincipalRef
  /** Who gets it. */
  readonly client: string
  /** Undefined: nothing but the principal's own rights bounds it. */
  readonly scope?: string | undefined
  /** The cluster itself without. */
  readonly audience?: string | undefined
  readonly session?: string | undefined
  /** The revoke-all that the session was created after. This node may not have heard of it yet. */
  readonly cut?: number | undefined
  readonly actor?: Actor | undefined
  /** Seconds since 1970; it never lasts longer than usual. */
  readonly notAfter?: number | undefined
  /** When streams opened with it end, in milliseconds since 1970, or infinity. Default: when the token expires. */
  readonly streamEndMs?: number | undefined
}

export interface Issued {
  readonly principal: PrincipalRef
  readonly token: string
  readonly id: string
  readonly seconds: number
  readonly scope: string | undefined
}

export const newId = (draw: RandomBytes): string => Buffer.from(draw(16)).toString('hex')

type Parts = Pick<TokenParts, 'book' | 'clock' | 'draw' | 'issuer' | 'policy'>

export class Mint {
  readonly #parts: Parts
  readonly #keyring: Keyring

  constructor(parts: Parts, keyring: Keyring) {
    this.#parts = parts
    this.#keyring = keyring
  }

  /** The date by which tokens are made, if this node may: it must know who is who, and what was taken back. */
  now(): Outcome<number> {
    const { clock, policy } = this.#parts
    if (!policy.isKnown) return UNKNOWN
    return good(clock.wallMs())
  }

  async issue(wanted: Wanted): Promise<Outcome<Issued>> {
    const { principal, client, scope, session, actor, notAfter = Infinity, streamEndMs } = wanted
    const { book, draw, issuer, policy } = this.#parts
    const now = this.now()
    if (!now.ok) return now
    if (!policy.isActive(principal)) return GONE
    const [known = 0, ...ofActors] = cutsOf(book, subjectOf(principal), actor)
    const cuts = [Math.max(known, wanted.cut ?? 0), ...ofActors]
    const signer = await this.#keyring.signer(now.value)
    if (!signer.ok) return signer
    const iat = Math.floor(now.value / 1000)
    const exp = Math.min(iat + ACCESS_SECONDS, notAfter)
    const id = newId(draw)
    const claims = {
      iss: issuer,
      sub: subjectOf(principal),
      aud: wanted.audience ?? issuer,
      exp,
      iat,
      jti: id,
      client_id: client,
      ...(session !== undefined && { sid: session }),
      ...(streamEndMs !== undefined && {
        stream_exp: Number.isFinite(streamEndMs) ? Math.floor(streamEndMs / 1000) : 0,
      }),
      ...(scope !== undefined && { scope }),
      ...(actor !== undefined && { act: actor }),
      ...(cuts.some((cut) => cut > 0) && { cuts }),
    }
    const token = await signAccess(claims, signer.value)
    return good({ principal, token, id, seconds: exp - iat, scope })
  }
}

export const UNKNOWN = bad(
  'unavailable',
  'this node has not heard of the policy for too long: ask another one',
)
const GONE = bad('denied', 'there is no such principal any more, or it is disabled')
