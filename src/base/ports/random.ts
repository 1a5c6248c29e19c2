import type { Bytes } from '../bytes.ts'

export interface Random {
  /** Returns an integer in [0, bound). `bound` must be between 1 and 2^32. */
  below(bound: number): number
}

/** Returns cryptographically secure random bytes. */
export type RandomBytes = (length: number) => Bytes
