/**
 * The cluster's keys. The root key encrypts the private signing keys and authenticates refresh
 * tokens. It is stored encrypted under each cluster secret, so rotating the secret keeps tokens
 * valid.
 */

import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import { type CryptoKey, calculateJwkThumbprint, importJWK, type JWK } from 'jose'
import type { Bytes } from '../../base/bytes.ts'
import { createSigner } from '../../base/crypto.ts'
import type { RandomBytes } from '../../base/ports.ts'
import { ALGORITHM, type SigningKey, type VerifyingKey } from './jwt.ts'

const KEY_BYTES = 32
const NONCE_BYTES = 12
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'

export const newRootKey = (randomBytes: RandomBytes): Bytes => randomBytes(KEY_BYTES)

export const secretFingerprint = (secret: string): string =>
  Buffer.from(hkdf(secret, 'name', 8)).toString('hex')

export const keyOfSecret = (secret: string): Bytes => hkdf(secret, 'seal', KEY_BYTES)

/** Derives an independent key for one purpose. */
export const deriveKey = (root: Bytes, purpose: string): Bytes => hkdf(root, purpose, KEY_BYTES)

/** Encrypts with AES-GCM. `label` is authenticated, so the ciphertext cannot be used elsewhere. */
export function seal(plaintext: Bytes, key: Bytes, label: string, randomBytes: RandomBytes): Bytes {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(Buffer.from(label))
  const ciphertext = Buffer.concat([cipher.update(plaintext), cipher.final()])
  return new Uint8Array(Buffer.concat([nonce, cipher.getAuthTag(), ciphertext]))
}

/** Returns undefined if the key or label is wrong or the ciphertext was modified. */
export function unseal(sealed: Bytes, key: Bytes, label: string): Bytes | undefined {
  const nonce = sealed.subarray(0, NONCE_BYTES)
  const tag = sealed.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES)
  if (tag.length !== TAG_BYTES) return undefined
  const cipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(Buffer.from(label))
  cipher.setAuthTag(tag)
  try {
    const plaintext = cipher.update(sealed.subarray(NONCE_BYTES + TAG_BYTES))
    return new Uint8Array(Buffer.concat([plaintext, cipher.final()]))
  } catch {
    return undefined
  }
}

const hkdf = (from: string | Bytes, purpose: string, bytes: number): Bytes =>
  new Uint8Array(hkdfSync('sha256', from, 'plasma iam', purpose, bytes))

/** An Ed25519 signing key of the cluster. */
export interface KeyPair {
  readonly kid: string
  readonly publicX: string
  /** The private key, encrypted under the root key. */
  readonly sealed: Bytes
}

export async function newKeyPair(root: Bytes, randomBytes: RandomBytes): Promise<KeyPair> {
  const { kid, x, d } = await newPlainKeyPair(randomBytes)
  const secret = new Uint8Array(Buffer.from(d, 'base64url'))
  return {
    kid,
    publicX: x,
    sealed: seal(secret, deriveKey(root, 'signing keys'), kid, randomBytes),
  }
}

/** Returns undefined if the root key is wrong. */
export async function openKeyPair(pair: KeyPair, root: Bytes): Promise<SigningKey | undefined> {
  const secret = unseal(pair.sealed, deriveKey(root, 'signing keys'), pair.kid)
  if (secret === undefined) return undefined
  const d = Buffer.from(secret).toString('base64url')
  return importKeyPair({ kid: pair.kid, x: pair.publicX, d })
}

/** An unencrypted Ed25519 key pair, as JWK parameters. */
export interface PlainKeyPair {
  readonly kid: string
  readonly x: string
  readonly d: string
}

export async function newPlainKeyPair(randomBytes: RandomBytes): Promise<PlainKeyPair> {
  const secret = randomBytes(32)
  const x = Buffer.from(createSigner(secret).publicKey).toString('base64url')
  return { kid: await thumbprint(x), x, d: Buffer.from(secret).toString('base64url') }
}

export async function importKeyPair({ kid, x, d }: PlainKeyPair): Promise<SigningKey> {
  const key = await importJWK({ ...jwkOf(x), d }, ALGORITHM)
  return { kid, key: key as CryptoKey, algorithm: ALGORITHM }
}

/** The key ID of a public key: its JWK thumbprint (RFC 7638). */
export const keyIdOf = (publicKey: Bytes): Promise<string> =>
  thumbprint(Buffer.from(publicKey).toString('base64url'))

export async function publicKeyOf(x: string): Promise<VerifyingKey> {
  const key = await importJWK(jwkOf(x), ALGORITHM)
  return { key: key as CryptoKey, algorithms: ALGORITHM_NAMES }
}

/** The same algorithm, as named by RFC 8037 and RFC 9864. */
const ALGORITHM_NAMES = [ALGORITHM, 'Ed25519']

export const publishedJwk = ({ kid, publicX }: Pick<KeyPair, 'kid' | 'publicX'>): JWK => ({
  ...jwkOf(publicX),
  kid,
  use: 'sig',
  alg: ALGORITHM,
})

const jwkOf = (x: string): JWK => ({ kty: 'OKP', crv: 'Ed25519', x })
const thumbprint = (x: string): Promise<string> => calculateJwkThumbprint(jwkOf(x))

/** The prime of Ed25519's field, and the y coordinate of two of its points of order 8 (RFC 8032, section 5.1). */
const P = 2n ** 255n - 19n
const Y_OF_ORDER_8 = 0x5fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826n
const SMALL_ORDER_YS = [0n, 1n, P - 1n, Y_OF_ORDER_8, P - Y_OF_ORDER_8]

/** Whether an Ed25519 public key is one of the eight points that need no private key to sign. 32 zero bytes are an example. */
export function hasSmallOrder(publicKey: Bytes): boolean {
  const encoded = BigInt(`0x${Buffer.from(publicKey).reverse().toString('hex')}`)
  return SMALL_ORDER_YS.includes(BigInt.asUintN(255, encoded) % P)
}
