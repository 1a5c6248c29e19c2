/**
 * The root key of a cluster: 32 random bytes under which the private halves of signing keys lie, and by which refresh tokens
 * are known. It is kept sealed under a key drawn from the cluster's secret, once for each secret in use, so that the
 * secret can be changed and the tokens go on.
 */

import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import type { Bytes } from '../../../../base/bytes.ts'
import type { RandomBytes } from '../../../../base/ports/random.ts'

const KEY_BYTES = 32
const NONCE_BYTES = 12
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'

export const newRootKey = (draw: RandomBytes): Bytes => draw(KEY_BYTES)

/** What of a secret may be known: which one it is. */
export const secretName = (secret: string): string =>
  Buffer.from(drawn(secret, 'name', 8)).toString('hex')

export const keyOfSecret = (secret: string): Bytes => drawn(secret, 'seal', KEY_BYTES)

/** A key for one purpose, from which neither the root nor another can be told. */
export const keyFor = (root: Bytes, purpose: string): Bytes => drawn(root, purpose, KEY_BYTES)

/** `about` is what the sealed bytes are for: they open for nothing else. */
export function seal(plain: Bytes, key: Bytes, about: string, draw: RandomBytes): Bytes {
  const nonce = draw(NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(Buffer.from(about))
  const hidden = Buffer.concat([cipher.update(plain), cipher.final()])
  return new Uint8Array(Buffer.concat([nonce, cipher.getAuthTag(), hidden]))
}

/** Undefined: another key sealed it, or for something else, or it was changed. */
export function unseal(sealed: Bytes, key: Bytes, about: string): Bytes | undefined {
  const nonce = sealed.subarray(0, NONCE_BYTES)
  const tag = sealed.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES)
  if (tag.length !== TAG_BYTES) return undefined
  const cipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES })
  cipher.setAAD(Buffer.from(about))
  cipher.setAuthTag(tag)
  try {
    const plain = cipher.update(sealed.subarray(NONCE_BYTES + TAG_BYTES))
    return new Uint8Array(Buffer.concat([plain, cipher.final()]))
  } catch {
    return undefined
  }
}

const drawn = (from: string | Bytes, purpose: string, bytes: number): Bytes =>
  new Uint8Array(hkdfSync('sha256', from, 'plasma iam', purpose, bytes))
