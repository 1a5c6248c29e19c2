/** The clients and caches that all calls of one router share. */

import type { NodeName } from '../../../base/ids.ts'
import type { ExternalCaller } from '../../../runtime/index.ts'
import { DriverClient } from './driver-client.ts'
import { LockResolver } from './lock-resolver.ts'
import { RegionCache } from './region-cache.ts'
import { RegionSender } from './region-sender.ts'
import { TimestampClient } from './timestamp-client.ts'

export interface Clients {
  readonly external: ExternalCaller
  readonly driver: DriverClient
  readonly timestamps: TimestampClient
  readonly cache: RegionCache
  readonly sender: RegionSender
  readonly locks: LockResolver
}

export function createClients(external: ExternalCaller, node: NodeName): Clients {
  const driver = new DriverClient(external, node)
  const timestamps = new TimestampClient(external, node)
  const cache = new RegionCache(external, driver)
  const sender = new RegionSender(external, cache, node)
  const locks = new LockResolver(cache, sender, timestamps)
  return { external, driver, timestamps, cache, sender, locks }
}
