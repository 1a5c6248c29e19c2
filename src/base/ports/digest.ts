import type { Bytes } from '../bytes.ts'

/** Returns the 32-byte SHA-256 hash. */
export type Digest = (bytes: Bytes) => Bytes
