/**
 * `Links` over hyperswarm. Each member listens on one UDP port, discovers the others through the bootstrap addresses
 * or the cluster's topic, and keeps one link to each. See docs/links.md.
 *
 * A peer rejected for its secret, cluster or identity is logged and redialed after 5 s, without a link event.
 */

import { randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { type Bytes, EMPTY } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { WIRE_VERSIONS } from '../../wire/frame.ts'
import type { LinkLane, LinkPeer, Links } from '../link.ts'
import { BootstrapAddresses } from './bootstrap-addresses.ts'
import { Caller } from './caller.ts'
import { type Contact, Contacts, type DialOutcome, REFUSAL_MS } from './contacts.ts'
import { openEndpoint, parseEndpoint, sameEndpoint } from './endpoint.ts'
import { Faults, type LinkFaults } from './faults.ts'
import { bulkKeys, createCallKeys, doorKeys, raftKeys, signCallKey, topicOf } from './identity.ts'
import { Lane } from './lane.ts'
import { Ledger } from './ledger.ts'
import { MeetingPlaces } from './meeting-places.ts'
import { type Introduction, MAX_KNOWN_PEERS } from './proof.ts'
import { Reception } from './reception.ts'
import { Servers } from './servers.ts'
import type { Session, SessionEvents } from './session.ts'
import { Sessions } from './sessions.ts'
import type { Dht, Endpoint, KeyPair } from './stack.ts'
import type { Refusal, RememberedPeer, SwarmOptions } from './swarm-options.ts'

export interface SwarmLinks extends Links {
  /** The bound address, with the actual port if 0 was requested. */
  readonly address: Endpoint
  readonly faults: LinkFaults
  /** Resolves when every bootstrap address has answered a handshake or timed out once. */
  readonly probed: Promise<void>
  /** Dials all unlinked peers now, because this node's greeting has changed. */
  redial(): void
}

/** Binds the port and starts connecting. Rejects with a message for the operator if it cannot listen. */
export async function openSwarmLinks(options: SwarmOptions): Promise<SwarmLinks> {
  assert(options.secrets.length > 0, 'links need at least one cluster secret')
  const bootstrap = options.bootstrap.map(parseEndpoint)
  const addresses = new BootstrapAddresses(bootstrap, options.log, options.lookup)
  try {
    const { dht, address } = await openEndpoint(options.host, options.port, async () => {
      await addresses.start()
      return bootstrap.flatMap((entry) => addresses.of(entry))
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
const SHORT_LIFE_MS = 1_000

class HyperswarmLinks implements SwarmLinks {
  readonly address: Endpoint
  readonly faults: Faults
  readonly #options: SwarmOptions
  readonly #addresses: BootstrapAddresses
  readonly #caller: Caller
  readonly #servers: Servers
  readonly #sessions: Sessions
  readonly #contacts: Contacts
  readonly #places: MeetingPlaces
  readonly #reception: Reception
  readonly #ledger = new Ledger()
  readonly #raftKeys: KeyPair
  readonly #bulkKeys: KeyPair
  readonly #life = randomBytes(16).toString('hex')
  readonly #toldAt = new Map<string, number>()
  readonly #callKeys = createCallKeys()
  probed = Promise.resolve()
  #closed = false

  constructor(options: SwarmOptions, dht: Dht, address: Endpoint, addresses: BootstrapAddresses) {
    this.#options = options
    this.#addresses = addresses
    this.address = address
    this.#raftKeys = raftKeys(options.identity.seed)
    this.#bulkKeys = bulkKeys(options.identity.seed)
    this.#caller = new Caller(dht)
    this.#servers = new Servers(dht, (stream, purpose) => {
      void this.#reception.receive(new Lane(stream, 'inbound'), purpose)
    })
    this.#sessions = new Sessions(options.clock)
    this.#contacts = new Contacts(options.identity.publicKey, options.random, {
      dial: (contact) => this.#dial(contact),
      connected: (publicKey) => this.#sessions.withKey(publicKey) !== undefined,
    })
    this.#places = new MeetingPlaces(options.random, {
      resolve: (entry) => addresses.of(entry).filter((at) => !sameEndpoint(at, address)),
      knock: (at) => this.#knock(at),
      reached: (at) => this.#reached(at),
      found: (contact) => this.#contacts.learn(contact),
    })
    this.#reception = this.#openReception()
    this.faults = new Faults((peer, { incoming, outgoing }) => {
      this.#sessions.get(peer)?.block(incoming, outgoing)
    })
  }

  start(bootstrap: readonly Endpoint[]): void {
    const { secrets, cluster, remembered } = this.#options
    const swarm = this.#servers.listen(this.#raftKeys, this.#bulkKeys, doorKeys())
    for (const { name, publicKey, host, port } of remembered?.known ?? []) {
      this.#ledger.of(name)
      this.#contacts.learn({ name, publicKey, addresses: [{ host, port }] })
    }
    this.probed = this.#places.visit(bootstrap)
    for (const secret of secrets) this.#places.announce(swarm, topicOf(secret, cluster))
  }

  send(to: NodeName, lane: LinkLane, frame: Bytes): boolean {
    const session = this.#sessions.get(to)
    const account = this.#ledger.of(to)
    if (session?.send(lane, frame) !== true) {
      account.droppedFrames++
      return false
    }
    account.sentBytes += frame.length
    return true
  }

  reject(peer: NodeName, reason: string): void {
    this.#sessions.get(peer)?.end(`rejected: ${reason}`)
  }

  redial(): void {
    this.#contacts.redial()
  }

  peers(): readonly LinkPeer[] {
    return this.#ledger.rows((name) => this.#sessions.get(name)?.up === true)
  }

  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    this.#addresses.close()
    this.#places.close()
    this.#contacts.close()
    this.#sessions.close()
    this.#caller.close()
    await this.#servers.close()
  }

  async #dial(contact: Contact): Promise<DialOutcome> {
    const key = Buffer.from(contact.publicKey, 'hex')
    const lane = await this.#caller.call(key, this.#callKeys, contact.addresses)
    if (lane === undefined || this.#closed) return 'failed'
    const { outcome, session, bulkKey } = await this.#reception.call(lane)
    if (session === undefined || bulkKey === undefined) return outcome
    const at = lane.remoteAddress
    const bulk = await this.#caller.call(
      Buffer.from(bulkKey, 'hex'),
      this.#callKeys,
      at ? [at] : contact.addresses,
    )
    if (bulk === undefined) {
      session.end('cannot open the bulk lane')
      return 'failed'
    }
    await this.#reception.callBulk(bulk, session)
    return session.up ? 'connected' : 'failed'
  }

  async #knock(at: Endpoint): Promise<void> {
    const lane = await this.#caller.call(doorKeys().publicKey, this.#callKeys, [at])
    if (lane !== undefined) await this.#reception.knock(lane)
  }

  #reached(at: Endpoint): boolean {
    return this.#contacts
      .all()
      .some(
        ({ publicKey, addresses }) =>
          addresses.some((address) => sameEndpoint(address, at)) &&
          this.#sessions.withKey(publicKey) !== undefined,
      )
  }

  #openReception(): Reception {
    const { secrets, versions, clock, admit, greeting } = this.#options
    return new Reception({
      party: { secrets, versions: versions ?? WIRE_VERSIONS, introduction: this.#introduce() },
      sessions: this.#sessions,
      greeting,
      knownPeers: () => this.#metPeers().slice(-MAX_KNOWN_PEERS),
      suggested: ({ publicKey, host, port }) => this.#contacts.suggest(publicKey, { host, port }),
      admit,
      now: () => clock.monotonicMs(),
      events: this.#sessionEvents(),
      learnt: (contact) => this.#contacts.learn(contact),
      unwanted: (publicKey) => {
        // A rejected copy of a linked node has that node's key.
        if (this.#sessions.withKey(publicKey) !== undefined) return
        if (this.#contacts.forget(publicKey)) this.#remember()
      },
      refused: (refusal) => this.#tellRefusal(refusal),
      blocked: ({ name }) => this.faults.has(name),
    })
  }

  #introduce(): Introduction {
    const { cluster, node, identity, shards, clientUrl } = this.#options
    return {
      cluster,
      name: node,
      publicKey: identity.publicKey,
      incarnation: identity.incarnation,
      life: this.#life,
      shards,
      clientUrl,
      ...this.address,
      bulkKey: this.#bulkKeys.publicKey.toString('hex'),
      callKeySignature: signCallKey(identity.seed, this.#callKeys),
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
        this.#contacts.settled(peer.name, peer.publicKey)
        this.#remember()
        events.up(peer)
      },
      onFrame: ({ peer }, lane, frame) => {
        this.#ledger.of(peer.name).receivedBytes += frame.length
        events.frame(peer, lane, frame)
      },
      onEnd: (session, reason, wasUp) => this.#ended(session, reason, wasUp),
    }
  }

  #ended(session: Session, reason: string, wasUp: boolean): void {
    const { peer } = session
    this.#sessions.remove(session)
    if (wasUp) {
      this.#options.log.warn({ peer: peer.name, reason }, 'link is down')
      this.#options.events.down(peer, reason)
    }
    const lived = wasUp && this.#options.clock.monotonicMs() - session.openedAt > SHORT_LIFE_MS
    this.#contacts.lost(peer.publicKey, lived)
  }

  #tellRefusal(refusal: Refusal): void {
    this.#logRefusal(refusal)
    this.#options.onRefused?.(refusal)
  }

  /** Logs at most once per address in 5 s, since both ends keep dialing. */
  #logRefusal(refusal: Refusal): void {
    const now = this.#options.clock.monotonicMs()
    for (const [who, at] of this.#toldAt) if (now - at >= REFUSAL_MS) this.#toldAt.delete(who)
    const { host, port } = refusal.address ?? {}
    const who = `${host}:${port}`
    if (this.#toldAt.has(who)) return
    this.#toldAt.set(who, now)
    this.#options.log.warn(refusal, 'no link to this node')
  }

  #remember(): void {
    this.#options.remembered?.save(this.#metPeers())
  }

  #metPeers(): RememberedPeer[] {
    const peers: RememberedPeer[] = []
    for (const { name, publicKey, addresses } of this.#contacts.all()) {
      const at = addresses[0]
      if (name !== undefined && at) peers.push({ name, publicKey, ...at })
    }
    return peers
  }
}
