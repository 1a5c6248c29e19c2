/**
 * Collects the facts about a node from its config, its data directory and the network. It changes
 * nothing, so it is safe beside a running node.
 */

import { lookup } from 'node:dns/promises'
import { isIPv4 } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isWildcard } from '../../base/ip.ts'
import { overlaps, VERSIONS } from '../../base/versions.ts'
import { sortedMembers } from '../../core/membership/identity.ts'
import { decodeGreeting } from '../../net/node-profile.ts'
import { addressesToDial, type OwnLinks } from '../../net/swarm/bootstrap-addresses.ts'
import { formatEndpoint, parseEndpoint } from '../../net/swarm/endpoint.ts'
import type { Endpoint } from '../../net/swarm/hyperswarm-types.ts'
import { checkListeners } from '../../net/swarm/listeners.ts'
import { openPeerCache } from '../../net/swarm/peers-file.ts'
import { type NodeReply, Prober } from '../../net/swarm/prober.ts'
import { clusterSettings, tuningSettings } from '../cluster/settings.ts'
import { isLoopback, machineAddresses } from '../config/addresses.ts'
import { advertisedHosts, problemsOfTls } from '../config/certificate-problems.ts'
import type { NodeConfig } from '../config/format.ts'
import { type Identity, inspectDataDirectory, lockHolder } from '../disk/data-directory.ts'
import { NodeError } from '../error.ts'
import type { StatusReport } from '../telemetry/status-report.ts'
import type { AddressFacts, Facts, NodeFacts, ProcessFacts, RemoteNode } from './facts.ts'

/** The node's `/status`, or why it could not be read. */
export interface Status {
  readonly report: StatusReport | undefined
  readonly failure?: string | undefined
}

type Entry = Pick<AddressFacts, 'entry' | 'origin' | 'peer'>

const LOOKUP_TIMEOUT_MS = 5000
/** For one host name, as in the node. */
const MAX_ADDRESSES = 16

/** Takes a few seconds if an address does not answer. Never rejects because of what it finds. */
export async function collectFacts(config: NodeConfig, status: Status): Promise<Facts> {
  const node = nodeFacts(config)
  const process = await processFacts(config, status)
  const hosts = machineAddresses()
  const resolved = await Promise.all(
    entriesOf(config, node, process).map((entry) =>
      resolve(entry, entry.origin === 'links.dht' ? {} : config.links),
    ),
  )
  const ownHosts = isWildcard(config.links.host)
    ? undefined
    : await resolveHost(config.links.host, config.links)
  const isOwn = ({ host, port }: Endpoint): boolean =>
    port === config.links.port &&
    (Array.isArray(ownHosts) ? ownHosts.includes(host) : isLoopback(host) || hosts.includes(host))
  const targets = Map.groupBy(resolved.flat(), ({ address }) => address)
  const prober = new Prober()
  try {
    const addresses = [...targets.values()].map(async (same): Promise<AddressFacts[]> => {
      const [{ endpoint, ...first }] = same as [Target]
      const target = { ...first, peer: same.find(({ peer }) => peer !== undefined)?.peer }
      if (typeof endpoint === 'string') {
        return [{ ...target, result: { type: 'unresolved', error: endpoint } }]
      }
      if (isOwn(endpoint)) return []
      return [{ ...target, ...(await examine(prober, endpoint, target, config)) }]
    })
    return { node, process, hosts, addresses: (await Promise.all(addresses)).flat() }
  } finally {
    await prober.close()
  }
}

function nodeFacts(config: NodeConfig): NodeFacts {
  const { node: name, cluster, links, data } = config
  let identity: Identity | undefined
  let directoryProblem: string | undefined
  try {
    identity = inspectDataDirectory({ path: data, clusterName: cluster.name, node: name })?.identity
  } catch (error) {
    if (!(error instanceof NodeError)) throw error
    directoryProblem = error.message
  }
  const members = identity?.cluster?.members ?? sortedMembers(cluster.nodes)
  return {
    name,
    cluster: cluster.name,
    versions: VERSIONS,
    config: { members, settings: clusterSettings(config) },
    tuning: tuningSettings(config),
    certificateProblems: config.tls ? problemsOfTls(config.tls, advertisedHosts(config)) : [],
    linksHost: links.host,
    key: identity?.publicKey ?? '',
    roster: identity?.cluster?.roster,
    rejoined: identity?.rejoined ?? false,
    directoryProblem,
  }
}

async function processFacts(config: NodeConfig, status: Status): Promise<ProcessFacts> {
  const { report, failure } = status
  // Another node may have taken the HTTP port.
  if (report?.node === config.node && report.cluster === config.cluster.name) {
    return { type: 'running', links: report.links, nat: report.network.nat }
  }
  const pid = lockHolder(config.data)?.pid
  if (pid !== undefined) return { type: 'unresponsive', pid, reason: failure }
  return {
    type: 'stopped',
    listenProblem: await checkListeners(config.links),
  }
}

function entriesOf({ links, data }: NodeConfig, node: NodeFacts, process: ProcessFacts): Entry[] {
  const lastSeen = [
    ...(process.type === 'running' ? process.links : []),
    ...openPeerCache(join(data, 'peers.json')).known.map(({ name, host, port }) => ({
      name,
      address: formatEndpoint({ host, port }),
    })),
    ...(node.roster?.members ?? []).flatMap(({ name, peerUrls }) =>
      peerUrls.map((url) => ({ name, address: /^(?:udp|tcp):\/\/([^/]+)/.exec(url)?.[1] })),
    ),
  ]
  const configured = (origin: Entry['origin'], entries: readonly string[]): Entry[] =>
    entries.map((entry) => ({ entry, origin, peer: undefined }))
  return [
    ...configured('links.bootstrap', links.bootstrap),
    ...lastSeen.flatMap(({ name, address }): Entry[] =>
      address && name !== node.name ? [{ entry: address, origin: 'member', peer: name }] : [],
    ),
    ...configured('links.dht', Array.isArray(links.dht) ? links.dht : []),
  ]
}

interface Target extends Entry {
  readonly address: string
  /** Or the reason why there is none. */
  readonly endpoint: Endpoint | string
}

async function resolve(entry: Entry, own: OwnLinks): Promise<Target[]> {
  const { host, port } = parseEndpoint(entry.entry)
  const hosts = port > 0 && port < 65_536 ? await resolveHost(host, own) : 'PORT'
  if (typeof hosts === 'string') return [{ ...entry, address: entry.entry, endpoint: hosts }]
  return hosts.map((ip) => ({
    ...entry,
    address: formatEndpoint({ host: ip, port }),
    endpoint: { host: ip, port },
  }))
}

/** Returns the addresses that the node would dial, or the reason why there are none. */
async function resolveHost(host: string, own: OwnLinks): Promise<string[] | string> {
  const resolving = lookup(host, { all: true }).then(
    (found) => {
      const all = found.map(({ address }) => address)
      const addresses = addressesToDial(all, own)
      return addresses.length === 0 ? 'IPV6' : addresses.slice(0, MAX_ADDRESSES)
    },
    (error: NodeJS.ErrnoException) => error.code ?? 'ENOTFOUND',
  )
  return Promise.race([resolving, sleep(LOOKUP_TIMEOUT_MS, 'ETIMEOUT', { ref: false })])
}

/** Tries the transports in the order in which the node prefers them. */
async function examine(
  prober: Prober,
  endpoint: Endpoint,
  entry: Entry,
  config: NodeConfig,
): Promise<Pick<AddressFacts, 'result' | 'tcpFailure'>> {
  const overUdp = () => examineUdp(prober, endpoint, entry, config)
  if (!config.links.tcp || entry.origin === 'links.dht') return { result: await overUdp() }
  const tcp = await prober.probeTcp(endpoint, [config.cluster.secret].flat())
  if ('reply' in tcp)
    return { result: { type: 'pong', rttMs: tcp.rttMs, node: tcp.reply && decodeReply(tcp.reply) } }
  const udp = isIPv4(endpoint.host) ? await overUdp() : undefined
  return udp?.type === 'pong' ? { result: udp, tcpFailure: tcp } : { result: tcp }
}

async function examineUdp(
  prober: Prober,
  endpoint: Endpoint,
  { origin }: Entry,
  { client, cluster }: NodeConfig,
): Promise<AddressFacts['result']> {
  // A firewall that drops UDP often lets clients through, and most nodes use the same client port.
  const ping = await prober.ping(endpoint, [endpoint.port, client.port || endpoint.port])
  if (ping.type === 'no-reply') return ping
  if (origin === 'links.dht') return { ...ping, node: undefined }
  const reply = await prober.probe(endpoint, [cluster.secret].flat())
  // An unsupported release may ignore large pings on any path. The doctor would then blame the MTU
  // instead of the version.
  const isUnsupported = reply !== undefined && !overlaps(reply.versions, VERSIONS)
  const dropsLargePackets = !isUnsupported && (await prober.dropsLargePackets(endpoint))
  return { ...ping, node: reply && decodeReply(reply), dropsLargePackets }
}

function decodeReply({ versions, details }: NodeReply): RemoteNode {
  if (details === undefined) return { versions, details }
  const { greeting, ...rest } = details
  const isCompatible = overlaps(versions, VERSIONS)
  try {
    const decoded = isCompatible ? decodeGreeting(greeting) : { profile: undefined }
    return { versions, details: { ...rest, ...decoded } }
  } catch {
    return { versions, details: { ...rest, profile: undefined } }
  }
}
