/**
 * A follower that nobody waits for (`core/raft/spare.ts`) gets short appends gathered, one in a few milliseconds: each costs
 * it a turn, a sync and an answer, whatever it carries. After the thrifty mode of Moraru, Andersen and Kaminsky, "There Is
 * More Consensus in Egalitarian Parliaments" (2013); but here every follower gets every entry.
 *
 * Promises: appends are only delayed, by `LONGEST_MS` at most, and keep their order. So much longer a write takes when a
 * follower that was counted on stalls. What was gathered leaves with an append that all get at once, so that the faster
 * follower can show that it is.
 */

import type { PeerId } from '../../base/ids.ts'
import { entriesBytes } from '../../core/raft/log.ts'
import type { Append, RaftMessage } from '../../core/raft/messages.ts'
import type { Raft } from '../../core/raft/types.ts'
import type { Carrier, Leaving } from './commit-word.ts'

/** Between two appends to such a follower. */
export const EVERY_MS = 5
/** If no append comes by then that takes the others along. */
export const LONGEST_MS = 7
/** More are worth a sync of their own. */
export const GATHERED_BYTES: number = 64 * 1024
const TIMER = 'thrift'

interface Gathered {
  readonly append: Append
  readonly bytes: number
}

interface Leader extends Carrier {
  readonly raft: Pick<Raft, 'isSpare'>
}

export class Thrift {
  readonly #leader: Leader
  readonly #gathered = new Map<PeerId, Gathered>()
  readonly #sentMs = new Map<PeerId, number>()

  constructor(leader: Leader) {
    this.#leader = leader
  }

  ownsTimer(name: string): boolean {
    return name === TIMER
  }

  /** Looks at what is about to leave; true: it is sent from here, now or later. */
  takes(message: RaftMessage, context: Leaving): boolean {
    const { to } = message
    if (message.kind !== 'append') {
      this.#release(to, context)
      return false
    }
    const isFirst = this.#gathered.size === 0
    const bytes = this.#gather(message, context)
    const sinceMs = context.nowMs - (this.#sentMs.get(to) ?? Number.NEGATIVE_INFINITY)
    const stays = sinceMs < EVERY_MS && bytes < GATHERED_BYTES && this.#leader.raft.isSpare(to)
    if (!stays) this.#release(to, context)
    else if (isFirst) context.setTimer(TIMER, LONGEST_MS - sinceMs)
    return true
  }

  /** The timer has come. */
  release(context: Leaving): void {
    for (const peer of this.#gathered.keys()) this.#release(peer, context)
  }

  /** Gives the bytes that wait for this follower now. */
  #gather(append: Append, context: Leaving): number {
    let gathered = { append, bytes: entriesBytes(append.entries) }
    const before = this.#gathered.get(append.to)
    if (before && fits(before, gathered)) gathered = joined(before, gathered)
    else this.#release(append.to, context)
    this.#gathered.set(append.to, gathered)
    return gathered.bytes
  }

  #release(peer: PeerId, context: Leaving): void {
    const gathered = this.#gathered.get(peer)
    if (gathered === undefined) return
    this.#gathered.delete(peer)
    this.#sentMs.set(peer, context.nowMs)
    const to = this.#leader.actorOf(peer)
    if (to !== undefined) context.sendNow(to, this.#leader.carry(gathered.append))
  }
}

const fits = ({ append, bytes }: Gathered, next: Gathered): boolean =>
  next.append.term === append.term &&
  next.append.prevIndex === append.prevIndex + append.entries.length &&
  bytes + next.bytes <= GATHERED_BYTES

function joined(first: Gathered, next: Gathered): Gathered {
  const entries = first.append.entries.concat(next.append.entries)
  const append = { ...first.append, commit: next.append.commit, entries }
  return { append, bytes: first.bytes + next.bytes }
}
