/** Keeps the safe point from going beyond what somebody still needs, for some time after the last word. */

import type { Timestamp } from '../../../core/region/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import type { DriverSafePoint, DriverSafePointIs } from '../../../wire/messages/driver-stores.ts'
import { Attempt } from './attempt.ts'
import type { DriverCalls } from './driver-calls.ts'

const LEAST_MS = 1000

interface Parts {
  readonly outside: Outside
  readonly driver: DriverCalls
}

/** Says again and again how far it is, until it is nowhere any more; then the hold runs out by itself. */
export function keepSafePoint(
  { outside, driver }: Parts,
  service: string,
  ttlMs: number,
  position: () => Timestamp | undefined,
): void {
  const everyMs = Math.max(LEAST_MS, ttlMs / 3)
  const say = (): void => {
    const at = position()
    if (at === undefined) return
    const hold: DriverSafePoint = { kind: 'driver.safe-point', service, at, ttlMs }
    driver.read<DriverSafePointIs>(hold, new Attempt(outside, everyMs), () => {})
    outside.later(everyMs, say)
  }
  say()
}
