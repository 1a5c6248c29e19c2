/**
 * The hash chain: records as numbered links, each of which names the hash of the one before. So none can be changed,
 * dropped, moved or put in between without the next one saying so; where a chain ends is for checkpoints to tell.
 *
 *     number (8) | hash of the link before (32) | hash of this one (32) | what it holds
 *
 * The hash is SHA-256 over all the rest. Frozen: chains of earlier versions lie so. What a link holds is left to others.
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, getUint64, putUint64 } from '../../../base/bytes.ts'
import type { Digest } from '../../../base/ports/digest.ts'
import { keyBytes } from '../../chainfire/mvcc/key-text.ts'

const HASH_BYTES = 32
const PREVIOUS_AT = 8
const HASH_AT = PREVIOUS_AT + HASH_BYTES
const BODY_AT = HASH_AT + HASH_BYTES

/** How far a chain goes. Numbers begin at 1. */
export interface Head {
  readonly seq: number
  readonly hash: Bytes
}

export interface Link extends Head {
  readonly previous: Bytes
  readonly body: Bytes
}

/** Before the first link; a chain's name, in ASCII, sets it apart from every other. */
export const beginningOf = (chain: string, digest: Digest): Head => ({
  seq: 0,
  hash: digest(keyBytes(`plasma audit chain ${chain}`)),
})

/** The link behind `head`, as it is stored. */
export function nextLink(head: Head, body: Bytes, digest: Digest): Bytes {
  assert(head.hash.length === HASH_BYTES, 'a hash has 32 bytes')
  const link = new Uint8Array(BODY_AT + body.length)
  putUint64(link, 0, head.seq + 1)
  link.set(head.hash, PREVIOUS_AT)
  link.set(body, BODY_AT)
  link.set(hashOf(link, digest), HASH_AT)
  return link
}

/** Where the chain is with this link. */
export const headOf = (link: Bytes): Head => ({
  seq: getUint64(link, 0),
  hash: link.slice(HASH_AT, BODY_AT),
})

/** Undefined: these bytes are no whole link, or not what its hash says. Its parts are views. */
export function readLink(bytes: Bytes, digest: Digest): Link | undefined {
  if (bytes.length < BODY_AT || (bytes[0] as number) !== 0 || (bytes[1] as number) >= 0x20) {
    return undefined
  }
  const hash = bytes.subarray(HASH_AT, BODY_AT)
  const found = hashOf(bytes, digest)
  for (let i = 0; i < HASH_BYTES; i++) if (hash[i] !== found[i]) return undefined
  const previous = bytes.subarray(PREVIOUS_AT, HASH_AT)
  return { seq: getUint64(bytes, 0), previous, hash, body: bodyOf(bytes) }
}

/** What the link holds, unchecked: a view. */
export const bodyOf = (link: Bytes): Bytes => link.subarray(BODY_AT)

function hashOf(link: Bytes, digest: Digest): Bytes {
  const hashed = new Uint8Array(link.length - HASH_BYTES)
  hashed.set(link.subarray(0, HASH_AT))
  hashed.set(link.subarray(BODY_AT), HASH_AT)
  return digest(hashed)
}
