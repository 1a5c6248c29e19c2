/**
 * ReadIndex: linearizable reads without a log entry (6.4).
 *
 * On the leader (`ReadRounds`), the reads of a turn share one round of heartbeats. Once a quorum
 * has acknowledged the round, they are served at the commit index from its start. A follower
 * (`ForwardedReads`) forwards the reads of a turn as one request.
 */

import type { PeerId } from '../../base/ids.ts'

/** A local read, or a request forwarded by a follower. */
export type Reader =
  | { readonly origin: 'local'; readonly token: number }
  | { readonly origin: 'peer'; readonly peer: PeerId; readonly id: number }

interface Round {
  readonly round: number
  readonly index: number
  readonly readers: readonly Reader[]
}

export class ReadRounds {
  /** The number of the most recently started round. */
  latest = 0
  #waiting: Reader[] = []
  #rounds: Round[] = []

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#rounds.length === 0
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Unconfirmed rounds, oldest first. For invariant checks. */
  get unconfirmed(): readonly Round[] {
    return this.#rounds
  }

  wait(reader: Reader): void {
    this.#waiting.push(reader)
  }

  /** Starts a round for the waiting reads. Responses to earlier rounds do not confirm them. */
  begin(commit: number): void {
    this.#rounds.push({ round: ++this.latest, index: commit, readers: this.#waiting })
    this.#waiting = []
  }

  /** Removes and returns the rounds up to `round`, which a quorum has confirmed. */
  confirmed(round: number): readonly Round[] {
    let done = 0
    while (done < this.#rounds.length && (this.#rounds[done] as Round).round <= round) done++
    return done === 0 ? [] : this.#rounds.splice(0, done)
  }

  /** Removes and returns all pending reads, when leadership ends. */
  abandon(): readonly Reader[] {
    const readers = [...this.#rounds.flatMap((round) => round.readers), ...this.#waiting]
    this.#rounds = []
    this.#waiting = []
    return readers
  }
}

interface Forwarded {
  readonly id: number
  readonly tokens: readonly number[]
  ticks: number
}

export class ForwardedReads {
  #waiting: number[] = []
  #sent: Forwarded[] = []
  #lastId: number

  /**
   * `firstId` should differ between restarts, so that a response to an earlier generation matches
   * no request.
   */
  constructor(firstId: number) {
    this.#lastId = firstId
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#sent.length === 0
  }

  wait(token: number): void {
    this.#waiting.push(token)
  }

  /**
   * Groups the waiting reads into one request and returns its ID, or undefined if there are none.
   */
  takeBatch(): number | undefined {
    if (this.#waiting.length === 0) return undefined
    const id = ++this.#lastId
    this.#sent.push({ id, tokens: this.#waiting, ticks: 0 })
    this.#waiting = []
    return id
  }

  complete(id: number): readonly number[] {
    const position = this.#sent.findIndex((sent) => sent.id === id)
    return position < 0 ? [] : (this.#sent.splice(position, 1)[0] as Forwarded).tokens
  }

  /** Returns the request IDs to send again and the tokens of the reads that timed out. */
  tick(retryTicks: number, limitTicks: number): { retry: number[]; expired: readonly number[] } {
    const expired: number[] = []
    const retry: number[] = []
    for (const sent of this.#sent) {
      sent.ticks++
      if (sent.ticks >= limitTicks) expired.push(...sent.tokens)
      else if (sent.ticks % retryTicks === 0) retry.push(sent.id)
    }
    this.#sent = this.#sent.filter((sent) => sent.ticks < limitTicks)
    return { retry, expired }
  }

  abandon(): readonly number[] {
    const tokens = [...this.#sent.flatMap((sent) => sent.tokens), ...this.#waiting]
    this.#sent = []
    this.#waiting = []
    return tokens
  }
}
