/** Assertions: short tokens that the owner of a key pair signs, to prove who he is without sending a secret (RFC 7523). */

import { subjectOf } from '../../../core/iam/token/claims.ts'
import type { CredentialRecord } from '../../../core/iam/token/records.ts'
import { readJwt } from '../formats/tokens/jwt.ts'
import { publicKeyOf } from '../formats/tokens/signing-key.ts'
import type { TokenParts } from './parts.ts'

const CLAIMS = ['iss', 'sub', 'aud', 'exp', 'iat', 'jti']
/** Whoever finds one in a log finds it useless. */
const SECONDS_MAX = 600

type Parts = Pick<TokenParts, 'clock' | 'issuer'>

export interface Proven {
  /** Of the key pair. */
  readonly id: string
  readonly record: CredentialRecord
}

/** The key pair that signed it, and so whose it is; undefined: it proves nothing. */
export async function provenBy(
  assertion: string,
  { clock, issuer }: Parts,
  keyPair: (kid: string) => Promise<CredentialRecord | undefined>,
): Promise<Proven | undefined> {
  const nowMs = clock.wallMs()
  let signedBy: Proven | undefined
  const keyOf = async (kid: string) => {
    const record = await keyPair(kid)
    signedBy = record && { id: kid, record }
    return record && publicKeyOf(Buffer.from(record.proof).toString('base64url'))
  }
  const expected = { type: undefined, issuer: undefined, audience: issuer, claims: CLAIMS, nowMs }
  const read = await readJwt(assertion, keyOf, expected)
  if (!read.ok || signedBy === undefined) return undefined
  const { iss, sub, iat = 0, exp = 0 } = read.claims
  const owner = subjectOf(signedBy.record.principal)
  return iss === owner && sub === owner && exp - iat <= SECONDS_MAX ? signedBy : undefined
}
