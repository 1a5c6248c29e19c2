
import type { NodeName } from '../../base/ids.ts'
import type { Clock } from '../../base/ports/clock.ts'
import type { PeerIdentity } from '../link.ts'
import type { Decision } from './proof.ts'
import type { Session } from './session.ts'

/** Connections opened within this window count as simultaneous. */
const SIMULTANEOUS_WINDOW_MS = 2_000
/** A bulk lane can overtake the decision on its raft lane, so it waits this long for its session. */
const TICKET_TIMEOUT_MS = 1_000

/** The current session of each peer. */
export class Sessions {
  readonly #clock: Clock
  readonly #byName = new Map<NodeName, Session>()
  readonly #ticketWaiters = new Map<string, (session: Session | undefined) => void>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get(name: NodeName): Session | undefined {
    return this.#byName.get(name)
  }

  all(): Session[] {
    return [...this.#byName.values()]
  }

  withKey(publicKey: string): Session | undefined {
    return this.all().find((session) => session.peer.publicKey === publicKey)
  }

  /** Decides whether a new connection may replace the current session. Of two simultaneous ones, the first wins. */
  decide(peer: PeerIdentity, bootId: string, outbound: boolean): Decision {
    const current = this.#byName.get(peer.name)
    const simultaneous =
      current !== undefined &&
      current.bootId === bootId &&
      current.raft.initiator !== outbound &&
      this.#clock.monotonicMs() - current.openedAt < SIMULTANEOUS_WINDOW_MS
    return simultaneous
      ? { answer: 'later', reason: 'another connection was opened at the same time' }
      : { answer: 'accepted', reason: '' }
  }

  /** Adds a session, ending any previous one with the same peer. */
  install(session: Session): void {
    this.#byName.get(session.peer.name)?.end('replaced by a new connection')
    this.#byName.set(session.peer.name, session)
    this.#ticketWaiters.get(session.ticket)?.(session)
  }

  remove(session: Session): void {
    if (this.#byName.get(session.peer.name) === session) this.#byName.delete(session.peer.name)
  }

  /** Waits for the session with this ticket. Resolves to undefined on timeout. */
  waitForTicket(ticket: string): Promise<Session | undefined> {
    const current = this.all().find((session) => session.ticket === ticket)
    if (current) return Promise.resolve(current)
    return new Promise((resolve) => {
      const answer = (session: Session | undefined): void => {
        clearTimeout(timer)
        this.#ticketWaiters.delete(ticket)
        resolve(session)
      }
      const timer = setTimeout(() => answer(undefined), TICKET_TIMEOUT_MS)
      this.#ticketWaiters.set(ticket, answer)
    })
  }

  close(): void {
    for (const session of this.all()) session.end('this node is shutting down')
    for (const answer of [...this.#ticketWaiters.values()]) answer(undefined)
  }
}
