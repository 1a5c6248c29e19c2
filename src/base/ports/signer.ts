import type { Bytes } from '../bytes.ts'

/** An Ed25519 key pair. */
export interface Signer {
  readonly publicKey: Bytes
  sign(bytes: Bytes): Bytes
}

export type VerifySignature = (publicKey: Bytes, bytes: Bytes, signature: Bytes) => boolean
