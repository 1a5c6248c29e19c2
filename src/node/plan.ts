/**
 * What every thread of a node must know to make its parts: plain data, drawn from the config, the data
 * directory and the ports that were bound, and posted to each worker.
 */

import { SYSTEM } from '../actors/chainfire/system/group.ts'
import { FLARE_OPTIONS, type FlareOptions } from '../actors/flaredb/options.ts'
import { AUDIT_DEFAULTS, type AuditOptions } from '../actors/iam/audit/options.ts'
import { GROUP_LIMITS, type GroupLimits, type NodeActorOptions } from '../actors/options.ts'
import { type DoorLimits, ETCD_LIMITS } from '../api/limits.ts'
import { type GroupId, groupId, nodeName } from '../base/ids.ts'
import type { LogLevel } from '../base/ports/log.ts'
import type { DeskOptions } from '../core/iam/audit/desk.ts'
import type { CurrentTls } from './certificates.ts'
import { advertisedAddress, localAddress } from './config/addresses.ts'
import type { NodeConfig } from './config/schema.ts'
import type { Identity } from './data-directory.ts'
import type { ConnectionLimits } from './descriptors.ts'
import type { ClientUrls } from './members.ts'

export interface NodeTokens {
  /** As all tokens of the cluster say it. */
  readonly issuer: string
  readonly trustDomain: string | undefined
  /** The cluster's, the current one first: its keys lie under them. */
  readonly secrets: readonly string[]
}

export interface NodePlan {
  readonly cluster: string
  /** One element, shared by all threads: the cluster ID, or 0 until it is known. */
  readonly clusterId: BigUint64Array
  readonly version: string
  readonly tree: NodeActorOptions
  readonly data: string
  readonly storeDirectory: string
  /** False only by `unsafe.noSync`. */
  readonly sync: boolean
  readonly client: { readonly host: string; readonly port: number }
  /** The IP address that `client.host` resolved to at start. */
  readonly clientAddress: string
  /** Plain text without. */
  readonly tls: CurrentTls | undefined
  readonly compressLinks: boolean
  /** `host:port` at which this machine reaches the HTTP port. */
  readonly http: string
  /** `host:port` that other machines are told. */
  readonly advertised: { readonly client: string; readonly http: string }
  /** Where clients reach the members, as far as it is known at start. */
  readonly clientUrls: ClientUrls
  readonly access: NodeConfig['access']
  readonly maxStalenessMs: number
  readonly callsPerSecond: number
  readonly tokens: NodeTokens
  /** What doors note of their decisions. */
  readonly audit: DeskOptions
  /** What one client may ask. */
  readonly door: DoorLimits
  readonly logLevel: LogLevel
  readonly faults: boolean
}

/** Chainfire's own group, and the first of all. */
export const CHAINFIRE = groupId('chainfire')

export interface PlanParts {
  readonly config: NodeConfig
  readonly identity: Identity
  /** In hex: of the key pair that goes with it. */
  readonly keySeed: string
  readonly clientAddress: string
  readonly maxConnections: ConnectionLimits
  readonly clusterId: BigUint64Array
  readonly clientPort: number
  readonly httpPort: number
  readonly clientUrls: ClientUrls
  readonly tls: CurrentTls | undefined
  readonly version: string
}

export function planNode(parts: PlanParts): NodePlan {
  const { config, identity, clientPort, httpPort, clientUrls, tls, version } = parts
  return {
    cluster: config.cluster.name,
    clusterId: parts.clusterId,
    version,
    tree: {
      node: nodeName(config.node),
      initialMembers: config.cluster.nodes.map(nodeName),
      groups: groupsOf(config),
      workers: config.shards,
      incarnation: identity.incarnation,
      rejoin: identity.rejoined,
      limits: limitsOf(config),
      flare: flareOf(config),
      ...(config.access === 'iam' && { audit: auditOf(config, parts.keySeed) }),
    },
    audit: {
      allowsEvery: config.audit.allows,
      whenFull: config.audit.whenFull,
      room: AUDIT_ROOM,
    },
    data: config.data,
    storeDirectory: `${config.data}/store`,
    sync: !config.unsafe.noSync,
    client: { host: config.client.host, port: clientPort },
    clientAddress: parts.clientAddress,
    tls,
    compressLinks: config.links.compress,
    http: localAddress(config.http.host, httpPort),
    advertised: {
      client: advertisedAddress({ ...config.client, port: clientPort }, config.links.host),
      http: advertisedAddress({ ...config.http, port: httpPort }, config.links.host),
    },
    clientUrls,
    access: config.access,
    maxStalenessMs: config.iam.maxStaleness * 1000,
    callsPerSecond: config.iam.callsPerSecond,
    tokens: {
      issuer: config.iam.issuer ?? `urn:plasma:${config.cluster.name}`,
      trustDomain: config.iam.trustDomain,
      secrets: [config.cluster.secret].flat(),
    },
    door: { ...doorLimitsOf(config), maxConnections: parts.maxConnections.client },
    logLevel: config.log.level,
    faults: config.debug.faults,
  }
}

/** Records that may wait on one thread: some megabytes. */
const AUDIT_ROOM = 8_192

function auditOf({ audit }: NodeConfig, keySeed: string): AuditOptions {
  const signingSeed = new Uint8Array(Buffer.from(keySeed, 'hex'))
  return { ...AUDIT_DEFAULTS, keepBytes: audit.keepBytes, signingSeed }
}

function flareOf({ flare }: NodeConfig): FlareOptions | undefined {
  if (!flare.enabled) return undefined
  const labels = flare.labels.map((label) => {
    const [name = '', value = ''] = label.split('=')
    return { name, value }
  })
  const { replicas, deadSeconds, regionBytes: splitBytes } = flare
  const size = splitBytes / FLARE_OPTIONS.region.splitBytes
  const { region, placement: placed } = FLARE_OPTIONS
  const merge = { ...placed.merge, enabled: flare.merge, bytes: placed.merge.bytes * size }
  const deadMs = deadSeconds * 1000
  const silentMs = Math.min(placed.silentMs, deadMs / 2)
  const placement = { ...placed, replicas, deadMs, silentMs, merge }
  const sized = { ...region, splitBytes, maxBytes: region.maxBytes * size }
  return { ...FLARE_OPTIONS, labels, placement, region: sized }
}

/** A node that is no founder has no member of any group: it is a store. */
function groupsOf({ cluster, node, flare, access, debug }: NodeConfig): readonly GroupId[] {
  if (!cluster.nodes.includes(node)) return []
  const extra = Array.from({ length: debug.groups }, (_, i) => groupId(`g${i + 1}`))
  return [CHAINFIRE, ...(flare.enabled || access === 'iam' ? [SYSTEM] : []), ...extra]
}

function doorLimitsOf({ limits, log }: NodeConfig): DoorLimits {
  const { maxRequestBytes, maxTxnOps, maxConcurrentStreams } = limits
  const { slowMs } = log
  return { ...ETCD_LIMITS, maxRequestBytes, maxTxnOps, maxConcurrentStreams, slowMs }
}

function limitsOf({ raft, limits }: NodeConfig): GroupLimits {
  return {
    ...GROUP_LIMITS,
    ...limits,
    tickMs: raft.tickMs,
    electionTicks: raft.electionTicks,
    compactEntries: raft.snapshotCount,
    keepEntries: raft.catchUpEntries,
  }
}
