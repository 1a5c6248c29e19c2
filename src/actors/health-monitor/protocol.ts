/** Messages of the health monitor, of which each node has one. */

import { nodeNameSchema } from '../../base/ids.ts'
import { count, type Infer, list, nothing, oneOf, struct } from '../../base/schema.ts'
import { findings } from '../../core/health/findings.ts'
import { impairments } from '../../core/health/fitness.ts'
import { MAX_MEMBERS } from '../../core/membership/roster.ts'
import { declareActor, message, request } from '../../runtime/index.ts'

/** A source repeats its report at least this often, unless the report is empty. */
export const REPORT_INTERVAL_MS = 5000

/** What one shard has found out about its node. */
export interface ShardHealth extends Infer<typeof shardHealth> {}
const shardHealth = struct({
  impairments,
  badLinks: list(struct({ peer: nodeNameSchema, state: oneOf('slow', 'down') }), MAX_MEMBERS),
})

/**
 * What is wrong with a node. Its findings include one for each impairment that an operator should
 * know of.
 */
export interface NodeHealth extends Infer<typeof nodeHealth> {}
const nodeHealth = struct({ impairments, findings })

const system = { lane: 'system' } as const

export const healthMonitorProtocol = {
  /** From each shard's failure detector. It replaces that shard's previous report. */
  'shard-health': message({ shard: count, health: shardHealth }, system),
  /**
   * From the node's main thread or its placement driver. It replaces that source's previous
   * findings.
   */
  findings: message({ source: oneOf('node', 'driver'), findings }, system),
  /** Other nodes may ask from cluster version 25 on. */
  'get-health': request({}, { ...system, reply: nodeHealth }),
  /** Replies once a write has reached the disk. An idle node could not tell that its disk hangs. */
  'check-disk': request({}, { ...system, reply: nothing }),
}
export type HealthMonitorProtocol = typeof healthMonitorProtocol

export const healthMonitorActor = declareActor('node-health-monitor', healthMonitorProtocol)
