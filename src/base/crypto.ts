/** SHA-256 by Node: the deterministic land may use it, since the same bytes always give the same. */

import { hash } from 'node:crypto'
import type { Digest } from '../base/ports/digest.ts'

export const sha256: Digest = (bytes) => {
  const found = hash('sha256', bytes, 'buffer')
  return new Uint8Array(found.buffer, found.byteOffset, found.byteLength)
}
