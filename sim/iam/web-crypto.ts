/**
 * A deterministic replacement for `crypto.subtle`. Web Crypto completes on a thread pool in
 * unpredictable order, so simulations compute the same results with Node's synchronous functions.
 */

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type JsonWebKey,
  KeyObject,
  sign,
  verify,
  type webcrypto,
} from 'node:crypto'

type Key = webcrypto.CryptoKey
type Usages = webcrypto.KeyUsage[]

/** The subset that IAM tokens use: Ed25519 and SHA-256. */
const SYNCHRONOUS_SUBTLE = {
  async importKey(_: 'jwk', jwk: JsonWebKey, kind: object, _open: boolean, usages: Usages) {
    const given = { key: jwk, format: 'jwk' } as const
    const key = jwk.d === undefined ? createPublicKey(given) : createPrivateKey(given)
    return key.toCryptoKey(kind as webcrypto.Algorithm, true, usages)
  },
  async sign(_: object, key: Key, text: Uint8Array) {
    return sign(null, text, KeyObject.from(key))
  },
  async verify(_: object, key: Key, signature: Uint8Array, text: Uint8Array) {
    return verify(null, text, KeyObject.from(key), signature)
  },
  async digest(_: 'SHA-256', text: Uint8Array) {
    return createHash('sha256').update(text).digest()
  },
}

/** Replaces `crypto.subtle` for the rest of the process's lifetime. */
export function installDeterministicCrypto(): void {
  Object.defineProperty(crypto, 'subtle', { value: SYNCHRONOUS_SUBTLE, configurable: true })
}
