/**
 * The life of a signing key: published before it signs, so that whoever keeps the key set for a while knows it in
 * time; then it signs; then it only verifies, until the last token that it signed is over. Nothing here runs by a timer: whoever
 * issues tokens asks what is due.
 */

export interface KeyTimes {
  readonly kid: string
  /** From then on it signs, until a later one does. */
  readonly signsFromMs: number
}

export interface KeyLife {
  /** For so long a key signs. */
  readonly periodMs: number
  /** For so long others may keep the key set without asking again; a new key waits twice as long. */
  readonly keptMs: number
  /** The longest life of a token, and how far clocks may differ. */
  readonly tokenMs: number
}

const DAY_MS = 86_400_000

export const KEY_LIFE: KeyLife = {
  periodMs: 30 * DAY_MS,
  keptMs: 600_000,
  tokenMs: 3_600_000 + 60_000,
}

export interface KeysDue<K> {
  /** Undefined: none signs yet. */
  readonly signer: K | undefined
  /** When a new key must sign from, if one must be made now. */
  readonly makeFromMs: number | undefined
  /** No token that they signed can be valid. */
  readonly over: readonly K[]
}

export function keysDue<K extends KeyTimes>(
  keys: readonly K[],
  nowMs: number,
  { periodMs, keptMs, tokenMs }: KeyLife = KEY_LIFE,
): KeysDue<K> {
  const ordered = [...keys].sort((a, b) => a.signsFromMs - b.signsFromMs || order(a.kid, b.kid))
  const at = ordered.findLastIndex(({ signsFromMs }) => signsFromMs <= nowMs)
  const signer = ordered[at]
  const over = ordered.filter((_, i) => {
    const next = ordered[i + 1]
    return i < at && next !== undefined && next.signsFromMs + tokenMs <= nowMs
  })
  return { signer, over, makeFromMs: makeFrom() }

  function makeFrom(): number | undefined {
    // Nobody has a key set of which this one could be missing.
    if (signer === undefined) return nowMs
    // A key that was made while the date was far ahead must not hold up rotation until then.
    const hasNext = (ordered[at + 1]?.signsFromMs ?? Infinity) <= nowMs + periodMs
    const aheadMs = 2 * keptMs
    const isDue = nowMs >= signer.signsFromMs + periodMs - aheadMs
    return isDue && !hasNext ? nowMs + aheadMs : undefined
  }
}

const order = (a: string, b: string): number => (a < b ? -1 : 1)
