/**
 * How long to wait before trying again: `firstMs`, doubled `doublings` times, and at most `maxMs`.
 * It adds no jitter, so deterministic code can call it.
 *
 * Doubling stops after 40 times, so that the product stays finite however long the failures go on.
 * Otherwise a `firstMs` of 0 would end up as `0 * Infinity`, which is NaN.
 */
export function backoffMs(firstMs: number, maxMs: number, doublings: number): number {
  return Math.min(maxMs, firstMs * 2 ** Math.min(doublings, 40))
}
