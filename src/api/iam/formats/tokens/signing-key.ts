/** Keys for JWT: those of ours, made, sealed and opened; and public ones of others, as JWK. */

import { type CryptoKey, calculateJwkThumbprint, importJWK, type JWK } from 'jose'
import type { Bytes } from '../../../../base/bytes.ts'
import type { RandomBytes } from '../../../../base/ports/random.ts'
import { createSigner } from '../../../../base/crypto.ts'
import { ALGORITHM } from './access-token.ts'
import type { SigningKey, VerifyingKey } from './jwt.ts'
import { keyFor, seal, unseal } from './root-key.ts'

/** `x` of an Ed25519 key as JWK: all there is to its public half. */
export interface KeyPair {
  readonly kid: string
  readonly publicX: string
  /** The private half, for whoever has the root key. */
  readonly sealed: Bytes
}

export async function newKeyPair(root: Bytes, draw: RandomBytes): Promise<KeyPair> {
  const { kid, x, d } = await newOwnKey(draw)
  const secret = new Uint8Array(Buffer.from(d, 'base64url'))
  return { kid, publicX: x, sealed: seal(secret, keyFor(root, 'signing keys'), kid, draw) }
}

/** Undefined: the root key is another one. */
export async function openKeyPair(pair: KeyPair, root: Bytes): Promise<SigningKey | undefined> {
  const secret = unseal(pair.sealed, keyFor(root, 'signing keys'), pair.kid)
  if (secret === undefined) return undefined
  const d = Buffer.from(secret).toString('base64url')
  return openOwnKey({ kid: pair.kid, x: pair.publicX, d })
}

/** A pair of which both halves stay with whoever made it. */
export interface OwnKey {
  readonly kid: string
  readonly x: string
  readonly d: string
}

/** The private half of Ed25519 is 32 bytes of any kind; the public one follows from them. */
export async function newOwnKey(draw: RandomBytes): Promise<OwnKey> {
  const secret = draw(32)
  const x = Buffer.from(createSigner(secret).publicKey).toString('base64url')
  return { kid: await thumbprint(x), x, d: Buffer.from(secret).toString('base64url') }
}

export async function openOwnKey({ kid, x, d }: OwnKey): Promise<SigningKey> {
  const key = await importJWK({ ...jwkOf(x), d }, ALGORITHM)
  return { kid, key: key as CryptoKey, algorithm: ALGORITHM }
}

/** By which a public key is known: it follows from the key alone. */
export const keyNameOf = (publicKey: Bytes): Promise<string> =>
  thumbprint(Buffer.from(publicKey).toString('base64url'))

export async function publicKeyOf(x: string): Promise<VerifyingKey> {
  const key = await importJWK(jwkOf(x), ALGORITHM)
  return { key: key as CryptoKey, algorithms: NAMES }
}

/** One algorithm under two names: the first by RFC 8037, the other by RFC 9864. */
const NAMES = [ALGORITHM, 'Ed25519']

/** As a key set publishes it. */
export const publishedJwk = ({ kid, publicX }: Pick<KeyPair, 'kid' | 'publicX'>): JWK => ({
  ...jwkOf(publicX),
  kid,
  use: 'sig',
  alg: ALGORITHM,
})

const jwkOf = (x: string): JWK => ({ kty: 'OKP', crv: 'Ed25519', x })
const thumbprint = (x: string): Promise<string> => calculateJwkThumbprint(jwkOf(x))
