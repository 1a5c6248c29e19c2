/**
 * API keys: `plasma_<id>_<secret><checksum>`. Only a hash of the secret is kept, and a plain one will do: nobody guesses
 * 256 bits. The checksum tells a mistyped key, and a scanner of sources a real one, without asking anybody.
 */

import { hash, timingSafeEqual } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { Bytes } from '../../../../base/bytes.ts'
import type { RandomBytes } from '../../../../base/ports/random.ts'

const MARK = 'plasma'
const ID_BYTES = 10
const SECRET_BYTES = 32
const SHAPE = /^plasma_([0-9a-f]{20})_([\w-]{43})([0-9a-f]{8})$/

export interface NewApiKey {
  readonly id: string
  /** Shown once. */
  readonly text: string
  readonly hash: Bytes
}

export interface ApiKeyParts {
  readonly id: string
  readonly hash: Bytes
}

export function newApiKey(draw: RandomBytes): NewApiKey {
  const id = Buffer.from(draw(ID_BYTES)).toString('hex')
  const secret = Buffer.from(draw(SECRET_BYTES)).toString('base64url')
  const body = `${MARK}_${id}_${secret}`
  return { id, text: body + checksum(body), hash: hashOf(secret) }
}

/** Undefined: it is none, or mistyped. */
export function apiKeyParts(text: string): ApiKeyParts | undefined {
  const [, id, secret, sum] = SHAPE.exec(text) ?? []
  if (id === undefined || secret === undefined || sum !== checksum(text.slice(0, -8))) {
    return undefined
  }
  return { id, hash: hashOf(secret) }
}

/** Takes as long whether there is such a key or not. */
export function isSameHash(given: Bytes, kept: Bytes | undefined): boolean {
  const same = timingSafeEqual(given, kept ?? NOBODYS)
  return same && kept !== undefined
}

const NOBODYS = new Uint8Array(32)

export const looksLikeApiKey = (text: string): boolean => text.startsWith(`${MARK}_`)

const checksum = (text: string): string => crc32(text).toString(16).padStart(8, '0')

const hashOf = (secret: string): Bytes => new Uint8Array(hash('sha256', secret, 'buffer'))
