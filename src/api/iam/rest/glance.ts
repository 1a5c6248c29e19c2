/**
 * What opens the figures of a node to whoever can read its config, though nobody knows him: `plasmag_<until>_<proof>`, drawn from the
 * cluster's secret. It is good for a minute, and for nothing else.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import { keyFor, keyOfSecret } from '../formats/tokens/root-key.ts'

const SHAPE = /^plasmag_(\d{1,15})_([\w-]{43})$/
const LIFE_MS = 60_000

export function writeGlance(secret: string, nowMs: number): string {
  const untilMs = nowMs + LIFE_MS
  return `plasmag_${untilMs}_${proofOf(untilMs, secret).toString('base64url')}`
}

/** `secrets`: any of them may have made it. */
export function isGlance(text: string, secrets: readonly string[], nowMs: number): boolean {
  const [, until, proof = ''] = SHAPE.exec(text) ?? []
  const untilMs = Number(until)
  // A clock that is ahead by as long as one lasts does no harm; one that was made to last does not count.
  if (!(untilMs > nowMs && untilMs <= nowMs + 2 * LIFE_MS)) return false
  const shown = Buffer.from(proof, 'base64url')
  return secrets.some((secret) => timingSafeEqual(shown, proofOf(untilMs, secret)))
}

const proofOf = (untilMs: number, secret: string): Buffer =>
  createHmac('sha256', keyFor(keyOfSecret(secret), 'glance'))
    .update(String(untilMs))
    .digest()
