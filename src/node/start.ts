/**
 * The one place where a node is put together: directory, ports, store, shards, doors, links, pages, and
 * the way back. Throws `NodeRefused` for what its user can mend.
 */

import { join } from 'node:path'
import { tryUpdateFile } from '../base/best-effort.ts'
import type { Log } from '../base/ports/log.ts'
import type { SwarmLinks } from '../net/swarm/swarm-links.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { serve } from '../rpc/http/page.ts'
import { Listener } from '../rpc/listener.ts'
import { NodeShards } from '../runtime/threads/node-shards.ts'
import { StoreOpenError } from '../storage/level/level-store.ts'
import { findLogDamage } from '../storage/level/log-check.ts'
import { CERTIFICATES, Certificates, readIdentity } from './certificates.ts'
import { advertisedAddress, localAddress } from './config/addresses.ts'
import { ownFile } from './config/own-files.ts'
import type { NodeConfig } from './config/schema.ts'
import { releaseDataDirectory, writeAtomically } from './data-directory.ts'
import { connectionLimits, openFileLimit } from './descriptors.ts'
import { MEMBERS } from './door.ts'
import { closeAudit, type Guard } from './guard.ts'
import { handOver, handOverRegions } from './hand-over.ts'
import { NodeLinks } from './links.ts'
import { MemberBook } from './members.ts'
import { type JoinOptions, NodeMembership } from './membership.ts'
import { nodePages, pagesGuard } from './pages.ts'
import { makeParts, type NodeParts, openTelemetry } from './parts.ts'
import { createPrivateFiles, restrictDataDirectory } from './permissions.ts'
import { type NodePlan, planNode } from './plan.ts'
import { claimPort, resolveListenHost } from './ports.ts'
import { NodeRefused } from './refused.ts'

export interface StartOptions extends JoinOptions {
  readonly version: string
}

export interface RunningNode {
  /** Hands leadership over, answers what is under way, flushes, closes; the store last. */
  stop(): Promise<void>
  /** Looks for new certificates at once; a node without TLS has none. */
  readonly renew: (() => void) | undefined
}

/** The exit code of a node that must not go on. */
const FATAL = 70
/** The exit code of a node whose user can mend what is wrong. */
const REFUSED = 1

export async function startNode(file: NodeConfig, options: StartOptions): Promise<RunningNode> {
  createPrivateFiles()
  const maxConnections = connectionLimits(openFileLimit(), file.shards)
  const telemetry = openTelemetry(file.log.level, file.node, 0)
  const { log } = telemetry
  const membership = new NodeMembership(file, options, log)
  const { config, directory } = membership
  const clientAddress = await resolveListenHost('client', config.client.host)
  const httpAddress = await resolveListenHost('http', config.http.host)
  const clientPort = await claimPort('client', clientAddress, config.client.port)
  const httpPort = await claimPort('http', httpAddress, config.http.port)
  const tls = config.tls && { identity: readIdentity(config.tls) }
  const advertised = advertisedAddress({ ...config.client, port: clientPort }, config.links.host)
  const members = new MemberBook(join(config.data, 'members.json'), config.cluster.nodes, {
    [config.node]: `${tls ? 'https' : 'http'}://${advertised}`,
  })
  const plan = planNode({
    config,
    identity: directory.identity,
    keySeed: directory.keySeed,
    clientAddress,
    maxConnections,
    clusterId: membership.clusterId,
    clientPort,
    httpPort,
    clientUrls: members.urls,
    tls,
    version: options.version,
  })
  const nodeLinks = new NodeLinks({
    membership,
    clientUrl: members.urls[config.node] ?? '',
    log,
    exit: (reason) => endWith(log, reason, REFUSED),
  })
  const links = await nodeLinks.open()
  // The old store stays in place until the cluster has answered.
  if (options.rejoin) await nodeLinks.joined
  // It will not wait for any peer, so this is the last chance to notice that it is in the wrong cluster.
  if (membership.admission.isSoleMember) await links.probed
  const parts = makeParts(plan, 0, telemetry)
  const shards = await startShards(plan, parts)
  shards.attach(links)
  nodeLinks.deliverTo({
    up: (peer) => {
      if (members.learn(peer.name, peer.clientUrl, log))
        void shards.requestAll(MEMBERS, members.urls)
      shards.up(peer)
    },
    down: (peer) => shards.down(peer),
    frame: (peer, lane, frame) => shards.frame(peer, lane, frame),
  })
  const guard = pagesGuard({ plan, parts, shards })
  const pages = serve(nodePages({ plan, parts, shards, links }, guard), parts.log)
  const http = await Listener.open({
    host: httpAddress,
    port: httpPort,
    reusePort: false,
    tls: config.http.tls ? tls?.identity : undefined,
    pages,
    slots: new ConnectionSlots({ ...parts, port: 'http', limit: maxConnections.http }),
  })
  const certificates = watchCertificates({ config, plan, shards, http, log: parts.log })
  announce(config, plan, links, parts.log)
  return {
    renew: certificates && (() => certificates.look()),
    stop: () =>
      stopNode({ config, plan, shards, links, http, guard, certificates, log: parts.log }),
  }
}

type Watched = Pick<Running, 'config' | 'plan' | 'shards' | 'http' | 'log'>

function watchCertificates({ config, plan, shards, http, log }: Watched): Certificates | undefined {
  if (config.tls === undefined || plan.tls === undefined) return undefined
  return new Certificates({
    tls: config.tls,
    current: plan.tls,
    log,
    renewed(identity) {
      void shards.requestAll(CERTIFICATES, identity)
      http.renew(identity)
    },
  })
}

async function startShards(plan: NodePlan, parts: NodeParts): Promise<NodeShards> {
  restrictDataDirectory(plan.data, parts.log)
  refuseDamage(plan, parts.log)
  try {
    return await NodeShards.start({
      node: plan.tree.node,
      workers: plan.tree.workers,
      module: { filename: ownFile('src/node/worker.ts'), name: 'runShard' },
      config: plan,
      deps: parts,
      faults: plan.faults,
      fatal: (reason) => endWith(parts.log, reason, FATAL),
    })
  } catch (error) {
    if (error instanceof StoreOpenError) throw new NodeRefused(error.message)
    throw error
  }
}

/** Before LevelDB opens its log: it would drop what is damaged and say nothing. */
function refuseDamage({ storeDirectory: directory, sync }: NodePlan, log: Log): void {
  // An unsynced log can have holes anywhere after a power cut.
  const damage = sync ? findLogDamage(directory) : undefined
  if (damage === undefined) return
  const { file, offset, acknowledged } = damage
  const what = `${join(directory, file)} has a damaged record at byte ${offset}`
  if (acknowledged) throw new NodeRefused(`${what}; start with --rejoin to come back empty`)
  log.warn({ file, at: offset }, 'the last write was torn, as by a power cut, and is dropped')
}

/** Tells whoever waits for this node, by a record and by a file, where it is. */
function announce({ data }: NodeConfig, plan: NodePlan, { address }: SwarmLinks, log: Log): void {
  const ready = {
    client: localAddress(plan.client.host, plan.client.port),
    http: plan.http,
    links: localAddress(address.host, address.port),
    advertised: plan.advertised,
    pid: process.pid,
  }
  const file = join(data, 'ready.json')
  tryUpdateFile(file, log, () => writeAtomically(file, `${JSON.stringify(ready)}\n`))
  if (plan.access === 'open')
    log.warn({}, 'access is open: whoever reaches a port may do everything')
  log.info(ready, 'ready')
}

interface Running {
  readonly config: NodeConfig
  readonly plan: NodePlan
  readonly shards: NodeShards
  readonly links: SwarmLinks
  /** The HTTP port. */
  readonly http: Listener
  /** Of the HTTP port. */
  readonly guard: Guard
  readonly certificates: Certificates | undefined
  readonly log: Log
}

async function stopNode(running: Running): Promise<void> {
  const { config, plan, shards, links, http, guard, certificates, log } = running
  certificates?.close()
  const { node, groups, flare } = plan.tree
  if (flare !== undefined) await handOverRegions(shards.external, node, shards, links)
  await handOver(shards.external, node, groups, links)
  // What was decided there is on record before the shards, which keep it, end.
  await http.close(0)
  await closeAudit(guard)
  await shards.stop()
  await links.close()
  tryUpdateFile(join(config.data, 'lock'), log, () => releaseDataDirectory(config.data))
  log.info({}, 'stopped')
}

/** One line, and no more of this node. */
function endWith(log: Log, reason: string, code: number): never {
  log.error({ fatal: true }, reason)
  process.exit(code)
}
