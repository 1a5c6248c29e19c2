/**
 * Makes one attempt to link with a peer, or to improve its link, and chooses between TCP and UDP for it. `contacts.ts` decides when.
 *
 * With `links.tcp`, TCP gets a head start, and UDP is tried too if TCP has not succeeded by then, as in Happy Eyeballs (RFC 8305).
 * A link never changes its transport. A better link replaces it, which the runtime sees as one link going down and another
 * coming up. So frames of the two transports are never interleaved.
 *
 * To introduce or relay two peers behind NAT, a node must exchange UDP with both. A TCP link therefore gets a third connection if
 * UDP works too: the *signal lane*. It carries no frames, and the link stays up without it.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { LinkFailure } from '../link.ts'
import type { Connector, ConnectResult } from './connector.ts'
import type { Contact, DialOutcome } from './contacts.ts'
import { formatEndpoint } from './endpoint.ts'
import type { Endpoint } from './hyperswarm-types.ts'
import { createDialKeys, rendezvousKeys } from './identity.ts'
import type { Lane } from './lane.ts'
import { isDialable } from './neighbors.ts'
import type { Session, Sessions } from './session.ts'
import { firstLane, type TcpDialer } from './tcp-transport.ts'
import type { UdpTransport } from './udp-transport.ts'

type Failure = Omit<LinkFailure, 'atMs'>

interface LinkDialerDeps {
  readonly udp: UdpTransport | undefined
  readonly tcp: TcpDialer | undefined
  readonly connector: Connector
  readonly sessions: Sessions
  onFailure(contact: Contact, failure: Failure): void
}

const TCP_HEAD_START_MS = 500
/** Where UDP is blocked, its attempts take seconds. After this long, they go on in the background, and do not delay the next one over TCP. */
const UDP_WAIT_MS = 250

const NO_ANSWER: ConnectResult = {
  outcome: 'failed',
  failure: { cause: 'no-answer', reason: 'no answer at any address, and no member can relay' },
}

export class LinkDialer {
  readonly #deps: LinkDialerDeps
  /** The attempts over UDP that are in progress, by the peer's key. */
  readonly #udpAttempts = new Map<string, Promise<ConnectResult>>()

  constructor(deps: LinkDialerDeps) {
    this.#deps = deps
  }

  /** Returns whether the peer has a link that `dial` might improve. */
  canImprove(publicKey: string): boolean {
    const session = this.#deps.sessions.withKey(publicKey)
    if (session === undefined) return false
    if (session.isTcp) return this.#needsSignalLane(session)
    return this.#deps.tcp !== undefined || session.raft.route.type !== 'port'
  }

  /** Never rejects. */
  async dial(contact: Contact): Promise<DialOutcome> {
    const { tcp, onFailure } = this.#deps
    const { outcome, failure } = await (tcp ? this.#dialBoth(tcp, contact) : this.#dialUdp(contact))
    if (failure !== undefined) onFailure(contact, failure)
    return outcome
  }

  /** Finds out which node is at an address. Returns the failure, if any. Never rejects. */
  async probe(address: Endpoint): Promise<Failure | undefined> {
    const { tcp, connector } = this.#deps
    const overTcp = tcp?.dial('rendezvous', rendezvousKeys().publicKey, address)
    const lane = await firstLane([overTcp, this.#dialRendezvous(address)])
    if (lane !== undefined) return connector.probe(lane)
    return { cause: 'no-answer', reason: `no answer at ${formatEndpoint(address)}` }
  }

  async #dialBoth(tcp: TcpDialer, contact: Contact): Promise<ConnectResult> {
    const { publicKey } = contact
    const overTcp = this.#dialTcp(tcp, contact)
    const early = await within(TCP_HEAD_START_MS, overTcp)
    if (early?.outcome === 'rejected') return early
    const overUdp =
      this.#udpAttempts.get(publicKey) ??
      this.#dialUdp(contact).finally(() => this.#udpAttempts.delete(publicKey))
    this.#udpAttempts.set(publicKey, overUdp)
    const result = await overTcp
    return result === NO_ANSWER ? ((await within(UDP_WAIT_MS, overUdp)) ?? result) : result
  }

  async #dialTcp(tcp: TcpDialer, { publicKey, addresses }: Contact): Promise<ConnectResult> {
    if (this.#deps.sessions.withKey(publicKey)?.isTcp) return { outcome: 'connected' }
    const key = Buffer.from(publicKey, 'hex')
    const raft = await firstLane(addresses.map((address) => tcp.dial('raft', key, address)))
    const address = raft?.remoteAddress
    if (raft === undefined || address === undefined) return NO_ANSWER
    return this.#link(raft, (bulkKey) => tcp.dial('bulk', Buffer.from(bulkKey, 'hex'), address))
  }

  async #dialUdp({ publicKey, addresses }: Contact): Promise<ConnectResult> {
    const { udp, sessions } = this.#deps
    const session = sessions.withKey(publicKey)
    if (session?.isTcp) await this.#dialSignalLane(session)
    if (session?.isTcp || session?.raft.route.type === 'port') return { outcome: 'connected' }
    const raft = await udp?.traversal.dialRaft(publicKey, addresses)
    if (udp === undefined || raft === undefined) return NO_ANSWER
    return this.#link(raft, (bulkKey) => udp.traversal.dialBulk(raft, publicKey, bulkKey))
  }

  /** Takes a raft lane through its handshake, and then adds the bulk lane. */
  async #link(
    raft: Lane,
    dialBulk: (bulkKey: string) => Promise<Lane | undefined>,
  ): Promise<ConnectResult> {
    const { connector } = this.#deps
    const result = await connector.connectRaft(raft)
    const { session, bulkKey } = result
    if (session === undefined || bulkKey === undefined) return result
    const bulk = await dialBulk(bulkKey)
    if (bulk !== undefined) await connector.connectBulk(bulk, session)
    if (session.up) return result
    session.end('cannot open the bulk lane')
    return { outcome: 'failed' }
  }

  /** Only the node that has dialed the link dials its signal lane, because the other node is known to be reachable. */
  #needsSignalLane({ raft, signalLane }: Session): boolean {
    const canDial =
      this.#deps.udp && raft.initiator && raft.remoteAddress && isDialable(raft.remoteAddress)
    return canDial === true && signalLane === undefined
  }

  async #dialSignalLane(session: Session): Promise<void> {
    const address = session.raft.remoteAddress
    if (address === undefined || !session.up || !this.#needsSignalLane(session)) return
    const lane = await this.#dialRendezvous(address)
    if (lane !== undefined) await this.#deps.connector.connectSignalLane(lane, session)
  }

  async #dialRendezvous(address: Endpoint): Promise<Lane | undefined> {
    if (!isDialable(address)) return undefined
    return this.#deps.udp?.dialer.dial(rendezvousKeys().publicKey, createDialKeys(), [address])
  }
}

/** Resolves like `promise`, or to undefined if that takes longer. */
const within = <T>(timeoutMs: number, promise: Promise<T>): Promise<T | undefined> =>
  Promise.race([promise, sleep(timeoutMs, undefined, { ref: false })])
