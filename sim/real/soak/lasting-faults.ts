/** Checks that a soak test's services accept writes while one node is sick, and not only later. */

import type { ServiceCall } from '../../engine/service.ts'
import type { LastedFault } from '../injector.ts'

/** A sick leader gives way within this time. */
const RECOVERY_US = 10_000_000

/** Describes each service that took no write during a fault that was long enough to judge. */
export function* stalledServices(
  faults: readonly LastedFault[],
  services: Readonly<Record<string, readonly ServiceCall[]>>,
): Generator<string> {
  for (const { text, fromUs, toUs } of faults) {
    if (toUs - fromUs < 2 * RECOVERY_US) continue
    const isDuring = ({ ok, write, invokeUs, endUs }: ServiceCall): boolean =>
      ok && write && invokeUs >= fromUs + RECOVERY_US && endUs <= toUs
    for (const [name, calls] of Object.entries(services))
      if (!calls.some(isDuring))
        yield `${name} accepted no write during ${text}, from ${Math.round(fromUs / 1e6)} s`
  }
}
