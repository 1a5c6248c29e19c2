const SPREAD_FROM = 1000
const PER_SECOND = 750

/**
 * Postpones deadlines so that a leader change does not make many leases expire at once. `deadlines`
 * and the result are ascending, in milliseconds.
 */
export function spreadDeadlines(deadlines: readonly number[]): readonly number[] {
  if (deadlines.length < SPREAD_FROM) return deadlines
  const spread: number[] = []
  for (const [i, deadline] of deadlines.entries()) {
    const earliest = (spread[i - PER_SECOND] ?? Number.NEGATIVE_INFINITY) + 1000
    spread.push(Math.max(deadline, earliest))
  }
  return spread
}
