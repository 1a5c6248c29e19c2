/** Access tokens of ours: EdDSA, the claims of RFC 9068. */

import type { AccessClaims } from '../../../../core/iam/token/claims.ts'
import { type KeyLookup, type Read, readJwt, type SigningKey, signJwt } from './jwt.ts'

const TYPE = 'at+jwt'
export const ALGORITHM = 'EdDSA'
const CLAIMS = ['iss', 'sub', 'aud', 'exp', 'iat', 'jti', 'client_id']

export const signAccess = (claims: AccessClaims, signer: SigningKey): Promise<string> =>
  signJwt(claims, TYPE, signer)

export interface AccessExpected {
  readonly issuer: string
  /** Undefined: whoever it is for. */
  readonly audience: string | undefined
  readonly nowMs: number
  readonly allowExpired?: boolean
}

export function readAccess(
  token: string,
  keyOf: KeyLookup,
  expected: AccessExpected,
): Promise<Read<AccessClaims>> {
  // Whoever can sign these is believed: the claims are as they were written.
  return readJwt(token, keyOf, { ...expected, type: TYPE, claims: CLAIMS }) as Promise<
    Read<AccessClaims>
  >
}
