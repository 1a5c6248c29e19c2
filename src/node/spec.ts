/**
 * The `NodeSpec`: everything a thread needs to set itself up, derived from the config, the data
 * directory and the bound ports. It is plain data, so that it can be posted to workers.
 */

import { SYSTEM } from '../actors/chainfire/system/group.ts'
import {
  AUDIT_DEFAULTS,
  type AuditOptions,
  type CodeStatus,
  type NodeActorOptions,
} from '../actors/options.ts'
import { NodeActivity } from '../api/backup/activity.ts'
import { createHashLock } from '../api/chainfire/auth/hasher.ts'
import { AuthMarker } from '../api/chainfire/auth/marker.ts'
import { type ClientLimits, ETCD_LIMITS } from '../api/limits.ts'
import { type GroupId, groupId, nodeName } from '../base/ids.ts'
import type { LogLevel } from '../base/ports.ts'
import type { KindManifest } from '../core/durable/deployments.ts'
import type { AuditBufferOptions } from '../core/iam/audit/buffer.ts'
import type { Setting } from '../core/membership/identity.ts'
import { type Roster, replicasOf } from '../core/membership/roster.ts'
import { confirmedOf } from '../core/membership/roster-cache.ts'
import { actorSettingsOf, flareOptions, groupLimits } from './actor-settings.ts'
import type { CurrentTls } from './certificates.ts'
import type { ClientUrls } from './cluster/client-urls.ts'
import { clusterSettings } from './cluster/settings.ts'
import { advertisedAddress, localAddress } from './config/addresses.ts'
import { layoutOf, type NodeConfig } from './config/schema.ts'
import { SIZING } from './config/sizing.ts'
import type { Identity } from './disk/data-directory.ts'
import type { InvitingNode } from './join/contacts.ts'
import type { ConnectionLimits } from './os/file-limit.ts'

export interface NodeTokens {
  /** The `iss` claim of the cluster's tokens. */
  readonly issuer: string
  readonly trustDomain: string | undefined
  /** The cluster secrets, current one first. They encrypt the signing keys. */
  readonly secrets: readonly string[]
  /** How many credentials a principal can have. Only the simulator lowers the default. */
  readonly maxCredentials?: number
}

/** A listener whose host is resolved, and whose port is not 0. */
export interface ClaimedPort {
  readonly host: string
  /** The IP address that `host` resolved to at start. */
  readonly address: string
  readonly port: number
}

export interface NodeSpec {
  readonly cluster: string
  /** One element, shared by all threads: the cluster ID, or 0 until it is known. */
  readonly clusterId: BigUint64Array
  /** Updated in place, so that a restarted worker starts with the newest. Read it through `RosterAccess`. */
  readonly roster: {
    current: Roster | undefined
    confirmed: Roster | undefined
    diskVersion: number
  }
  /** All threads share this array. Its one element is 1 once the node has been told to stop. */
  readonly stopping: Int32Array
  readonly version: string
  /** The settings that must be equal on all nodes. */
  readonly settings: readonly Setting[]
  /** Shared by all threads. Use it through `NodeActivity`. */
  readonly activity: Int32Array
  readonly tree: NodeActorOptions
  /** The kinds in the config's actor files. */
  readonly configured: readonly KindManifest[]
  readonly deployed: {
    /** Updated in place on each thread, so that a restarted worker starts with the newest. */
    status: CodeStatus
    /** Why this node takes no deployed code. */
    readonly refusal: string | undefined
  }
  readonly data: string
  /** The content of the data directory's `key`. */
  readonly keySeed: string
  readonly storeDirectory: string
  /** False only with `unsafe.noSync`. */
  readonly sync: boolean
  readonly client: { readonly host: string; readonly port: number }
  /** The IP address that `client.host` resolved to at start. */
  readonly clientAddress: string
  /** Undefined for plaintext. */
  readonly tls: CurrentTls | undefined
  readonly compressLinks: boolean
  readonly inviter: InvitingNode
  /** The `host:port` of the HTTP port for clients on this machine. */
  readonly http: string
  /** The `host:port` of each port for clients on other machines. */
  readonly advertised: { readonly client: string; readonly http: string; readonly users?: string }
  /** The members' client URLs as known at start. */
  readonly clientUrls: ClientUrls
  readonly access: NodeConfig['access']
  readonly maxStalenessMs: number
  readonly callsPerSecond: number
  readonly tokens: NodeTokens
  /** Shared by all threads, so that they hash one password at a time. */
  readonly hashLock: BigInt64Array
  /** The memory of the node's `AuthMarker`. */
  readonly authMarker: SharedArrayBuffer
  readonly audit: AuditBufferOptions
  readonly clientLimits: ClientLimits
  readonly allowedOrigins: readonly string[]
  readonly users: NodeConfig['users']
  /** Undefined without `users.port`. */
  readonly usersPort: (ClaimedPort & { readonly maxConnections: number }) | undefined
  readonly logLevel: LogLevel
  readonly faults: boolean
}

/** The ID of Chainfire's Raft group. */
export const CHAINFIRE = groupId('chainfire')

export interface NodeSpecInput {
  readonly config: NodeConfig
  /** Default: none. */
  readonly configured?: readonly KindManifest[]
  readonly identity: Identity
  /** The seed of the node's key pair, in hex. */
  readonly keySeed: string
  readonly clientAddress: string
  readonly maxConnections: ConnectionLimits
  readonly clusterId: BigUint64Array
  readonly clientPort: number
  readonly httpPort: number
  readonly usersPort?: ClaimedPort | undefined
  readonly clientUrls: ClientUrls
  readonly tls: CurrentTls | undefined
  readonly version: string
}

export function buildNodeSpec(input: NodeSpecInput): NodeSpec {
  const { config, identity, clientPort, httpPort, usersPort, clientUrls, tls, version } = input
  const confirmed = identity.cluster && confirmedOf(identity.cluster)
  return {
    cluster: config.cluster.name,
    clusterId: input.clusterId,
    stopping: new Int32Array(new SharedArrayBuffer(4)),
    roster: { current: identity.cluster?.roster, confirmed, diskVersion: identity.diskVersion },
    version,
    settings: clusterSettings(config),
    activity: NodeActivity.counters(config.shards),
    tree: {
      node: nodeName(config.node),
      initialMembers: config.cluster.nodes.map(nodeName),
      groups: replicatedGroups(config, confirmed),
      ...layoutOf(config),
      incarnation: identity.incarnation,
      publicKey: identity.publicKey,
      rejoin: identity.rejoined,
      ...actorSettingsOf(config),
      hasDeployer: true,
      ...(config.access === 'iam' && { audit: auditOptions(config, input.keySeed) }),
    },
    audit: auditBufferOptions(config),
    configured: input.configured ?? [],
    deployed: deployedOf(config),
    data: config.data,
    keySeed: input.keySeed,
    storeDirectory: `${config.data}/store`,
    sync: !config.unsafe.noSync,
    client: { host: config.client.host, port: clientPort },
    clientAddress: input.clientAddress,
    tls,
    compressLinks: config.links.compress,
    inviter: {
      name: config.node,
      data: config.data,
      links: config.links,
      tls: config.tls,
      secret: [config.cluster.secret].flat()[0] as string,
    },
    http: localAddress(config.http.host, httpPort),
    advertised: {
      client: advertisedAddress({ ...config.client, port: clientPort }, config.links.host),
      http: advertisedAddress({ ...config.http, port: httpPort }, config.links.host),
      ...(usersPort && { users: advertisedAddress(usersPort, config.links.host) }),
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
    hashLock: createHashLock(),
    authMarker: new AuthMarker().memory,
    allowedOrigins: config.client.allowedOrigins,
    users: config.users,
    usersPort: usersPort && { ...usersPort, maxConnections: input.maxConnections.users },
    clientLimits: { ...clientLimits(config), maxConnections: input.maxConnections.client },
    logLevel: config.log.level,
    faults: config.debug.faults,
  }
}

/** The parts of a spec that a reload of the config can change. */
export type LiveSettings = ReturnType<typeof liveSettingsOf>

export function liveSettingsOf(config: NodeConfig) {
  const { maxTxnOps, maxWatchers, slowMs } = clientLimits(config)
  return {
    spec: { logLevel: config.log.level, callsPerSecond: config.iam.callsPerSecond },
    clientLimits: { maxTxnOps, maxWatchers, slowMs },
    groupLimits: groupLimits(config),
    audit: auditBufferOptions(config),
    flare: flareOptions(config),
  }
}

/** Changes the spec's objects in place, because the components of the thread hold references to them. */
export function applyLiveSettings(spec: NodeSpec, settings: LiveSettings): void {
  Object.assign(spec, settings.spec)
  Object.assign(spec.clientLimits, settings.clientLimits)
  Object.assign(spec.tree.limits, settings.groupLimits)
  Object.assign(spec.audit, settings.audit)
  if (spec.tree.flare === undefined || settings.flare === undefined) return
  Object.assign(spec.tree.flare, { labels: settings.flare.labels })
  Object.assign(spec.tree.flare.placement, settings.flare.placement)
}

function deployedOf({ actors, deploy, flare }: NodeConfig): NodeSpec['deployed'] {
  const status = { running: actors.length === 0 ? -1 : 0, hasFailed: false }
  const key = !deploy.enabled ? 'deploy' : !flare.enabled && 'flare'
  const refusal = key ? `${key}.enabled is false in the config of this node` : undefined
  return { status, refusal }
}

/** Audit records buffered per thread, which amounts to a few megabytes. */
const AUDIT_BUFFER_RECORDS = 8_192

const auditBufferOptions = ({ audit }: NodeConfig): AuditBufferOptions => ({
  allowsEvery: audit.allows,
  whenFull: audit.whenFull,
  capacity: AUDIT_BUFFER_RECORDS,
})

function auditOptions({ audit }: NodeConfig, keySeed: string): AuditOptions {
  const signingSeed = new Uint8Array(Buffer.from(keySeed, 'hex'))
  return { ...AUDIT_DEFAULTS, keepBytes: audit.keepBytes, signingSeed }
}

/** A store hosts none of these groups. A node without a roster is an initial member, and so a voter. */
export function replicatedGroups(
  { node, debug }: NodeConfig,
  roster: Roster | undefined,
): readonly GroupId[] {
  if (roster !== undefined && !replicasOf(roster).includes(nodeName(node))) return []
  const extra = Array.from({ length: debug.groups }, (_, i) => groupId(`g${i + 1}`))
  return [CHAINFIRE, SYSTEM, ...extra]
}

function clientLimits({ limits, log, raft }: NodeConfig): ClientLimits {
  const { maxRequestBytes, maxResponseBytes, maxTxnOps, maxWatchers, maxConcurrentStreams } = limits
  const { slowMs } = log
  return {
    ...ETCD_LIMITS,
    maxRequestBytes,
    maxResponseBytes,
    maxTxnOps,
    maxWatchers,
    maxConcurrentStreams,
    slowMs,
    watchBufferBytes: SIZING.scale(ETCD_LIMITS.watchBufferBytes),
    lockWaitBytes: SIZING.scale(ETCD_LIMITS.lockWaitBytes),
    // Links and disks are no faster with a shorter timeout.
    electionMs: Math.max(ETCD_LIMITS.electionMs, raft.electionTicks * raft.tickMs),
  }
}
