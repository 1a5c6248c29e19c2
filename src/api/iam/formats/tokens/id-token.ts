/** ID tokens of external issuers (OpenID Connect Core, 3.1.3.7). Their headers and audiences vary more than ours. */

import { decodeJwt, type JWTPayload } from 'jose'
import { headerOf, type Read, type TokenFault, verifyJwt } from './jwt.ts'
import type { KeySet } from './key-set.ts'

/** Group claims make tokens long. This still fits into the 64 KiB of an OAuth form. */
export const ID_TOKEN_MAX = 60 * 1024
/** Bounds the signature checks that one token without a key ID can cause. */
const CANDIDATES_MAX = 16
const CLAIMS = ['iss', 'aud', 'exp', 'iat', 'sub']

export interface IdTokenExpected {
  /** Must be among the token's audiences. */
  readonly audience: string
  readonly nowMs: number
}

/** The issuer that a token claims, not verified. It selects the key set. Undefined: the token is malformed. */
export function issuerIn(token: string): string | undefined {
  if (headerOf(token, ID_TOKEN_MAX) === undefined) return undefined
  try {
    const { iss } = decodeJwt(token)
    // Google documents both forms, and its discovery document has the second.
    if (iss === 'accounts.google.com') return 'https://accounts.google.com'
    return typeof iss === 'string' ? iss : undefined
  } catch {
    return undefined
  }
}

/** Verifies a token against the keys of the issuer that `issuerIn` returned. Never rejects. */
export async function readIdToken(
  token: string,
  keys: KeySet,
  expected: IdTokenExpected,
): Promise<Read<JWTPayload>> {
  const header = headerOf(token, ID_TOKEN_MAX)
  if (header === undefined) return { ok: false, fault: 'malformed' }
  const named = keys.filter(({ kid }) => !header.kid || kid === undefined || kid === header.kid)
  const candidates = named.filter(({ algorithms }) => algorithms.includes(header.alg ?? ''))
  const fault: TokenFault = named.length === 0 ? 'unknown-key' : 'forged'
  for (const key of candidates.slice(0, CANDIDATES_MAX)) {
    const read = await verifyJwt(token, key, {
      ...expected,
      type: undefined,
      issuer: undefined,
      claims: CLAIMS,
    })
    // A logout token has the same issuer, audience and subject, but proves no login.
    if (read.ok && read.claims.events !== undefined) return { ok: false, fault: 'unfit' }
    if (read.ok || read.fault !== 'forged') return read
  }
  return { ok: false, fault }
}
