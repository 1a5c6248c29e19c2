/**
 * Web cryptography works on threads of its own and answers when it likes. In a run it answers at once, so that the same
 * seed gives the same order: the same signatures, by Node's own functions.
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

/** What tokens of the cluster need of it: Ed25519 and SHA-256. */
const AT_ONCE = {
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

/** For the rest of this process: it has nothing to do but runs. */
export function answerAtOnce(): void {
  Object.defineProperty(crypto, 'subtle', { value: AT_ONCE, configurable: true })
}
