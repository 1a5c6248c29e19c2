/** An external OpenID Connect issuer. The workload signs its ID tokens, and the nodes fetch its documents. */

import { keyBytes } from '../../../src/base/bytes.ts'
import { createSigner, sha256 } from '../../../src/base/crypto.ts'
import type { Issuer } from '../../../src/client/iam/tokens.ts'

const URL = 'https://login.example.com'
const SIGNER = createSigner(sha256(keyBytes('key of the issuer')))

export const ISSUER: Issuer = {
  id: 'corp',
  issuer: URL,
  audience: 'plasma',
  subjectClaim: '',
  required: [{ claim: 'groups', values: ['staff'] }],
  origins: [],
}

const base64 = (data: string | Uint8Array): string => Buffer.from(data).toString('base64url')

/** Returns the document that the issuer serves at a URL. */
export const issuerDocument = (url: string): object =>
  url === `${URL}/keys`
    ? { keys: [{ kty: 'OKP', crv: 'Ed25519', kid: 'first', x: base64(SIGNER.publicKey) }] }
    : { issuer: URL, jwks_uri: `${URL}/keys` }

/** Returns an ID token that is valid unless `overrides` replaces some of its claims. */
export function idToken(subject: string, nowMs: number, overrides: object = {}): string {
  const iat = Math.floor(nowMs / 1000)
  const claims = {
    iss: URL,
    aud: ISSUER.audience,
    sub: subject,
    iat,
    exp: iat + 600,
    groups: ['staff'],
  }
  const signed = [
    { alg: 'EdDSA', kid: 'first' },
    { ...claims, ...overrides },
  ]
    .map((part) => base64(JSON.stringify(part)))
    .join('.')
  return `${signed}.${base64(SIGNER.sign(keyBytes(signed)))}`
}
