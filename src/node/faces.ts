/** The actors as the doors of one thread know them: with promises, and a limit on how long they wait. */

import type { Chainfire } from '../api/chainfire/router/chainfire.ts'
import { createChainfireRouter } from '../api/chainfire/router/router.ts'
import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../api/flaredb/router/async-router.ts'
import { PolicyCache } from '../api/iam/state/policy-cache.ts'
import type { GroupId } from '../base/ids.ts'
import type { ExternalCaller } from '../runtime/index.ts'
import { CHAINFIRE, type NodePlan } from './plan.ts'

/** A little more than the groups' own limit, so that theirs speaks first. */
const FACE_SLACK_MS = 500

export function faceOf(
  { tree }: NodePlan,
  shard: number,
  external: ExternalCaller,
  group: GroupId = CHAINFIRE,
): Chainfire {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  return createChainfireRouter(external, { node: tree.node, group, shard, timeoutMs })
}

export function flareOf({ tree }: NodePlan, external: ExternalCaller): AsyncFlareRouter {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  return createAsyncFlareRouter(external, { node: tree.node, timeoutMs })
}

export function policyOf(
  { tree, maxStalenessMs }: NodePlan,
  external: ExternalCaller,
): PolicyCache {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  const { node, initialMembers } = tree
  return new PolicyCache(external, { node, founders: initialMembers, timeoutMs, maxStalenessMs })
}
