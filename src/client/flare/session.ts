/**
 * Client sessions for exactly-once writes (Raft dissertation, section 6.3). A write is tagged with
 * a session id, which is a timestamp, and a sequence number. Regions cache a bounded window of
 * responses, so sessions are limited in window, age and number. If all are full, a write is sent
 * untagged.
 */

import type { Session as Mark } from '../../wire/proto/flaredb/v1/flaredb.ts'

/** Smaller than the number of responses that a region caches per session. */
const SPAN = 96
const MOST = 16
/** Sessions are retired early, because regions evict the least recently used ones. */
const LIFE_MS = 60_000

class Session {
  readonly #id: bigint
  readonly #bornMs: number
  readonly #open = new Set<bigint>()
  #last = 0n

  constructor(id: bigint, bornMs: number) {
    this.#id = id
    this.#bornMs = bornMs
  }

  isOver(nowMs: number): boolean {
    return nowMs - this.#bornMs > LIFE_MS
  }

  get hasRoom(): boolean {
    return this.#last - this.#lowest() < SPAN
  }

  take(): Mark {
    const sequence = ++this.#last
    this.#open.add(sequence)
    return { session: this.#id, sequence, answeredBelow: this.#lowest() }
  }

  answered(sequence: bigint): void {
    this.#open.delete(sequence)
  }

  #lowest(): bigint {
    const [lowest = this.#last + 1n] = this.#open
    return lowest
  }
}

export class Sessions {
  readonly #draw: () => Promise<bigint>
  #sessions: Session[] = []
  #drawing: Promise<void> | undefined

  constructor(draw: () => Promise<bigint>) {
    this.#draw = draw
  }

  /** Runs a write with a tag, or without one if all sessions are full. */
  async marked<T>(write: (mark: Mark | undefined) => Promise<T>): Promise<T> {
    while (this.#free() === undefined && this.#sessions.length < MOST) {
      this.#drawing ??= this.#begin()
      await this.#drawing
    }
    const session = this.#free()
    const mark = session?.take()
    try {
      return await write(mark)
    } finally {
      if (mark !== undefined) session?.answered(mark.sequence)
    }
  }

  #free(): Session | undefined {
    const nowMs = performance.now()
    if (this.#sessions.some((session) => session.isOver(nowMs))) {
      this.#sessions = this.#sessions.filter((session) => !session.isOver(nowMs))
    }
    return this.#sessions.find(({ hasRoom }) => hasRoom)
  }

  async #begin(): Promise<void> {
    try {
      this.#sessions.push(new Session(await this.#draw(), performance.now()))
    } finally {
      this.#drawing = undefined
    }
  }
}
