/** SHA-256 by Node: the deterministic land may use it, since the same bytes always give the same. */

import { hash, createPrivateKey, createPublicKey, sign, verify } from 'node:crypto'
import type { Digest } from './ports/digest.ts'
import { type Bytes, concatBytes } from './bytes.ts'
import type { IsSigned, Signer } from './ports/signer.ts'

export const sha256: Digest = (bytes) => {
  const found = hash('sha256', bytes, 'buffer')
  return new Uint8Array(found.buffer, found.byteOffset, found.byteLength)
}

/** Ed25519 by Node. A signature follows from seed and text alone: the simulator signs with the same. */

/** What stands before 32 bytes of seed, or of public key, in DER (RFC 8410). */
const PRIVATE_HEAD = Buffer.from('302e020100300506032b657004220420', 'hex')
const PUBLIC_HEAD = Buffer.from('302a300506032b6570032100', 'hex')

export function signerOf(seed: Bytes): Signer {
  const der = Buffer.from(concatBytes(PRIVATE_HEAD, seed))
  const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const spki = createPublicKey(key).export({ format: 'der', type: 'spki' })
  return {
    publicKey: new Uint8Array(spki.subarray(PUBLIC_HEAD.length)),
    sign: (bytes) => new Uint8Array(sign(null, bytes, key)),
  }
}

export const isSigned: IsSigned = (publicKey, bytes, signature) => {
  if (publicKey.length !== 32) return false
  const der = Buffer.from(concatBytes(PUBLIC_HEAD, publicKey))
  const key = createPublicKey({ key: der, format: 'der', type: 'spki' })
  return verify(null, bytes, key, signature)
}
