/** The signature keys in an external issuer's JWK Set (RFC 7517). Symmetric, encryption and unknown keys are skipped. */

import { createPublicKey, type JsonWebKey, type KeyObject, X509Certificate } from 'node:crypto'
import type { VerifyingKey } from './jwt.ts'

export interface IssuerKey extends VerifyingKey {
  /** Any string. It is optional, and need not be unique. */
  readonly kid: string | undefined
}

export type KeySet = readonly IssuerKey[]

/** Bounds the work of importing a set. Skipped entries do not count. */
const KEYS_MAX = 256

/** By key type or curve. */
const ALGORITHMS: Readonly<Record<string, readonly string[]>> = {
  rsa: ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  prime256v1: ['ES256'],
  secp384r1: ['ES384'],
  secp521r1: ['ES512'],
  ed25519: ['EdDSA', 'Ed25519'],
}

export function keySetIn(page: unknown): KeySet {
  const { keys } = (page ?? {}) as { readonly keys?: unknown }
  const found: IssuerKey[] = []
  for (const jwk of Array.isArray(keys) ? keys : []) {
    const key = keyIn(jwk ?? {})
    if (key !== undefined && found.push(key) === KEYS_MAX) break
  }
  return found
}

function keyIn(jwk: JsonWebKey): IssuerKey | undefined {
  const { kid, alg, use, key_ops: operations } = jwk
  if (use && use !== 'sig') return undefined
  if (Array.isArray(operations) && operations.length > 0 && !operations.includes('verify'))
    return undefined
  const key = imported(jwk)
  if (key === undefined) return undefined
  const usable =
    ALGORITHMS[key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? ''] ?? []
  const algorithms = alg ? usable.filter((each) => each === alg) : usable
  if (algorithms.length === 0) return undefined
  return { kid: typeof kid === 'string' && kid !== '' ? kid : undefined, key, algorithms }
}

/** Some issuers publish only a certificate. It is a container here: the key is trusted because the issuer serves it. */
function imported(jwk: JsonWebKey): KeyObject | undefined {
  try {
    return !jwk.n && !jwk.x && Array.isArray(jwk.x5c)
      ? new X509Certificate(Buffer.from(jwk.x5c[0], 'base64')).publicKey
      : createPublicKey({ key: jwk, format: 'jwk' })
  } catch {
    return undefined
  }
}
