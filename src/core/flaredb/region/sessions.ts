/**
 * What marked writes came to, so that one which comes a second time gets its first answer. Replicated: every
 * replica forgets the same at the same entry.
 *
 * SESSIONS-I1: no answer is kept below its session's `answeredBelow`; at most `SESSION_WINDOW` are.
 * SESSIONS-I2: at most `SESSIONS_MAX` sessions, and none of them was forgotten.
 */

import { assert } from '../../../base/assert.ts'
import type { SessionChanges, SessionRecord } from './applied.ts'
import type { SessionAnswer } from './entry.ts'
import { SESSION_WINDOW, SESSIONS_MAX } from './limits.ts'
import { later, NEVER } from './timestamps.ts'
import type { SessionMark, Timestamp } from './types.ts'

/** `new`: never seen. `forgotten`: it may have been done. */
export type SessionVerdict =
  | { readonly known: 'new' | 'forgotten' }
  | { readonly known: 'answered'; readonly version: Timestamp }

interface Session {
  usedAt: number
  answeredBelow: number
  /** By sequence, in the order in which they were answered. */
  readonly answers: Map<number, Timestamp>
}

export class Sessions {
  /** The longest unused first. */
  readonly #sessions = new Map<Timestamp, Session>()
  readonly #changed = new Set<Timestamp>()
  readonly #gone = new Set<Timestamp>()
  #forgotten: Timestamp
  #uses = 0

  constructor(records: readonly SessionRecord[] = [], forgotten = NEVER) {
    this.#forgotten = forgotten
    const byUse = [...records].sort((a, b) => a.usedAt - b.usedAt)
    for (const { session, usedAt, answeredBelow, answers } of byUse) {
      this.#sessions.set(session, { usedAt, answeredBelow, answers: new Map(answers) })
      this.#uses = usedAt
    }
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Highest session that was forgotten: an unknown one at or below may have been here before. */
  get forgotten(): Timestamp {
    return this.#forgotten
  }

  look(mark: SessionMark): SessionVerdict {
    const session = this.#sessions.get(mark.session)
    if (session === undefined) {
      return { known: mark.session <= this.#forgotten ? 'forgotten' : 'new' }
    }
    const version = session.answers.get(mark.sequence)
    if (version !== undefined) return { known: 'answered', version }
    return { known: mark.sequence < session.answeredBelow ? 'forgotten' : 'new' }
  }

  remember({ mark, version }: SessionAnswer): void {
    const session = this.#sessions.get(mark.session) ?? {
      usedAt: 0,
      answeredBelow: 0,
      answers: new Map<number, Timestamp>(),
    }
    this.#sessions.delete(mark.session)
    this.#sessions.set(mark.session, session)
    session.usedAt = ++this.#uses
    session.answers.set(mark.sequence, version)
    this.#raise(session, mark.answeredBelow)
    this.#changed.add(mark.session)
    if (this.#sessions.size > SESSIONS_MAX) this.#forgetOldest()
  }

  /**
   * What another region answered, too. A session that both know: the answers of both, above what either forgot of it.
   * One that only one of them knows, and that the other may have forgotten, is forgotten.
   */
  join(records: readonly SessionRecord[], forgotten: Timestamp): void {
    const theirs = new Set(records.map(({ session }) => session))
    for (const session of [...this.#sessions.keys()]) {
      if (session <= forgotten && !theirs.has(session)) this.#forget(session)
    }
    for (const record of records) {
      const known = this.#sessions.get(record.session)
      if (known !== undefined || record.session > this.#forgotten) this.#joinOne(record, known)
    }
    this.#forgotten = later(this.#forgotten, forgotten)
    this.#sort()
    while (this.#sessions.size > SESSIONS_MAX) this.#forgetOldest()
  }

  records(): SessionRecord[] {
    return [...this.#sessions].map(([session, state]) => record(session, state))
  }

  /** What changed since the last time, for the disk. */
  takeChanges(): SessionChanges {
    const changed = [...this.#changed].map((id) => record(id, this.#sessions.get(id) as Session))
    const forgotten = [...this.#gone]
    this.#changed.clear()
    this.#gone.clear()
    return { changed, forgotten }
  }

  /** Throws when an invariant above is broken. */
  audit(): void {
    assert(this.#sessions.size <= SESSIONS_MAX, 'SESSIONS-I2: too many sessions')
    for (const { answers, answeredBelow } of this.#sessions.values()) {
      assert(answers.size <= SESSION_WINDOW, 'SESSIONS-I1: too many answers')
      for (const sequence of answers.keys()) {
        assert(sequence >= answeredBelow, 'SESSIONS-I1: an answer that nobody needs')
      }
    }
  }

  #joinOne({ session, ...other }: SessionRecord, known: Session | undefined): void {
    const joined: Session = {
      usedAt: Math.max(known?.usedAt ?? 0, other.usedAt),
      answeredBelow: known?.answeredBelow ?? 0,
      answers: new Map([...(known?.answers ?? []), ...other.answers]),
    }
    this.#raise(joined, other.answeredBelow)
    while (joined.answers.size > SESSION_WINDOW) this.#dropLowest(joined)
    this.#sessions.set(session, joined)
    this.#changed.add(session)
  }

  /** Drops answers that the client has, and, beyond the window, the lowest: they count as answered. */
  #raise(session: Session, answeredBelow: number): void {
    const { answers } = session
    if (answeredBelow > session.answeredBelow) session.answeredBelow = answeredBelow
    for (const sequence of answers.keys()) {
      if (sequence < session.answeredBelow) answers.delete(sequence)
    }
    if (answers.size > SESSION_WINDOW) this.#dropLowest(session)
  }

  #dropLowest(session: Session): void {
    const lowest = Math.min(...session.answers.keys())
    session.answers.delete(lowest)
    session.answeredBelow = lowest + 1
  }

  /** The longest unused first, as a new life would find them: those of the same use by their ids. */
  #sort(): void {
    const byUse = [...this.#sessions].sort(
      ([a, one], [b, other]) => one.usedAt - other.usedAt || (a < b ? -1 : 1),
    )
    this.#sessions.clear()
    for (const [session, state] of byUse) {
      this.#sessions.set(session, state)
      this.#uses = state.usedAt
    }
  }

  #forgetOldest(): void {
    const [oldest] = this.#sessions.keys()
    if (oldest !== undefined) this.#forget(oldest)
  }

  #forget(session: Timestamp): void {
    this.#sessions.delete(session)
    this.#forgotten = later(this.#forgotten, session)
    this.#changed.delete(session)
    this.#gone.add(session)
  }
}

const record = (session: Timestamp, state: Session): SessionRecord => ({
  session,
  usedAt: state.usedAt,
  answeredBelow: state.answeredBelow,
  answers: [...state.answers],
})
