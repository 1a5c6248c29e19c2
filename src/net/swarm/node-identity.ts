/** A node's link identity. It does not import hyperdht, so that worker threads need not load it. */

import { randomBytes } from 'node:crypto'
import { createSigner } from '../../base/crypto.ts'

/** Created at first start and stored in the data directory. All fields are hex. */
export interface NodeIdentity {
  /** 32 secret bytes, sufficient to impersonate the node. */
  readonly seed: string
  /** 32 bytes, derived from the seed. */
  readonly publicKey: string
  /** 16 random bytes. A node that loses its disk returns with a new incarnation. */
  readonly incarnation: string
}

/** Generates the identity of a new data directory. */
export function createIdentity(): NodeIdentity {
  const seed = randomBytes(32).toString('hex')
  return { seed, publicKey: publicKeyOf(seed), incarnation: randomBytes(16).toString('hex') }
}

/** The public key of `raftKeys(seed)`. */
export function publicKeyOf(seed: string): string {
  return Buffer.from(createSigner(Buffer.from(seed, 'hex')).publicKey).toString('hex')
}
