/** Starts and stops a node: data directory, ports, links, shards and servers. */

import { once } from 'node:events'
import { flushCompileCache } from 'node:module'
import { join } from 'node:path'
import { handOverLeadership } from '../actors/failure-detector/hand-over.ts'
import { failureDetectorActor } from '../actors/failure-detector/protocol.ts'
import type { BackupDeps } from '../api/backup/source.ts'
import type { MembershipDeps } from '../api/membership/deps.ts'
import { InviteStore } from '../api/membership/invite-store.ts'
import { tryUpdateFile } from '../base/best-effort.ts'
import type { Log } from '../base/ports.ts'
import type { Exit } from '../core/membership/admission.ts'
import { memberNamed, nodesOf } from '../core/membership/roster.ts'
import type { LinkEvents } from '../net/link.ts'
import type { SwarmLinks } from '../net/swarm/swarm-links.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { serve } from '../rpc/http.ts'
import { Listener } from '../rpc/listener.ts'
import { NodeShards } from '../runtime/threads/node-shards.ts'
import { StoreOpenError } from '../storage/level/level-store.ts'
import { backupDeps, NodeBackups } from './backup/wiring.ts'
import { CERTIFICATES, CertificateWatcher, readTlsIdentity } from './certificates.ts'
import { MEMBERS, membershipDeps } from './client-server.ts'
import { ClientUrlStore } from './cluster/client-urls.ts'
import { waitForFormerPeers, warnOfOutgrownConfig } from './cluster/first-node.ts'
import { shareLinks } from './cluster/link-channel.ts'
import { NodeLinks } from './cluster/links.ts'
import { type JoinOptions, NodeMembership } from './cluster/membership.ts'
import { shareRoster } from './cluster/roster-channel.ts'
import { localAddress } from './config/addresses.ts'
import { advertisedHosts } from './config/certificate-problems.ts'
import { type NodeConfig, serviceListenersOf } from './config/format.ts'
import { sizingOf } from './config/sizing.ts'
import { assignDeeply, configuredSpec } from './configured-spec.ts'
import { DiagnosticsCollector } from './diagnostics/collector.ts'
import { checkNotRecovering, releaseDataDirectory, writeAtomically } from './disk/data-directory.ts'
import { checkLogDamage } from './disk/log-damage.ts'
import { createPrivateFiles, restrictDataDirectory } from './disk/permissions.ts'
import { watchPaths } from './doctor/path-watch.ts'
import { EXIT_FATAL, logAndExit, NodeError } from './error.ts'
import { httpPortOf } from './http-routes.ts'
import { joinFromConfig } from './join/from-config.ts'
import { serveJoiners } from './join/welcome.ts'
import type { PreparedService, RunningService, StartingNode } from './node-service.ts'
import { connectionLimits, openFileLimit, readFilesOf } from './os/file-limit.ts'
import { claimPort, resolveListenHost } from './os/ports.ts'
import { pageGuard } from './pages.ts'
import { reloadConfig, reportSettings } from './reload.ts'
import { readRevoked, watchRevocations } from './revocation-watcher.ts'
import type { ServiceList } from './service.ts'
import { startServing } from './serving.ts'
import { advertisedPort, buildNodeSpec, type ClaimedPort, type NodeSpec } from './spec.ts'
import { NodeFindings } from './telemetry/node-findings.ts'
import { shardReporter } from './telemetry/report.ts'
import type { ShardReport } from './telemetry/status-report.ts'
import { loadThreadServices, type NodeThread, openTelemetry, setUpThread } from './thread.ts'
import { workerModule } from './worker-module.ts'

export interface StartOptions extends JoinOptions, Pick<StartingNode, 'locate' | 'variablesIn'> {
  /** The config must have been read in their format. */
  readonly services: ServiceList
  readonly version: string
  /** It is set if the node runs inside a user's program. */
  readonly embedding?: Embedding
}

/**
 * What lets a node share its process. It then logs to standard error, and cleans up after itself.
 */
export interface Embedding {
  /** An abort makes the start fail with its reason, if the start is not complete. */
  readonly signal: AbortSignal
  /** True if the library has made up the cluster's secret, so that no older cluster has it. */
  readonly hasMadeSecret: boolean
  /** Is called once the data directory is locked. */
  onLocked(): void
  /** The node must stop. This is called instead of ending the process, and maybe several times. */
  onExit(exit: Exit): void
  /** Rewords a message that advises a flag of `plasma node`. */
  withOwnAdvice(message: string): string
}

export interface RunningNode {
  readonly config: NodeConfig
  readonly spec: NodeSpec
  readonly log: Log
  readonly shards: NodeShards
  readonly links: SwarmLinks
  readonly membership: NodeMembership
  /** With these two, a program can do what the client port offers to commands. */
  readonly membershipDeps: MembershipDeps
  readonly backupDeps: BackupDeps
  /** Calls `listener` whenever the roster has changed, or a link has come up or gone down. */
  onChange(listener: () => void): void
  /**
   * Transfers leadership, completes requests in flight, and closes the servers and then the store.
   */
  stop(): Promise<void>
  /**
   * Applies the config that `load` returns, as far as that needs no restart, and reloads the TLS
   * certificates. Logs the outcome.
   */
  reload(load: () => NodeConfig): Promise<void>
}

/** Throws `NodeError` or `ConfigError` for problems that the operator can fix. */
export async function startNode(file: NodeConfig, options: StartOptions): Promise<RunningNode> {
  const cleanup = new AsyncDisposableStack()
  try {
    return await startParts(file, options, cleanup)
  } catch (error) {
    // A process of its own exits next, which is faster and cannot hang.
    if (options.embedding) await cleanup.disposeAsync()
    throw error
  }
}

/**
 * Each part adds its own end to `cleanup`, so the parts stop in the reverse order of their start.
 */
async function startParts(
  file: NodeConfig,
  options: StartOptions,
  cleanup: AsyncDisposableStack,
): Promise<RunningNode> {
  const { embedding } = options
  const isEmbedded = embedding !== undefined
  createPrivateFiles(isEmbedded ? file : undefined)
  const layout = configuredSpec(file).tree
  const fileLimit = openFileLimit()
  const maxConnections = connectionLimits(fileLimit, layout, file.links.tcp)
  const readFiles = readFilesOf(fileLimit, layout)
  const telemetry = openTelemetry(file.log.level, file.node, 0, isEmbedded)
  const { log } = telemetry
  const services = await loadThreadServices(options.services, layout)
  // Node.js saves compiled code only at a normal exit, but a restart matters most after a crash.
  if (!isEmbedded) flushCompileCache()
  const prepared: PreparedService[] = []
  for (const service of services.node)
    prepared.push((await service.prepare?.({ ...options, ...telemetry, config: file })) ?? {})
  const program = prepared.find((service) => service.program)?.program
  if (!options.rejoin) await joinFromConfig(file, log, program)
  const membership = new NodeMembership(file, options, log, embedding?.onExit)
  const { config, directory } = membership
  cleanup.defer(() => {
    membership.close()
    tryUpdateFile(join(config.data, 'lock'), log, () => releaseDataDirectory(config.data))
  })
  embedding?.onLocked()
  if (!options.rejoin) checkNotRecovering(config.data)
  const client = await claimOwnPort('client', config.client)
  const http = await claimOwnPort('http', config.http)
  const otherPorts = await claimOtherPorts(config)
  const tls = config.tls && {
    identity: { ...readTlsIdentity(config.tls), revoked: readRevoked(config.data) },
  }
  const advertised = advertisedPort(config, 'client', client.port)
  const known = membership.roster === undefined ? [] : nodesOf(membership.roster)
  const members = new ClientUrlStore(join(config.data, 'members.json'), known, {
    [config.node]: advertised && `${tls ? 'https' : 'http'}://${advertised}`,
  })
  const spec = buildNodeSpec({
    config,
    servicesFile: options.services.file,
    identity: directory.identity,
    keySeed: directory.keySeed,
    isEmbedded,
    clientAddress: client.address,
    maxConnections,
    readFiles,
    clusterId: membership.clusterId,
    clientPort: client.port,
    httpPort: http.port,
    otherPorts,
    clientUrls: members.urls,
    tls,
    version: options.version,
  })
  for (const service of prepared)
    assignDeeply(spec, service.specOf?.(config, directory.keySeed) ?? {})
  const nodeLinks = new NodeLinks({
    membership,
    clientUrl: members.urls[config.node] ?? '',
    log,
  })
  const links = await nodeLinks.open()
  // The links close after the threads, which may still send their last replies.
  cleanup.defer(() => nodeLinks.close())
  cleanup.defer(watchPaths(links, log))
  // The old store stays in place until the cluster has responded. A restored node is the only voter
  // of its groups, so it would serve before the cluster is bootstrapped.
  const isRestored = directory.identity.restore !== undefined
  if (options.rejoin || (isRestored && !membership.admission.isSoleMember))
    await unlessAborted(nodeLinks.joined, embedding?.signal)
  // A sole member waits for no peer, so this is its last chance to detect that it is in the wrong
  // cluster.
  const hasMadeSecret = embedding?.hasMadeSecret === true
  if (membership.admission.isSoleMember) {
    const called = waitForFormerPeers(membership, hasMadeSecret)
    await Promise.all([links.probed, unlessAborted(called, embedding?.signal)])
  }
  embedding?.signal.throwIfAborted()
  const rosterAccess = shareRoster(spec, membership, cleanup)
  const linkAccess = shareLinks(spec, links, cleanup)
  const mainDeps = prepared.map(({ actorDeps }) => actorDeps)
  let diagnostics: DiagnosticsCollector | undefined
  const thread = setUpThread({
    services,
    spec,
    shard: 0,
    rosterAccess,
    linkAccess,
    mainDeps,
    diagnostics: () => diagnostics,
    telemetry,
  })
  const shards = await startShards(spec, thread, prepared, embedding)
  cleanup.defer(() => shards.stop())
  shards.attach(links)
  membership.closeServers = () => shards.closeServers()
  const listeners: (() => void)[] = []
  const onChange = (): void => {
    for (const listener of listeners) listener()
  }
  membership.onRoster(onChange)
  nodeLinks.deliverTo(
    linkEvents({ spec, shards, members, log }, () => {
      linkAccess.publish()
      onChange()
    }),
  )
  const { external } = shards
  const serving = await startServing(services.node, {
    ...rosterAccess,
    ...telemetry,
    spec,
    port: 'http',
    shard: 0,
    external,
  })
  // The audit records of the HTTP port are flushed while the shards that store them still run.
  cleanup.defer(() => serving.close())
  const {
    gate,
    thread: { use, records },
  } = serving
  const running: RunningService[] = []
  for (const service of prepared)
    running.push((await service.start?.({ config, spec, membership, shards, gate, use })) ?? {})
  const invites = new InviteStore(records)
  links.acceptJoiners(serveJoiners({ membership, invites, spec, thread, external, program }))
  const findings: NodeFindings = new NodeFindings({
    ...{ spec, external, disk: thread.disk },
    shardReports: shardReporter(spec, shards),
    ofParts: (reports) => [
      ...(certificates?.findings(config.node, (id) => connectionsOfCa(reports, id)) ?? []),
      ...backups.findings(),
      ...running.flatMap((service) => [...(service.findings?.(reports) ?? [])]),
    ],
  })
  cleanup.defer(() => findings.close())
  const slots = new ConnectionSlots({ ...thread, port: 'http', limit: maxConnections.http })
  const { routes, gateway, close, ...reports } = httpPortOf({
    services: services.node,
    serving,
    shards,
    links,
    slots,
    findings,
    disk: thread.disk,
  })
  cleanup.defer(close)
  const formats = () => ({
    clusterVersion: membership.roster?.clusterVersion,
    ...thread.versions(),
  })
  diagnostics = new DiagnosticsCollector({ config, spec, shards, log, formats, ...reports })
  const httpHandler = serve(routes, thread.log, pageGuard(spec))
  const listener = config.http.isClosed
    ? undefined
    : await Listener.open({
        host: http.address,
        port: http.port,
        reusePort: false,
        tls: config.http.tls ? tls?.identity : undefined,
        httpHandler,
        gateway,
        slots,
        memory: thread.memory,
      })
  cleanup.defer(() => listener?.close(0))
  const certificates = watchCertificates({ config, spec, shards, listener, ...telemetry })
  const stopping = new AbortController()
  if (certificates && tls?.identity.ca !== undefined) {
    const onChange = (revoked: readonly string[]) => certificates.revoke(revoked)
    const known = tls.identity.revoked
    void watchRevocations({ records, data: config.data, known, log, onChange }, stopping.signal)
  }
  const backup = backupDeps(serving, thread.activity)
  const backups = new NodeBackups({ config, source: backup, records, ...telemetry })
  cleanup.defer(async () => {
    stopping.abort()
    backups.stop()
    findings.close()
    Atomics.store(spec.stopping, 0, 1)
    certificates?.close()
    await Promise.all([
      ...running.map((service) => service.stop?.()),
      new Promise<void>((resolve) => handOverLeadership(external, spec.tree, resolve)),
    ])
  })
  reportSettings(config, thread.meter)
  warnOfOtherRole(membership, log)
  warnOfOutgrownConfig(file, membership, hasMadeSecret, log)
  announce(config, spec, links, thread.log)
  embedding?.signal.throwIfAborted()
  const parts = { config, spec, shards, links, ...telemetry }
  const restartBackups = () => backups.restart()
  return {
    ...{ ...parts, membership, backupDeps: backup },
    membershipDeps: membershipDeps(serving, () => members.urls, undefined),
    onChange: (listener) => void listeners.push(listener),
    reload: (load) =>
      reloadConfig({ ...parts, services: running, certificates, restartBackups }, load),
    async stop() {
      await cleanup.disposeAsync()
      log.info({}, 'stopped')
    },
  }
}

async function unlessAborted(
  promise: Promise<void>,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (!signal?.aborted) await Promise.race([promise, ...(signal ? [once(signal, 'abort')] : [])])
  signal?.throwIfAborted()
}

type Parts = Pick<RunningNode, 'config' | 'spec' | 'shards' | 'log'>

/** Passes the events of the links on to the shards. */
function linkEvents(
  { spec, shards, members, log }: Omit<Parts, 'config'> & { readonly members: ClientUrlStore },
  onChange: () => void,
): LinkEvents {
  return {
    up: (peer) => {
      if (members.update(peer.name, peer.clientUrl, log))
        void shards.requestSystem(MEMBERS, members.urls)
      shards.up(peer)
      onChange()
    },
    down: (peer) => {
      shards.down(peer)
      onChange()
    },
    frame: (peer, lane, frame) => shards.frame(peer, lane, frame),
    signalLaneChanged: onChange,
    delayed: ({ name }) => {
      for (let shard = 0; shard <= spec.tree.workers; shard++) {
        const detector = failureDetectorActor.ref(spec.tree.node, String(shard))
        shards.external.send(detector, { kind: 'link-delayed', node: name })
      }
    },
  }
}

/** A port that is closed is not bound even for a moment. */
async function claimOwnPort(
  name: string,
  { host, port, isClosed }: { host: string; port: number; isClosed?: true },
): Promise<ClaimedPort> {
  if (isClosed) return { host, address: host, port }
  const address = await resolveListenHost(name, host)
  return { host, address, port: await claimPort(name, address, port) }
}

async function claimOtherPorts(config: NodeConfig): Promise<Record<string, ClaimedPort>> {
  const claimed: Record<string, ClaimedPort> = {}
  for (const [name, listener] of Object.entries(serviceListenersOf(config)))
    claimed[name] = await claimOwnPort(name, listener)
  return claimed
}

function warnOfOtherRole({ config, roster }: NodeMembership, log: Log): void {
  const member = roster && memberNamed(roster, config.node)
  const configured = config.join.role
  if (member === undefined || configured === undefined || configured === member.role) return
  log.warn(
    { role: member.role, configured },
    'join.role is not the role of this node, so checks and simulations of its config are wrong; correct it',
  )
}

const connectionsOfCa = (reports: readonly ShardReport[], id: string): number =>
  reports.reduce((sum, { connectionsByCa }) => sum + (connectionsByCa?.[id] ?? 0), 0)

type CertificateDeps = Parts &
  Pick<NodeThread, 'meter'> & { readonly listener: Listener | undefined }

function watchCertificates({
  config,
  spec,
  shards,
  listener,
  log,
  meter,
}: CertificateDeps): CertificateWatcher | undefined {
  if (config.tls === undefined || spec.tls === undefined) return undefined
  return new CertificateWatcher({
    tls: config.tls,
    current: spec.tls,
    hosts: advertisedHosts(config),
    meter,
    log,
    onReload(identity) {
      void shards.announce(CERTIFICATES, identity)
      listener?.renew(identity)
    },
  })
}

async function startShards(
  spec: NodeSpec,
  thread: NodeThread,
  services: readonly PreparedService[],
  embedding: Embedding | undefined,
): Promise<NodeShards> {
  restrictDataDirectory(spec.data, thread.log)
  checkLogDamage(spec, thread.log)
  const { node, workers, userThreads, hasListenerThread } = spec.tree
  try {
    return await NodeShards.start({
      node,
      workers,
      userThreads,
      hasListenerThread,
      module: workerModule('src/node/worker.ts', 'runShard', sizingOf(spec), workers),
      config: spec,
      deps: thread,
      faults: spec.faults,
      ...Object.assign({}, ...services.map(({ threads }) => threads)),
      fatal: (reason) =>
        logAndExit(thread.log, embedding?.withOwnAdvice(reason) ?? reason, EXIT_FATAL),
    })
  } catch (error) {
    if (error instanceof StoreOpenError) throw new NodeError(error.message)
    throw error
  }
}

/** Publishes the node's addresses in `ready.json` and in the log. */
function announce({ data }: NodeConfig, spec: NodeSpec, { address }: SwarmLinks, log: Log): void {
  const ready = {
    client: spec.client.isClosed ? '' : localAddress(spec.client.host, spec.client.port),
    http: spec.http,
    ...Object.fromEntries(
      Object.entries(spec.otherPorts).map(([name, { host, port }]) => [
        name,
        localAddress(host, port),
      ]),
    ),
    links: localAddress(address.host, address.port),
    advertised: spec.advertised,
    pid: process.pid,
  }
  const file = join(data, 'ready.json')
  tryUpdateFile(file, log, () => writeAtomically(file, `${JSON.stringify(ready)}\n`))
  if (spec.access === 'open' && !spec.isEmbedded)
    log.warn(
      {},
      'access is open; any client that can reach a port may read and write without logging in; to require a login, see docs/guides/security.md',
    )
  log.info(ready, 'ready')
}
