/**
 * The rotation schedule of signing keys. A key is published before it signs, so that cached key
 * sets contain it in time, and is kept until its last token has expired.
 */

export interface KeyTimes {
  readonly kid: string
  /** The key signs from this time until a later key takes over. */
  readonly signsFromMs: number
}

export interface RotationSchedule {
  /** How long each key signs. */
  readonly periodMs: number
  /** How long clients may cache the key set. A new key is published twice this long in advance. */
  readonly cacheMs: number
  /** The longest token lifetime plus the tolerated clock skew. */
  readonly tokenMs: number
}

const DAY_MS = 86_400_000

export const KEY_ROTATION: RotationSchedule = {
  periodMs: 30 * DAY_MS,
  cacheMs: 600_000,
  tokenMs: 3_600_000 + 60_000,
}

export interface RotationPlan<K> {
  readonly signer: K | undefined
  /** Set if a new key must be generated now: the time from which it will sign. */
  readonly newKeyFromMs: number | undefined
  /** Keys whose tokens have all expired. */
  readonly expired: readonly K[]
}

export function planRotation<K extends KeyTimes>(
  keys: readonly K[],
  nowMs: number,
  { periodMs, cacheMs, tokenMs }: RotationSchedule = KEY_ROTATION,
): RotationPlan<K> {
  const ordered = [...keys].sort(
    (a, b) => a.signsFromMs - b.signsFromMs || compareIds(a.kid, b.kid),
  )
  const signerIndex = ordered.findLastIndex(({ signsFromMs }) => signsFromMs <= nowMs)
  const signer = ordered[signerIndex]
  const expired = ordered.filter((_, i) => {
    const next = ordered[i + 1]
    return i < signerIndex && next !== undefined && next.signsFromMs + tokenMs <= nowMs
  })
  return { signer, expired, newKeyFromMs: newKeyFrom() }

  function newKeyFrom(): number | undefined {
    // The first key may sign at once, because no client has cached a key set yet.
    if (signer === undefined) return nowMs
    // A key generated while the clock was far ahead must not delay rotation until then.
    const hasNext = (ordered[signerIndex + 1]?.signsFromMs ?? Infinity) <= nowMs + periodMs
    const aheadMs = 2 * cacheMs
    const isDue = nowMs >= signer.signsFromMs + periodMs - aheadMs
    return isDue && !hasNext ? nowMs + aheadMs : undefined
  }
}

const compareIds = (a: string, b: string): number => (a < b ? -1 : 1)
