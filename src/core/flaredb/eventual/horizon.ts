/** Until when what is dead has reached every replica, and may go. */

/**
 * `contacts`: of each other peer, when the last whole comparison with it began; 0: there was none. All that lay here
 * then lies there, and what that peer stamps later has a later stamp.
 */
export function horizonOf(nowMs: number, keptMs: number, contacts: readonly number[]): number {
  return Math.max(0, Math.floor(Math.min(nowMs - keptMs, ...contacts)))
}

/** Whether a peer that leaves may still hand its rows over: nobody has buried anything that it has not seen. */
export const mayHandOver = (nowMs: number, keptMs: number, contactMs: number): boolean =>
  nowMs - contactMs < keptMs / 4
