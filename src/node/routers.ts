/**
 * Creates the promise-based clients through which one thread's request handlers reach the actors.
 */

import { RECOVERING_STATUS } from '../actors/chainfire/group/protocol.ts'
import { hasClusterVersion, type NodeActorDeps } from '../actors/options.ts'
import type { ActorServiceDeps } from '../api/actor-server.ts'
import type { Chainfire } from '../api/chainfire/router/chainfire.ts'
import { createChainfireRouter } from '../api/chainfire/router/router.ts'
import type { Catalog } from '../api/durable/catalog.ts'
import { DurableRouter } from '../api/durable/router.ts'
import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../api/flaredb/router/async-router.ts'
import { PolicyCache } from '../api/iam/state/policy-cache.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import type { Roster } from '../core/membership/roster.ts'
import type { ExternalCaller } from '../runtime/index.ts'
import { CHAINFIRE, type NodeSpec } from './spec.ts'

/** Added to the groups' request timeout, so that their more specific error arrives first. */
const TIMEOUT_MARGIN_MS = 500

export const routerTimeoutMs = ({ limits }: NodeSpec['tree']): number =>
  limits.requestTimeoutMs + TIMEOUT_MARGIN_MS

export function chainfireRouter(
  { tree }: Pick<NodeSpec, 'tree'>,
  shard: number,
  external: ExternalCaller,
  group: GroupId = CHAINFIRE,
): Chainfire {
  const timeoutMs = routerTimeoutMs(tree)
  const router = createChainfireRouter(external, { node: tree.node, group, shard, timeoutMs })
  // The status is polled, which on a store would only produce dead letters.
  return tree.groups.includes(group) ? router : { ...router, status: async () => RECOVERING_STATUS }
}

/** A router without `rosters` uses only the formats that every supported release has. */
export function flareRouter(
  { tree }: Pick<NodeSpec, 'tree'>,
  external: ExternalCaller,
  rosters?: Pick<NodeActorDeps, 'confirmedRoster'>,
): AsyncFlareRouter {
  return createAsyncFlareRouter(external, {
    node: tree.node,
    timeoutMs: routerTimeoutMs(tree),
    hasClusterVersion: (version) => rosters !== undefined && hasClusterVersion(rosters, version),
  })
}

export function policyCache(
  { tree, maxStalenessMs }: Pick<NodeSpec, 'tree' | 'maxStalenessMs'>,
  external: ExternalCaller,
  roster: () => Roster | undefined,
): PolicyCache {
  const timeoutMs = routerTimeoutMs(tree)
  return new PolicyCache(external, { node: tree.node, roster, timeoutMs, maxStalenessMs })
}

interface ActorServiceOptions {
  readonly node: NodeName
  readonly timeoutMs: number
  readonly hasFlare: boolean
  readonly secrets: readonly string[]
  readonly catalog: Catalog
}

export function actorServiceDeps(
  external: ExternalCaller,
  options: ActorServiceOptions,
): ActorServiceDeps {
  const { node, timeoutMs, catalog, secrets } = options
  return {
    durable: options.hasFlare
      ? DurableRouter.create(external, { node, timeoutMs, kinds: catalog })
      : undefined,
    catalog,
    secrets,
  }
}
