/**
 * The JSON format of `/status`, the token with which the CLI reads it, and the words for its links.
 */

import type { AccessStats } from '../../api/admin/access-stats.ts'
import { createMonitoringToken } from '../../api/admin/monitoring.ts'
import type { GroupStatus } from '../../api/group/chainfire.ts'
import type { Finding } from '../../core/health/findings.ts'
import type { Member } from '../../core/membership/roster.ts'
import type { LinkPeer, NetworkReport } from '../../net/link.ts'
import type { NodeConfig } from '../config/format.ts'

export type { ClusterReport } from '../../api/membership/cluster-report.ts'
export type { ToleranceReport } from '../../api/membership/survey.ts'

/**
 * Services supply the last three members. They are declared here, because they are part of the
 * format.
 */
export interface ShardReport {
  /** 0 is the main thread. */
  readonly shard: number
  readonly isUserThread: boolean
  /** It serves the port for end users. */
  readonly isListenerThread: boolean
  readonly turns: number
  /** Messages, timers and completions that its actors have processed. */
  readonly inputs: number
  readonly batches: number
  readonly actors: number
  /** Inputs waiting in the fullest mailbox. */
  readonly deepestMailbox: number
  /** Failed actors: one description, with the reason, for each actor that is not running. */
  readonly fallen: readonly string[]
  /** Client connections on this thread. */
  readonly connections: number
  /** The number of connections with a client certificate, by its CA's ID. It needs `tls.ca`. */
  readonly connectionsByCa?: Readonly<Record<string, number>> | undefined
  readonly groups: readonly GroupReport[]
  /** The FlareDB peers on this thread, and how many of them are leaders. */
  readonly regions: { readonly peers: number; readonly leaders: number }
  /**
   * Present on the placement driver's leader, if the remains of durable actors have not been
   * collected for a day.
   */
  readonly stalledCollection?: { readonly ageSeconds: number; readonly reason: string } | undefined
  /** Present on threads that serve clients with `access: iam`. */
  readonly guard?: AccessStats | undefined
}

export interface GroupReport extends GroupStatus {
  readonly group: string
}

export interface StatusReport {
  readonly cluster: string
  /** In hex. All zeros until the node has bootstrapped or joined a cluster. */
  readonly clusterId: string
  readonly node: string
  readonly version: string
  readonly pid: number
  readonly uptimeSeconds: number
  readonly memoryBytes: number
  /** The advertised `host:port` of each listener. */
  readonly client: string
  readonly http: string
  readonly users?: string
  /** Acknowledged writes may be lost if the machine fails. */
  readonly noSync: boolean
  /** From this node's copy of the roster. Empty until it has a cluster. */
  readonly members: readonly Pick<Member, 'id' | 'name' | 'role' | 'state'>[]
  readonly shards: readonly ShardReport[]
  readonly links: readonly LinkPeer[]
  readonly network: NetworkReport
  /** What this node has found to be wrong. A node of Plasma 0.5 does not report it. */
  readonly findings?: readonly Finding[]
}

/**
 * Creates a monitoring token from a node's config, so that the CLI can read its status and metrics
 * without a login.
 */
export function monitoringTokenFor({ cluster }: NodeConfig): string {
  const [secret] = [cluster.secret].flat()
  return createMonitoringToken(secret as string, Date.now())
}

/**
 * Returns, for example, `direct`, `direct over TCP` or `relayed through n2`. UDP is the default,
 * and is not named.
 */
export function describePath({ path = 'direct', relay, transport }: LinkPeer): string {
  if (transport === 'tcp') return `${path} over TCP`
  return relay === undefined ? path : `${path} through ${relay}`
}

/** Round trips are measured in whole milliseconds. */
export const formatRtt = (rttMs: number): string => (rttMs < 1 ? '<1 ms' : `${rttMs} ms`)
