/**
 * `Links` over hyperswarm. Each member listens on one UDP port, discovers the others through the bootstrap addresses
 * and its peers, and keeps one link to each. See docs/internals/links.md.
 *
 * A peer rejected for its secret, cluster or identity is logged and redialed after 5 s, without a link event.
 */

import { randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { type Bytes, EMPTY } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import type { Log } from '../../base/ports.ts'
import { VERSIONS } from '../../base/versions.ts'
import type {
  LinkFailure,
  LinkLane,
  LinkPeer,
  Links,
  NetworkReport,
  PeerIdentity,
} from '../link.ts'
import { BootstrapAddresses } from './bootstrap-addresses.ts'
import { Connector } from './connector.ts'
import { type Contact, Contacts, type DialOutcome, REJECTION_BACKOFF_MS } from './contacts.ts'
import { PeerDiscovery } from './discovery.ts'
import {
  Dialer,
  formatEndpoint,
  type OpenEndpoint,
  openEndpoint,
  parseEndpoint,
  Servers,
  sameEndpoint,
} from './endpoint.ts'
import { type Introduction, MAX_KNOWN_PEERS } from './handshake.ts'
import type { Endpoint, KeyPair } from './hyperswarm-types.ts'
import {
  bulkKeys,
  createDialKeys,
  joinKeys,
  joinTokenOf,
  probeKeys,
  proveKey,
  raftKeys,
  rendezvousKeys,
  topicOf,
} from './identity.ts'
import { Lane } from './lane.ts'
import { type LinkPort, WILDCARD_HOST } from './link-port.ts'
import { OutsideDht } from './outside-dht.ts'
import { ProbeServer } from './probe.ts'
import { type Session, type SessionEvents, Sessions } from './session.ts'
import type { CachedPeer, Rejection, SwarmOptions } from './swarm-options.ts'
import { Traversal } from './traversal.ts'

export interface SwarmLinks extends Links {
  /** The bound address, with the actual port if 0 was requested. */
  readonly address: Endpoint
  readonly faults: LinkFaults
  /** Resolves when every bootstrap address has answered a handshake or timed out once. */
  readonly probed: Promise<void>
  /** Dials all unlinked peers now, because this node's greeting has changed. */
  redial(): void
  network(): NetworkReport
  /** Starts to accept the connections of nodes that redeem a ticket. They are not authenticated. */
  acceptJoiners(onLane: (lane: Lane) => void): void
  /** Replaces the bootstrap addresses, which are given as `host:port`. Existing links stay. */
  setBootstrap(entries: readonly string[]): void
  /** Dials these nodes too, and forgets all others that have no link. */
  setMembers(members: readonly Contact[]): void
}

/** Binds the port and starts connecting. Rejects with a message for the operator if it cannot listen. */
export async function openSwarmLinks(options: SwarmOptions): Promise<SwarmLinks> {
  assert(options.secrets.length > 0, 'links need at least one cluster secret')
  const bootstrap = options.bootstrap.map(parseEndpoint)
  const addresses = new BootstrapAddresses(bootstrap, options.log, options.lookup)
  // First, so that the lookup of `host` does not queue behind slow bootstrap names.
  const endpoint = await openEndpoint(options.host, options.port)
  warnIfUnbound(endpoint, options.log)
  await addresses.start()
  const links = new HyperswarmLinks(options, endpoint, addresses)
  links.start(bootstrap)
  return links
}

/** A socket that is bound to one address does not follow the machine to another, and reports no error. */
function warnIfUnbound({ dht, address: { host } }: OpenEndpoint, log: Log): void {
  if (host === WILDCARD_HOST || host.startsWith('127.')) return
  dht.on('network-change', (interfaces) => {
    if (interfaces.some((own) => own.host === host)) return
    log.warn(
      { host },
      'links.host is no longer an address of this machine; set it to 0.0.0.0 to follow changes',
    )
  })
}

/** Covers all connections to one peer. */
interface PeerRecord {
  sentBytes: number
  receivedBytes: number
  droppedFrames: number
  failure?: LinkFailure
}

const NO_ANSWER = {
  cause: 'no-answer',
  reason: 'no answer at any address, and no member can relay',
} as const
/** How long a peer that must wait stays a neighbor. Its next handshake comes sooner. */
const WAITING_NEIGHBOR_MS = 3_000
/** Links that close sooner are redialed with backoff, so that a repeatedly rejected peer does not spin. */
const STABLE_LINK_MS = 1_000
/** In 5 s. An unauthenticated client can dial from any number of ports. */
export const MAX_LOGGED_REJECTIONS = 16

class HyperswarmLinks implements SwarmLinks {
  readonly address: Endpoint
  readonly faults: Faults
  readonly #options: SwarmOptions
  #addresses: BootstrapAddresses
  readonly #port: LinkPort
  readonly #dialer: Dialer
  readonly #servers: Servers
  readonly #sessions: Sessions
  readonly #contacts: Contacts
  readonly #discovery: PeerDiscovery
  readonly #connector: Connector
  readonly #outside: OutsideDht | undefined
  readonly #traversal: Traversal
  readonly #records = new Map<NodeName, PeerRecord>()
  readonly #raftKeys: KeyPair
  readonly #bulkKeys: KeyPair
  readonly #bootId = randomBytes(16).toString('hex')
  readonly #lastLoggedMs = new Map<string, number>()
  probed = Promise.resolve()
  #closed = false

  constructor(options: SwarmOptions, endpoint: OpenEndpoint, addresses: BootstrapAddresses) {
    const { dht, address } = endpoint
    const connected = (publicKey: string) => this.#sessions.withKey(publicKey) !== undefined
    this.#options = options
    this.#addresses = addresses
    this.address = address
    this.#raftKeys = raftKeys(options.identity.seed)
    this.#bulkKeys = bulkKeys(options.identity.seed)
    this.#port = endpoint.port
    this.#dialer = new Dialer(dht)
    this.#servers = new Servers(dht, (stream, purpose) => {
      void this.#connector.accept(new Lane(stream, 'inbound'), purpose)
    })
    this.#outside = options.dht
      ? new OutsideDht(options.dht, address.host, options.secrets)
      : undefined
    this.#traversal = new Traversal({
      endpoint,
      dialer: this.#dialer,
      outside: this.#outside,
      random: options.random,
      serverKeys: { raft: this.#raftKeys, bulk: this.#bulkKeys },
      isConnected: connected,
      onLane: (lane, purpose) => void this.#connector.accept(lane, purpose),
      onFound: (publicKey, [seenAt]) => seenAt && this.#contacts.suggest(publicKey, seenAt),
      onPeerVerdict: () => this.#savePeers(),
    })
    endpoint.port.isKnownHost = (host) =>
      this.#contacts.all().some((contact) => contact.addresses.some((at) => at.host === host))
    this.#sessions = new Sessions(options.clock)
    this.#contacts = new Contacts(options.identity.publicKey, options.random, {
      dial: (contact) => this.#dial(contact),
      connected,
      detoured: (publicKey) =>
        (this.#sessions.withKey(publicKey)?.raft.route.type ?? 'port') !== 'port',
    })
    this.#discovery = new PeerDiscovery(options.random, {
      self: address,
      resolve: (entry) => this.#addresses.addressesOf(entry),
      probe: (target) => this.#probe(target),
      isLinked: (target) => this.#isLinked(target),
      onContact: (contact) => this.#contacts.add(contact),
    })
    this.#connector = this.#createConnector()
    this.faults = new Faults((peer, { incoming, outgoing }) => {
      this.#sessions.get(peer)?.block(incoming, outgoing)
    })
  }

  start(bootstrap: readonly Endpoint[]): void {
    const { secrets, cluster, peerCache } = this.#options
    this.#servers.listen(this.#raftKeys, this.#bulkKeys, rendezvousKeys())
    const probes = new ProbeServer(this.#options)
    this.#servers.serve(probeKeys(), (stream) => void probes.accept(new Lane(stream, 'inbound')))
    for (const { name, publicKey, host, port } of peerCache?.known ?? []) {
      this.#recordOf(name)
      this.#contacts.add({ name, publicKey, addresses: [{ host, port }] })
    }
    this.probed = this.#discovery.probeAll(bootstrap)
    const outside = this.#outside
    if (outside === undefined) return
    outside.listen({ raft: this.#raftKeys, bulk: this.#bulkKeys }, (stream, lane) => {
      void this.#connector.accept(new Lane(stream, 'inbound', { type: 'dht' }), lane)
    })
    for (const secret of secrets) {
      this.#discovery.announce(outside, this.#raftKeys, topicOf(secret, cluster))
    }
  }

  send(to: NodeName, lane: LinkLane, frame: Bytes): boolean {
    const session = this.#sessions.get(to)
    const traffic = this.#recordOf(to)
    if (session?.send(lane, frame) !== true) {
      traffic.droppedFrames++
      return false
    }
    traffic.sentBytes += frame.length
    return true
  }

  reject(peer: NodeName, reason: string): void {
    this.#sessions.get(peer)?.end(`rejected: ${reason}`)
  }

  redial(): void {
    this.#contacts.redial()
  }

  setMembers(members: readonly Contact[]): void {
    const keys = new Set(members.map(({ publicKey }) => publicKey))
    for (const { publicKey } of this.#contacts.all()) {
      if (!keys.has(publicKey) && !this.#sessions.withKey(publicKey))
        this.#contacts.remove(publicKey)
    }
    const names = new Set(members.map(({ name }) => name))
    for (const name of this.#records.keys()) {
      if (!names.has(name) && !this.#sessions.get(name)) this.#records.delete(name)
    }
    const known = new Map(this.#contacts.all().map((contact) => [contact.publicKey, contact]))
    for (const member of members) {
      const [address] = member.addresses
      if (member.name !== undefined && member.name !== this.#options.node)
        this.#recordOf(member.name)
      // An address at which the member was seen takes precedence.
      if (!known.get(member.publicKey)?.addresses.length) this.#contacts.add(member)
      else if (address !== undefined) this.#contacts.suggest(member.publicKey, address)
    }
    this.#savePeers()
  }

  acceptJoiners(onLane: (lane: Lane) => void): void {
    this.#servers.serve(joinKeys(), (stream) => onLane(new Lane(stream, 'inbound')))
    for (const token of this.#options.secrets.map(joinTokenOf)) {
      this.#outside?.listenForJoiners(token, this.#raftKeys.publicKey, (stream) =>
        onLane(new Lane(stream, 'inbound', { type: 'dht' })),
      )
    }
  }

  setBootstrap(entries: readonly string[]): void {
    const bootstrap = entries.map(parseEndpoint)
    this.#addresses.close()
    this.#addresses = new BootstrapAddresses(bootstrap, this.#options.log, this.#options.lookup)
    void this.#addresses.start()
    void this.#discovery.probeAll(bootstrap)
  }

  peers(): readonly LinkPeer[] {
    const contacts = new Map(this.#contacts.all().map((contact) => [contact.name, contact]))
    return [...this.#records].map(([name, { failure, ...traffic }]) => {
      const session = this.#sessions.get(name)
      const address = session?.raft.remoteAddress ?? contacts.get(name)?.addresses[0]
      const row = { name, ...traffic, ...(address && { address: formatEndpoint(address) }) }
      if (!session?.up) return { ...row, connected: false, ...(failure && { failure }) }
      const key = session.peer.publicKey
      const reachable = this.#isReachable(key)
      return { ...row, connected: true, reachable, ...this.#traversal.describe(key, session.raft) }
    })
  }

  network(): NetworkReport {
    const { reachability } = this.#traversal
    return {
      nat: reachability.natType(),
      addresses: reachability.addresses().map(formatEndpoint),
      dht: this.#outside !== undefined,
      bootstrap: this.#discovery.report(),
    }
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#addresses.close()
    this.#discovery.close()
    this.#contacts.close()
    this.#sessions.close()
    this.#dialer.close()
    this.#port.destroyStreams()
    await Promise.all([this.#servers.close(), this.#outside?.close()])
  }

  async #dial({ publicKey, name, addresses }: Contact): Promise<DialOutcome> {
    const lane = await this.#traversal.dialRaft(publicKey, addresses)
    if (lane === undefined || this.#closed) {
      this.#recordFailure(name, NO_ANSWER)
      return 'failed'
    }
    const { outcome, session, bulkKey, failure } = await this.#connector.connectRaft(lane)
    if (failure !== undefined) this.#recordFailure(name, failure)
    if (session === undefined || bulkKey === undefined) return outcome
    const bulk = await this.#traversal.dialBulk(lane, publicKey, bulkKey)
    if (bulk !== undefined) await this.#connector.connectBulk(bulk, session)
    if (session.up) return 'connected'
    session.end('cannot open the bulk lane')
    return 'failed'
  }

  async #probe(target: Endpoint): Promise<LinkFailure | undefined> {
    const lane = await this.#dialer.dial(rendezvousKeys().publicKey, createDialKeys(), [target])
    const failure = lane
      ? await this.#connector.probe(lane)
      : { ...NO_ANSWER, reason: `no answer at ${formatEndpoint(target)}` }
    return failure && { ...failure, atMs: this.#options.clock.wallMs() }
  }

  #recordOf(name: NodeName): PeerRecord {
    let record = this.#records.get(name)
    if (record === undefined) {
      record = { sentBytes: 0, receivedBytes: 0, droppedFrames: 0 }
      this.#records.set(name, record)
    }
    return record
  }

  /** Adds no row, so that a node that never was a peer is not listed. */
  #recordFailure(name: NodeName | undefined, { cause, reason }: Omit<LinkFailure, 'atMs'>): void {
    const record = name && this.#records.get(name)
    if (record) record.failure = { cause, reason, atMs: this.#options.clock.wallMs() }
  }

  #isReachable(publicKey: string): boolean {
    return this.#traversal.reachability.statusOf(publicKey)?.verdict === 'reachable'
  }

  /** Before there is a cluster, keeps the lane to a peer that must wait, for signals only. */
  #onWaiting(lane: Lane, peer: PeerIdentity): boolean {
    const { isBootstrapping, admit } = this.#options
    if (isBootstrapping?.() !== true || lane.remoteAddress === undefined) return false
    const admission = admit(peer)
    if (admission.type !== 'wait' || admission.untrusted) return false
    this.#traversal.neighbors.add(peer.name, peer.publicKey, lane)
    setTimeout(() => lane.close('still waiting'), WAITING_NEIGHBOR_MS).unref()
    return true
  }

  #isLinked(target: Endpoint): boolean {
    return this.#contacts
      .all()
      .some(
        ({ publicKey, addresses }) =>
          addresses.some((address) => sameEndpoint(address, target)) &&
          this.#sessions.withKey(publicKey) !== undefined,
      )
  }

  #createConnector(): Connector {
    const { secrets, versions, clock, admit, greeting } = this.#options
    return new Connector({
      handshake: {
        secrets,
        versions: versions ?? VERSIONS,
        introduction: this.#buildIntroduction(),
      },
      proveKey: (lane) => proveKey(this.#options.identity.seed, lane.handshakeHash, lane.initiator),
      sessions: this.#sessions,
      greeting,
      knownPeers: () => this.#knownPeers().slice(-MAX_KNOWN_PEERS),
      onSuggestion: ({ publicKey, host, port }) =>
        this.#contacts.suggest(publicKey, { host, port }),
      admit,
      now: () => clock.monotonicMs(),
      events: this.#sessionEvents(),
      onContact: (contact) => this.#contacts.add(contact),
      onNotAdmitted: (publicKey) => {
        // A rejected copy of a linked node has that node's key.
        if (this.#sessions.withKey(publicKey) !== undefined) return
        if (this.#contacts.remove(publicKey)) this.#savePeers()
      },
      onRejected: (rejection) => this.#onRejected(rejection),
      onWaiting: (lane, peer) => this.#onWaiting(lane, peer),
      isBlocked: ({ name }) => this.faults.has(name),
    })
  }

  #buildIntroduction(): Introduction {
    const { cluster, node, identity, shards, userThreads, clientUrl } = this.#options
    return {
      cluster,
      name: node,
      publicKey: identity.publicKey,
      incarnation: identity.incarnation,
      bootId: this.#bootId,
      shards,
      userThreads,
      clientUrl,
      ...this.address,
      bulkKey: this.#bulkKeys.publicKey.toString('hex'),
      keyProof: EMPTY,
      ticket: '',
      greeting: EMPTY,
      peers: [],
    }
  }

  #sessionEvents(): SessionEvents {
    const { events, log } = this.#options
    return {
      onUp: ({ peer, raft }) => {
        const relay = raft.route.type === 'relay' ? raft.route.name : undefined
        log.info({ peer: peer.name, relay }, 'link is up')
        this.#recordOf(peer.name)
        this.#traversal.neighbors.add(peer.name, peer.publicKey, raft)
        this.#contacts.removeStaleKeys(peer.name, peer.publicKey)
        this.#savePeers()
        events.up(peer)
      },
      onFrame: ({ peer }, lane, frame) => {
        this.#recordOf(peer.name).receivedBytes += frame.length
        events.frame(peer, lane, frame)
      },
      onDelayed: ({ peer }) => events.delayed?.(peer),
      onEnd: (session, reason, wasUp) => this.#onSessionEnd(session, reason, wasUp),
    }
  }

  #onSessionEnd(session: Session, reason: string, wasUp: boolean): void {
    const { peer } = session
    this.#sessions.remove(session)
    this.#recordFailure(peer.name, { cause: 'closed', reason })
    if (wasUp) {
      this.#options.log.warn({ peer: peer.name, reason }, 'link is down')
      this.#options.events.down(peer, reason)
    }
    const wasStable =
      wasUp && this.#options.clock.monotonicMs() - session.openedAtMs > STABLE_LINK_MS
    this.#contacts.onDisconnect(peer.publicKey, wasStable)
  }

  #onRejected(rejection: Rejection): void {
    this.#logRejection(rejection)
    this.#recordFailure(rejection.name, rejection)
    this.#options.onRejected?.(rejection)
  }

  /** Logs at most once per address in 5 s, since both ends keep dialing. */
  #logRejection(rejection: Rejection): void {
    const now = this.#options.clock.monotonicMs()
    for (const [source, loggedMs] of this.#lastLoggedMs)
      if (now - loggedMs >= REJECTION_BACKOFF_MS) this.#lastLoggedMs.delete(source)
    const { host, port } = rejection.address ?? {}
    const source = `${host}:${port}`
    if (this.#lastLoggedMs.has(source)) return
    if (!rejection.outbound && this.#lastLoggedMs.size >= MAX_LOGGED_REJECTIONS) return
    this.#lastLoggedMs.set(source, now)
    this.#options.log.warn(rejection, 'a link was refused')
  }

  #savePeers(): void {
    this.#options.peerCache?.save(this.#knownPeers())
  }

  #knownPeers(): CachedPeer[] {
    const peers: CachedPeer[] = []
    for (const { name, publicKey, addresses } of this.#contacts.all()) {
      const target = addresses[0]
      if (name !== undefined && target)
        peers.push({ name, publicKey, ...target, reachable: this.#isReachable(publicKey) })
    }
    return peers
  }
}

type Direction = 'in' | 'out' | 'both'

interface Blocked {
  readonly incoming: boolean
  readonly outgoing: boolean
}

/** Network fault injection for tests and `debug.faults`. */
export interface LinkFaults {
  /** Drops all traffic to the peer (`out`), from it (`in`), or both. */
  block(peer: NodeName, direction: Direction): void
  unblock(peer: NodeName): void
}

const NOT_BLOCKED: Blocked = { incoming: false, outgoing: false }

class Faults implements LinkFaults {
  readonly #blocked = new Map<NodeName, Blocked>()
  readonly #onChange: (peer: NodeName, blocked: Blocked) => void

  constructor(onChange: (peer: NodeName, blocked: Blocked) => void) {
    this.#onChange = onChange
  }

  block(peer: NodeName, direction: Direction): void {
    const before = this.#blocked.get(peer) ?? NOT_BLOCKED
    const blocked = {
      incoming: before.incoming || direction !== 'out',
      outgoing: before.outgoing || direction !== 'in',
    }
    this.#blocked.set(peer, blocked)
    this.#onChange(peer, blocked)
  }

  unblock(peer: NodeName): void {
    this.#blocked.delete(peer)
    this.#onChange(peer, NOT_BLOCKED)
  }

  has(peer: NodeName): boolean {
    return this.#blocked.has(peer)
  }
}
