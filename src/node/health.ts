/** The health checks that depend on the node's disk and role. */

import type { Check } from '../api/admin/health.ts'
import { flareServes } from '../api/flaredb/health.ts'
import type { AsyncFlareRouter } from '../api/flaredb/router/async-router.ts'
import type { StoreStats } from '../storage/store.ts'
import { CHAINFIRE, type NodePlan } from './plan.ts'

export interface NodeChecks {
  readonly space: Check
  readonly storeOnly: Check | undefined
}

export function nodeChecks(
  { tree }: NodePlan,
  disk: () => StoreStats,
  flare: AsyncFlareRouter,
): NodeChecks {
  // The threshold below which Raft groups and regions reject puts.
  const { minFreeBytes } = tree.limits
  const space: Check = {
    name: 'disk_space',
    run: async () =>
      disk().freeBytes < minFreeBytes
        ? `less than limits.minFreeBytes (${minFreeBytes}) is free, so writes are rejected`
        : undefined,
  }
  const timestamps: Check = {
    name: 'flaredb_timestamp',
    run: async () =>
      (await flareServes(flare)) ? undefined : 'the timestamp oracle is unreachable',
  }
  return { space, storeOnly: tree.groups.includes(CHAINFIRE) ? undefined : timestamps }
}
