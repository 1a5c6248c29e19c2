/**
 * Refresh tokens: `plasmar_<session>_<generation>_<proof>`. The proof is drawn from the root key, so that nothing
 * of a token is kept anywhere, and the successor of one is the same whenever it is asked for.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../../../base/bytes.ts'
import { keyFor } from './root-key.ts'

const SHAPE = /^plasmar_([0-9a-f]{32})_([1-9]\d{0,14})_([\w-]{43})$/

export interface RefreshToken {
  readonly session: string
  readonly generation: number
}

export const writeRefresh = (token: RefreshToken, root: Bytes): string =>
  `plasmar_${token.session}_${token.generation}_${proofOf(token, root).toString('base64url')}`

/** Undefined: it was never issued here. */
export function readRefresh(text: string, root: Bytes): RefreshToken | undefined {
  const [, session, generation, proof] = SHAPE.exec(text) ?? []
  if (session === undefined || proof === undefined) return undefined
  const token = { session, generation: Number(generation) }
  return timingSafeEqual(Buffer.from(proof, 'base64url'), proofOf(token, root)) ? token : undefined
}

export const looksLikeRefresh = (text: string): boolean => text.startsWith('plasmar_')

const proofOf = ({ session, generation }: RefreshToken, root: Bytes): Buffer =>
  createHmac('sha256', keyFor(root, 'refresh')).update(`${session}.${generation}`).digest()
