/** The actors as the doors of one thread know them: with promises, and a limit on how long they wait. */

import type { Chainfire } from '../api/chainfire/router/chainfire.ts'
import { chainfireFace } from '../api/chainfire/router/router.ts'
import { flareFace } from '../api/flaredb/router/face.ts'
import type { Flare } from '../api/flaredb/router/flare.ts'
import { PolicyFace } from '../api/iam/state/policy-face.ts'
import type { GroupId } from '../base/ids.ts'
import type { Outside } from '../runtime/outside.ts'
import { CHAINFIRE, type NodePlan } from './plan.ts'

/** A little more than the groups' own limit, so that theirs speaks first. */
const FACE_SLACK_MS = 500

export function faceOf(
  { tree }: NodePlan,
  shard: number,
  outside: Outside,
  group: GroupId = CHAINFIRE,
): Chainfire {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  return chainfireFace(outside, { node: tree.node, group, shard, timeoutMs })
}

export function flareOf({ tree }: NodePlan, outside: Outside): Flare {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  return flareFace(outside, { node: tree.node, timeoutMs })
}

export function policyOf({ tree, maxStalenessMs }: NodePlan, outside: Outside): PolicyFace {
  const timeoutMs = tree.limits.requestTimeoutMs + FACE_SLACK_MS
  const { node, founders } = tree
  return new PolicyFace(outside, { node, founders, timeoutMs, maxStalenessMs })
}
