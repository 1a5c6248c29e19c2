/**
 * Takes a new inbound or outbound lane through handshake and admission. A raft lane creates a session, a bulk lane
 * joins one, and a rendezvous lane only identifies the peer. No method rejects.
 */

import type { Bytes } from '../../base/bytes.ts'
import { nodeName } from '../../base/ids.ts'
import type { PeerIdentity } from '../link.ts'
import type { Contact, DialOutcome } from './contacts.ts'
import { agree, HANDSHAKE_MS, type Meeting, meet, type Partner, type Party } from './handshake.ts'
import { isCallKeyOf } from './identity.ts'
import type { Lane } from './lane.ts'
import type { KnownPeer, Purpose, RefusalCause, Verdict } from './proof.ts'
import { Session, type SessionEvents } from './session.ts'
import type { Sessions } from './sessions.ts'
import type { Endpoint } from './stack.ts'
import type { Admission, Refusal } from './swarm-options.ts'

export interface ReceptionParts {
  readonly party: Party
  readonly sessions: Sessions
  readonly greeting: () => Bytes
  readonly knownPeers: () => readonly KnownPeer[]
  /** An admitted peer reported the address of another node. */
  readonly suggested: (peer: KnownPeer) => void
  readonly admit: (peer: PeerIdentity) => Admission
  readonly now: () => number
  readonly events: SessionEvents
  /** A peer completed the handshake and was not rejected. */
  readonly learnt: (contact: Contact) => void
  /** A peer proved the secret but was rejected by `admit`. */
  readonly unwanted: (publicKey: string) => void
  readonly refused: (refusal: Refusal) => void
  /** Fault injection: whether traffic with this peer is blocked. */
  readonly blocked: (peer: PeerIdentity) => boolean
}

/** The result of the handshake on a raft lane. */
export interface Call {
  readonly outcome: DialOutcome
  /** `session` and `bulkKey` are set if the session is waiting for its bulk lane. */
  readonly session?: Session
  readonly bulkKey?: string
}

const ACCEPTED: Verdict = { answer: 'accepted', reason: '' }
const refuse = (answer: Verdict['answer'], reason: string): Verdict => ({ answer, reason })
const FAILED: Call = { outcome: 'failed' }
const REFUSED: Call = { outcome: 'rejected' }

export class Reception {
  readonly #parts: ReceptionParts

  constructor(parts: ReceptionParts) {
    this.#parts = parts
  }

  /** Handles an inbound lane. */
  async receive(lane: Lane, expected: Purpose): Promise<void> {
    const meeting = await this.#meet(lane, undefined)
    if (!meeting.met) return
    const { partner } = meeting
    if (partner.purpose !== expected) lane.close('wrong purpose for this endpoint')
    else if (expected === 'raft') await this.#found(lane, partner)
    else if (expected === 'bulk') await this.#join(lane, partner, partner.introduction.ticket)
    else setTimeout(() => lane.close('rendezvous finished'), HANDSHAKE_MS).unref()
  }

  /** Handles an outbound raft lane. */
  async call(lane: Lane): Promise<Call> {
    const meeting = await this.#meet(lane, 'raft')
    if (meeting.met) return this.#found(lane, meeting.partner)
    return meeting.cause === undefined ? FAILED : REFUSED
  }

  /** Handles the outbound bulk lane of a session. */
  async callBulk(lane: Lane, { ticket }: Session): Promise<void> {
    const meeting = await this.#meet(lane, 'bulk', ticket)
    if (meeting.met) await this.#join(lane, meeting.partner, ticket)
  }

  /** Handles an outbound rendezvous lane, which reports the peer through `onContact`. */
  async knock(lane: Lane): Promise<void> {
    await this.#meet(lane, 'rendezvous')
    lane.finish('rendezvous finished')
  }

  async #meet(lane: Lane, purpose: Purpose | undefined, ticket = ''): Promise<Meeting> {
    const { secrets, versions, introduction: self } = this.#parts.party
    const greeting = this.#parts.greeting()
    const peers = this.#parts.knownPeers()
    const party = { secrets, versions, introduction: { ...self, ticket, greeting, peers } }
    const meeting = await meet(lane, party, purpose)
    if (!meeting.met) {
      lane.finish(meeting.reason)
      const { cause, reason } = meeting
      if (cause) this.#tell(lane, cause, reason, false)
      return meeting
    }
    const { cluster, publicKey, life } = meeting.partner.introduction
    // Comparing keys would also match a copy of this node's data directory.
    if (life === self.life) {
      lane.close('connected to self')
      return { met: false, reason: 'connected to self' }
    }
    if (cluster !== self.cluster) {
      const reason = `the peer belongs to cluster ${cluster}, this node to ${self.cluster}`
      lane.finish(reason)
      this.#tell(lane, 'cluster', reason, false, identify(meeting.partner))
      return { met: false, cause: 'cluster', reason }
    }
    const peer = identify(meeting.partner)
    const admission = this.#parts.admit(peer)
    if (admission.type !== 'reject') {
      this.#parts.learnt(contactOf(lane, meeting.partner))
      for (const known of meeting.partner.introduction.peers) this.#parts.suggested(known)
    } else {
      this.#parts.unwanted(publicKey)
      if (meeting.partner.purpose === 'rendezvous') {
        this.#tell(lane, 'identity', admission.reason, false, peer)
      }
    }
    return meeting
  }

  async #found(lane: Lane, partner: Partner): Promise<Call> {
    const { sessions } = this.#parts
    const peer = identify(partner)
    const { life, bulkKey } = partner.introduction
    const decides = this.#decides(peer)
    let own = ACCEPTED
    const verdict = await agree(lane, decides, async () => {
      own = this.#admission(lane, partner, peer)
      if (own.answer !== 'accepted' || !decides) return own
      own = sessions.judge(peer, life, lane.initiator)
      if (own.answer === 'accepted' && !lane.closed) this.#install(lane, peer, life)
      return own
    })
    if (verdict.answer !== 'accepted') return this.#turnedAway(lane, verdict, verdict !== own, peer)
    if (!decides && !lane.closed) this.#install(lane, peer, life)
    const session = sessions.get(peer.name)
    return session?.raft === lane ? { outcome: 'connected', session, bulkKey } : FAILED
  }

  async #join(lane: Lane, partner: Partner, ticket: string): Promise<void> {
    const { publicKey, bulkKey } = partner.introduction
    let session: Session | undefined
    const verdict = await agree(lane, this.#decides(identify(partner)), async () => {
      session = await this.#parts.sessions.withTicket(ticket)
      if (session === undefined) return refuse('later', 'the bulk lane matches no session')
      const same = session.peer.publicKey === publicKey && holdsKey(lane, partner, bulkKey)
      return same ? ACCEPTED : refuse('identity', 'the bulk lane belongs to another node')
    })
    const joined = verdict.answer === 'accepted' && session?.attachBulk(lane) === true
    if (!joined) lane.finish(verdict.reason)
  }

  #admission(lane: Lane, partner: Partner, peer: PeerIdentity): Verdict {
    const self = this.#parts.party.introduction
    if (!holdsKey(lane, partner, peer.publicKey))
      return refuse('identity', 'the peer does not own the key that it claims')
    if (peer.name === self.name) return refuse('identity', `both nodes are named ${self.name}`)
    if (this.#parts.blocked(peer)) return refuse('later', 'blocked')
    const admission = this.#parts.admit(peer)
    if (admission.type === 'accept') return ACCEPTED
    return refuse(admission.type === 'wait' ? 'later' : 'identity', admission.reason)
  }

  #turnedAway(lane: Lane, { answer, reason }: Verdict, byPeer: boolean, peer: PeerIdentity): Call {
    lane.finish(reason)
    if (answer === 'later' || answer === 'accepted') return FAILED
    this.#tell(lane, answer, reason, byPeer, peer)
    return REFUSED
  }

  #tell(
    lane: Lane,
    cause: RefusalCause,
    reason: string,
    byPeer: boolean,
    peer?: PeerIdentity,
  ): void {
    const { initiator: called, remoteAddress: address } = lane
    this.#parts.refused({
      cause,
      reason,
      called,
      byPeer,
      ...(peer && { name: peer.name }),
      ...(address && { address }),
    })
  }

  #install(lane: Lane, peer: PeerIdentity, life: string): void {
    const { sessions, now, events } = this.#parts
    sessions.install(new Session(peer, life, lane, now(), events))
  }

  /** The node with the lower key decides. */
  #decides(peer: PeerIdentity): boolean {
    return this.#parts.party.introduction.publicKey < peer.publicKey
  }
}

/** Checks that the connection's key belongs to the claimed identity. On an outbound lane it must be `serverKey`. */
function holdsKey(lane: Lane, { introduction }: Partner, serverKey: string): boolean {
  if (lane.initiator) return lane.remoteKey === serverKey
  return isCallKeyOf(introduction.publicKey, lane.remoteKey, introduction.callKeySignature)
}

function identify({ introduction, wireVersion }: Partner): PeerIdentity {
  const { name, publicKey, incarnation, shards, clientUrl, greeting } = introduction
  return { name: nodeName(name), publicKey, incarnation, shards, clientUrl, greeting, wireVersion }
}

/** Prefers the observed host to the advertised one, because a peer may not know its own address. */
function contactOf(lane: Lane, { introduction }: Partner): Contact {
  const { publicKey, name, host, port } = introduction
  const seen: Endpoint = { host: lane.remoteAddress?.host ?? host, port }
  return { publicKey, name: nodeName(name), addresses: [seen] }
}
