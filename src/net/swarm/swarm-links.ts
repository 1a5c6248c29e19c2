/**
 * `Links` over hyperswarm. Each member listens on one UDP port, discovers the others through the bootstrap addresses
 * or the cluster's topic, and keeps one link to each. See docs/internals/links.md.
 *
 * A peer rejected for its secret, cluster or identity is logged and redialed after 5 s, without a link event.
 */

import { randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { type Bytes, EMPTY } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { WIRE_VERSIONS } from '../frame.ts'
import type { LinkLane, LinkPeer, Links } from '../link.ts'
import { BootstrapAddresses } from './bootstrap-addresses.ts'
import { Connector } from './connector.ts'
import { type Contact, Contacts, type DialOutcome, REJECTION_BACKOFF_MS } from './contacts.ts'
import { PeerDiscovery } from './discovery.ts'
import { Dialer, openEndpoint, parseEndpoint, Servers, sameEndpoint } from './endpoint.ts'
import { type Introduction, MAX_KNOWN_PEERS } from './handshake.ts'
import type { Dht, Endpoint, KeyPair } from './hyperswarm-types.ts'
import {
  bulkKeys,
  createDialKeys,
  proveKey,
  raftKeys,
  rendezvousKeys,
  topicOf,
} from './identity.ts'
import { Lane } from './lane.ts'
import { type Session, type SessionEvents, Sessions } from './session.ts'
import type { CachedPeer, Rejection, SwarmOptions } from './swarm-options.ts'

type Direction = 'in' | 'out' | 'both'

interface Blocked {
  readonly incoming: boolean
  readonly outgoing: boolean
}

/** Network fault injection for tests and `debug.faults`. */
interface LinkFaults {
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

interface Traffic {
  sentBytes: number
  receivedBytes: number
  droppedFrames: number
}

/** Traffic per peer, summed over all its connections. */
class TrafficCounters {
  readonly #byPeer = new Map<NodeName, Traffic>()

  forPeer(name: NodeName): Traffic {
    let traffic = this.#byPeer.get(name)
    if (traffic === undefined) {
      traffic = { sentBytes: 0, receivedBytes: 0, droppedFrames: 0 }
      this.#byPeer.set(name, traffic)
    }
    return traffic
  }

  rows(connected: (name: NodeName) => boolean): LinkPeer[] {
    return [...this.#byPeer].map(([name, traffic]) => ({
      name,
      connected: connected(name),
      ...traffic,
    }))
  }
}

export interface SwarmLinks extends Links {
  /** The bound address, with the actual port if 0 was requested. */
  readonly address: Endpoint
  readonly faults: LinkFaults
  /** Resolves when every bootstrap address has answered a handshake or timed out once. */
  readonly probed: Promise<void>
  /** Dials all unlinked peers now, because this node's greeting has changed. */
  redial(): void
  /** Dials these nodes too, and forgets all others that have no link. */
  setMembers(members: readonly Contact[]): void
}

/** Binds the port and starts connecting. Rejects with a message for the operator if it cannot listen. */
export async function openSwarmLinks(options: SwarmOptions): Promise<SwarmLinks> {
  assert(options.secrets.length > 0, 'links need at least one cluster secret')
  const bootstrap = options.bootstrap.map(parseEndpoint)
  const addresses = new BootstrapAddresses(bootstrap, options.log, options.lookup)
  try {
    const { dht, address } = await openEndpoint(options.host, options.port, async () => {
      await addresses.start()
      return bootstrap.flatMap((entry) => addresses.addressesOf(entry))
    })
    const links = new HyperswarmLinks(options, dht, address, addresses)
    links.start(bootstrap)
    return links
  } catch (error) {
    addresses.close()
    throw error
  }
}

/** Links that close sooner are redialed with backoff, so that a repeatedly rejected peer does not spin. */
const STABLE_LINK_MS = 1_000

class HyperswarmLinks implements SwarmLinks {
  readonly address: Endpoint
  readonly faults: Faults
  readonly #options: SwarmOptions
  readonly #addresses: BootstrapAddresses
  readonly #dialer: Dialer
  readonly #servers: Servers
  readonly #sessions: Sessions
  readonly #contacts: Contacts
  readonly #discovery: PeerDiscovery
  readonly #connector: Connector
  readonly #traffic = new TrafficCounters()
  readonly #raftKeys: KeyPair
  readonly #bulkKeys: KeyPair
  readonly #bootId = randomBytes(16).toString('hex')
  readonly #lastLoggedMs = new Map<string, number>()
  readonly #dialKeys = createDialKeys()
  probed = Promise.resolve()
  #closed = false

  constructor(options: SwarmOptions, dht: Dht, address: Endpoint, addresses: BootstrapAddresses) {
    this.#options = options
    this.#addresses = addresses
    this.address = address
    this.#raftKeys = raftKeys(options.identity.seed)
    this.#bulkKeys = bulkKeys(options.identity.seed)
    this.#dialer = new Dialer(dht)
    this.#servers = new Servers(dht, (stream, purpose) => {
      void this.#connector.accept(new Lane(stream, 'inbound'), purpose)
    })
    this.#sessions = new Sessions(options.clock)
    this.#contacts = new Contacts(options.identity.publicKey, options.random, {
      dial: (contact) => this.#dial(contact),
      connected: (publicKey) => this.#sessions.withKey(publicKey) !== undefined,
    })
    this.#discovery = new PeerDiscovery(options.random, {
      resolve: (entry) =>
        addresses.addressesOf(entry).filter((target) => !sameEndpoint(target, address)),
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
    const swarm = this.#servers.listen(this.#raftKeys, this.#bulkKeys, rendezvousKeys())
    for (const { name, publicKey, host, port } of peerCache?.known ?? []) {
      this.#traffic.forPeer(name)
      this.#contacts.add({ name, publicKey, addresses: [{ host, port }] })
    }
    this.probed = this.#discovery.probeAll(bootstrap)
    for (const secret of secrets) this.#discovery.announce(swarm, topicOf(secret, cluster))
  }

  send(to: NodeName, lane: LinkLane, frame: Bytes): boolean {
    const session = this.#sessions.get(to)
    const traffic = this.#traffic.forPeer(to)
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
    const known = new Map(this.#contacts.all().map((contact) => [contact.publicKey, contact]))
    for (const member of members) {
      const [address] = member.addresses
      // An address at which the member was seen takes precedence.
      if (!known.get(member.publicKey)?.addresses.length) this.#contacts.add(member)
      else if (address !== undefined) this.#contacts.suggest(member.publicKey, address)
    }
    this.#savePeers()
  }

  peers(): readonly LinkPeer[] {
    return this.#traffic.rows((name) => this.#sessions.get(name)?.up === true)
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#addresses.close()
    this.#discovery.close()
    this.#contacts.close()
    this.#sessions.close()
    this.#dialer.close()
    await this.#servers.close()
  }

  async #dial(contact: Contact): Promise<DialOutcome> {
    const key = Buffer.from(contact.publicKey, 'hex')
    const lane = await this.#dialer.dial(key, this.#dialKeys, contact.addresses)
    if (lane === undefined || this.#closed) return 'failed'
    const { outcome, session, bulkKey } = await this.#connector.connectRaft(lane)
    if (session === undefined || bulkKey === undefined) return outcome
    const target = lane.remoteAddress
    const bulk = await this.#dialer.dial(
      Buffer.from(bulkKey, 'hex'),
      this.#dialKeys,
      target ? [target] : contact.addresses,
    )
    if (bulk === undefined) {
      session.end('cannot open the bulk lane')
      return 'failed'
    }
    await this.#connector.connectBulk(bulk, session)
    return session.up ? 'connected' : 'failed'
  }

  async #probe(target: Endpoint): Promise<void> {
    const lane = await this.#dialer.dial(rendezvousKeys().publicKey, this.#dialKeys, [target])
    if (lane !== undefined) await this.#connector.probe(lane)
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
        versions: versions ?? WIRE_VERSIONS,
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
      isBlocked: ({ name }) => this.faults.has(name),
    })
  }

  #buildIntroduction(): Introduction {
    const { cluster, node, identity, shards, clientUrl } = this.#options
    return {
      cluster,
      name: node,
      publicKey: identity.publicKey,
      incarnation: identity.incarnation,
      bootId: this.#bootId,
      shards,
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
      onUp: ({ peer }) => {
        log.info({ peer: peer.name, wire: peer.wireVersion }, 'link is up')
        this.#contacts.removeStaleKeys(peer.name, peer.publicKey)
        this.#savePeers()
        events.up(peer)
      },
      onFrame: ({ peer }, lane, frame) => {
        this.#traffic.forPeer(peer.name).receivedBytes += frame.length
        events.frame(peer, lane, frame)
      },
      onEnd: (session, reason, wasUp) => this.#onSessionEnd(session, reason, wasUp),
    }
  }

  #onSessionEnd(session: Session, reason: string, wasUp: boolean): void {
    const { peer } = session
    this.#sessions.remove(session)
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
    this.#lastLoggedMs.set(source, now)
    this.#options.log.warn(rejection, 'no link to this node')
  }

  #savePeers(): void {
    this.#options.peerCache?.save(this.#knownPeers())
  }

  #knownPeers(): CachedPeer[] {
    const peers: CachedPeer[] = []
    for (const { name, publicKey, addresses } of this.#contacts.all()) {
      const target = addresses[0]
      if (name !== undefined && target) peers.push({ name, publicKey, ...target })
    }
    return peers
  }
}
