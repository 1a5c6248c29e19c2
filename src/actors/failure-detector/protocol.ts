/** Messages of the failure detector, which runs on every shard with the shard number as its key. */

import { nodeNameSchema } from '../../base/ids.ts'
import { added, bool, count, list, oneOf } from '../../base/schema.ts'
import { actorRef, declareActor, message } from '../../runtime/index.ts'

const MAX_MONITORED_NODES = 64

const nodes = list(nodeNameSchema, MAX_MONITORED_NODES)
const system = { lane: 'system' } as const

export const resubscribeProtocol = {
  /** The failure detector has restarted or dropped subscriptions. Send `subscribe` again. */
  resubscribe: message({}, system),
}
export type ResubscribeProtocol = typeof resubscribeProtocol

/** Messages that a subscriber accepts. */
export const livenessProtocol = {
  ...resubscribeProtocol,
  /**
   * The shard of `node` that hosts the subscriber's key became silent, resumed or restarted. `delayed`
   * is repeated while its messages wait behind a large frame.
   */
  liveness: message(
    { node: nodeNameSchema, state: oneOf('silent', 'resumed', 'restarted', 'delayed') },
    system,
  ),
}
export type LivenessProtocol = typeof livenessProtocol

export const failureDetectorProtocol = {
  /**
   * Monitors the shards that host the subscriber's key on `nodes`. It replaces the subscriber's
   * earlier subscription; an empty list unsubscribes. The subscriber is notified wherever
   * `believedSilent` is wrong.
   */
  subscribe: message(
    { subscriber: actorRef<LivenessProtocol>(), nodes, believedSilent: added(nodes) },
    { ...system, overflow: 'notify' },
  ),
  /** With `wantsHeartbeats`, the receiver sends heartbeats back even if it has no subscriber. */
  heartbeat: message({ shard: count, generation: count, wantsHeartbeats: bool }, system),
  /** From this node's links: a large frame from `node` is arriving slowly, and heartbeats wait behind it. */
  'link-delayed': message({ node: nodeNameSchema }, system),
  /** Sent to shard 0 of another node, to learn its worker count and measure the round trip. */
  ping: message({ sequence: count }, system),
  pong: message({ sequence: count, workers: count }, system),
}
export type FailureDetectorProtocol = typeof failureDetectorProtocol

export const failureDetectorActor = declareActor('failure-detector', failureDetectorProtocol)
