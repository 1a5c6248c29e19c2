/** SHA-256 and Ed25519. Both are deterministic, so actors and the simulator may use them. */

import { createPrivateKey, createPublicKey, hash, sign, verify } from 'node:crypto'
import { type Bytes, concatBytes } from './bytes.ts'
import type { Digest, Signer, VerifySignature } from './ports.ts'

export const sha256: Digest = (bytes) => {
  const digest = hash('sha256', bytes, 'buffer')
  return new Uint8Array(digest.buffer, digest.byteOffset, digest.byteLength)
}

export const sha256OfText = (text: string): string => hash('sha256', text, 'base64url')

/** 132 bits of `sha256OfText`. */
export const shortDigest = (text: string): string => sha256OfText(text).slice(0, 22)

/** A UUID of version 8, from a name (RFC 9562, appendix B.2). */
export function uuidOf(name: string): string {
  const hex = hash('sha256', name)
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`
}

/** The DER prefixes of a 32-byte Ed25519 seed and public key (RFC 8410). */
const PRIVATE_KEY_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')
const PUBLIC_KEY_PREFIX = Buffer.from('302a300506032b6570032100', 'hex')

export function createSigner(seed: Bytes): Signer {
  const der = Buffer.from(concatBytes(PRIVATE_KEY_PREFIX, seed))
  const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const spki = createPublicKey(key).export({ format: 'der', type: 'spki' })
  return {
    publicKey: new Uint8Array(spki.subarray(PUBLIC_KEY_PREFIX.length)),
    sign: (bytes) => new Uint8Array(sign(null, bytes, key)),
  }
}

export const verifySignature: VerifySignature = (publicKey, bytes, signature) => {
  if (publicKey.length !== 32) return false
  const der = Buffer.from(concatBytes(PUBLIC_KEY_PREFIX, publicKey))
  const key = createPublicKey({ key: der, format: 'der', type: 'spki' })
  return verify(null, bytes, key, signature)
}
