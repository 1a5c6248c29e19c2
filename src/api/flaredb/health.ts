/** Whether FlareDB serves: a timestamp can be had, without which nothing is written. */

import type { Checks } from '../../rpc/grpc/health-service.ts'
import type { Method } from '../../rpc/grpc/service.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'

/** What all its services together are called. */
const PACKAGE = 'flaredb.v1'
const PATIENCE_MS = 1000

export const flareServes = async (flare: AsyncFlareRouter): Promise<boolean> =>
  (await flare.within(PATIENCE_MS).stamps(1)).ok

export function flareChecks(
  flare: AsyncFlareRouter,
  services: readonly (readonly Method[])[],
): Checks {
  const serves = (): Promise<boolean> => flareServes(flare)
  const names = services.flatMap((methods) => methods.slice(0, 1).map(({ service }) => service))
  return new Map([PACKAGE, ...names].map((name) => [name, serves]))
}
