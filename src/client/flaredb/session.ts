/**
 * Client sessions for exactly-once writes (Raft dissertation, section 6.3). A write is tagged with
 * a session id, which is a timestamp, and a sequence number. Regions cache a bounded window of
 * responses, so sessions are limited in window, age and number. If all are full, a write is sent
 * untagged.
 *
 * A region forgets its least recently used sessions, and then refuses their writes as `session-expired`, because each might be
 * a retry. The client knows better: if no attempt has gone unanswered, it sends the write again in a new session.
 */

import type { Session as SessionTag } from '../../rpc/proto/flaredb/v1/flaredb.ts'
import type { ClientClock } from '../clock.ts'

/** Smaller than the number of responses that a region caches per session. */
const WINDOW = 96
const MAX_SESSIONS = 16
/** Sessions are retired early, because regions evict the least recently used ones. */
const MAX_AGE_MS = 60_000

class Session {
  readonly id: bigint
  readonly #createdMs: number
  /** The sequence numbers of the writes in flight, in ascending order. */
  readonly #inFlight = new Set<bigint>()
  #lastSequence = 0n

  constructor(id: bigint, createdMs: number) {
    this.id = id
    this.#createdMs = createdMs
  }

  isExpired(nowMs: number): boolean {
    return nowMs - this.#createdMs > MAX_AGE_MS
  }

  get hasCapacity(): boolean {
    return this.#lastSequence - this.#lowest() < WINDOW
  }

  /**
   * `answeredBelow` acknowledges all lower sequence numbers, so regions can drop their responses.
   */
  nextTag(): SessionTag {
    const sequence = ++this.#lastSequence
    this.#inFlight.add(sequence)
    return { session: this.id, sequence, answeredBelow: this.#lowest(), reportExpiry: true }
  }

  complete(sequence: bigint): void {
    this.#inFlight.delete(sequence)
  }

  #lowest(): bigint {
    const [lowest = this.#lastSequence + 1n] = this.#inFlight
    return lowest
  }
}

export class Sessions {
  readonly #allocateId: () => Promise<bigint>
  readonly #clock: ClientClock
  #sessions: Session[] = []
  #opening: Promise<void> | undefined

  constructor(allocateId: () => Promise<bigint>, clock: ClientClock) {
    this.#clock = clock
    this.#allocateId = allocateId
  }

  /** Runs a write with a tag, or without one if all sessions are full. */
  async withTag<T>(write: (tag: SessionTag | undefined) => Promise<T>): Promise<T> {
    while (this.#findAvailable() === undefined && this.#sessions.length < MAX_SESSIONS) {
      this.#opening ??= this.#openSession()
      await this.#opening
    }
    const session = this.#findAvailable()
    const tag = session?.nextTag()
    try {
      return await write(tag)
    } finally {
      if (tag !== undefined) session?.complete(tag.sequence)
    }
  }

  /**
   * Call this if a region has forgotten the tag's session. All sessions are replaced, because the others are about as old. If
   * that session was replaced already, the new ones stay.
   */
  retire(tag: SessionTag | undefined): void {
    if (this.#sessions.some(({ id }) => id === tag?.session)) this.#sessions = []
  }

  #findAvailable(): Session | undefined {
    const nowMs = this.#clock.nowMs()
    if (this.#sessions.some((session) => session.isExpired(nowMs))) {
      this.#sessions = this.#sessions.filter((session) => !session.isExpired(nowMs))
    }
    return this.#sessions.find(({ hasCapacity }) => hasCapacity)
  }

  async #openSession(): Promise<void> {
    try {
      this.#sessions.push(new Session(await this.#allocateId(), this.#clock.nowMs()))
    } finally {
      this.#opening = undefined
    }
  }
}
