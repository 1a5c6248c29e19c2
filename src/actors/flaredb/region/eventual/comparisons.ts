/**
 * When this replica compares itself with which other, and what both know of each other afterwards. One comparison of its
 * own is under way at a time.
 */

import type { NodeName } from '../../../../base/ids.ts'
import type { RegionMode, ReplicaWord } from '../../../../core/eventual/types.ts'
import type { AskOutcome, Context, Question } from '../../../../runtime/actor.ts'
import type { Row } from '../../../../storage/store.ts'
import type {
  EventualBegin,
  EventualBegun,
  EventualEnded,
} from '../../../../wire/messages/eventual.ts'
import type { Replica } from '../replica.ts'
import { type Answers, unfit } from './answers.ts'
import { Census } from './census.ts'
import type { Incoming } from './incoming.ts'
import type { Beginning, Other, Others } from './others.ts'
import type { Shelf } from './shelf.ts'
import { Walk } from './walk.ts'

interface Running {
  readonly walk: Walk
  readonly other: Other
  /** Of the range that is compared. */
  readonly version: number
  readonly atMs: number
  readonly clockMs: number
  readonly writes: number
  readonly mode: RegionMode
  sealed: number
  theirs: ReplicaWord | undefined
  census: Census | undefined
}

const WALK_TAG = 'eventual:walk:'
const TIMER = 'eventual:compare'
/** Kept up to date so often on disk, as a part of the time of retention. */
const CONTACT_PART = 64

export class Comparisons {
  readonly #replica: Replica
  readonly #shelf: Shelf
  readonly #others: Others
  readonly #incoming: Incoming
  readonly #answers: Answers
  #running: Running | undefined
  #number = 0

  constructor(
    replica: Replica,
    shelf: Shelf,
    others: Others,
    rooms: { readonly incoming: Incoming; readonly answers: Answers },
  ) {
    this.#replica = replica
    this.#shelf = shelf
    this.#others = others
    this.#incoming = rooms.incoming
    this.#answers = rooms.answers
  }

  /** Compares with whoever is due, or sets the timer for it. */
  advance(context: Context): void {
    if (this.#running !== undefined) return
    const other = this.#replica.open ? this.#others.due(context) : undefined
    if (other !== undefined) {
      this.#begin(other, context)
      return
    }
    const dueMs = this.#others.nextDueMs()
    if (dueMs === undefined) context.cancelTimer(TIMER)
    else context.setTimer(TIMER, Math.max(MIN_WAIT_MS, dueMs - context.nowMs))
  }

  ownsTag(tag: string): boolean {
    return tag === TIMER || tag.startsWith(WALK_TAG)
  }

  answered(tag: string, outcome: AskOutcome, context: Context): void {
    const running = this.#running
    if (running === undefined || !running.walk.ownsTag(tag)) return
    if (running.version === this.#replica.descriptor.epoch.version) {
      running.walk.answered(outcome, context)
    } else this.#broken(running, context)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const running = this.#running
    if (running === undefined || !running.walk.ownsTag(tag)) return
    if (running.version === this.#replica.descriptor.epoch.version) {
      running.walk.page(rows, more, context)
    } else this.#broken(running, context)
  }

  /** Rows are being replaced, or the region ends. */
  stop(context: Context): void {
    if (this.#running !== undefined) this.#broken(this.#running, context)
  }

  end(context: Context): void {
    this.#running?.walk.stop()
    this.#running = undefined
    context.cancelTimer(TIMER)
  }

  /** Another replica begins to compare itself with this one. */
  asked(begin: EventualBegin, from: NodeName, question: Question, context: Context): void {
    const why = this.#answers.unfit(begin)
    if (why !== undefined) {
      unfit(question, why, context)
      return
    }
    this.#shelf.hear(begin.word.clockMs, context)
    const word = this.#shelf.word(context)
    const other = this.#others.at(from)
    if (other !== undefined) {
      const { writes } = word
      const clockMs = Math.min(word.clockMs, begin.word.clockMs)
      const sealed = sealedAlike(word.mode, begin.word.mode)
      other.answered = { atMs: context.nowMs, clockMs, writes, theirs: begin.word, sealed }
      other.synced = begin.word.synced
    }
    const begun: EventualBegun = { kind: 'eventual.begun', word }
    context.answer(question, begun)
  }

  /** What began with `asked` is done: both have what either had then. */
  ended(message: EventualEnded, from: NodeName, context: Context): void {
    const other = this.#others.at(from)
    const answered = other?.answered
    if (other === undefined || answered === undefined) return
    if (message.life !== context.life || message.writes !== answered.writes) return
    other.answered = undefined
    this.#done(other, { ...answered, theirs: message.word }, context)
    // Only a walk of its own buries.
    if (this.#canBury(context)) this.#others.soon(other, context)
    this.advance(context)
  }

  #begin(other: Other, context: Context): void {
    this.#number += 1
    const { descriptor } = this.#replica
    const walk = new Walk({
      shelf: this.#shelf,
      incoming: this.#incoming,
      target: this.#replica.actorAt(other.store),
      range: descriptor,
      giving: false,
      tag: `${WALK_TAG}${this.#number}`,
      hooks: {
        begun: (theirs, at) => this.#begun(theirs, at),
        saw: (rows, at) => this.#running?.census?.saw(rows, at),
        ended: (why, at) => this.#ended(why, at),
      },
    })
    const { writes, clockMs, mode } = this.#shelf.word(context)
    const { version } = descriptor.epoch
    const began = { atMs: context.nowMs, clockMs, writes, version, mode, sealed: 0 }
    this.#running = { walk, other, ...began, theirs: undefined, census: undefined }
    walk.begin(context)
  }

  #begun(theirs: ReplicaWord, context: Context): boolean {
    const running = this.#running
    if (running === undefined) return false
    running.theirs = theirs
    running.sealed = sealedAlike(running.mode, theirs.mode)
    running.other.synced = theirs.synced
    if (this.#others.unchanged(running.other, theirs) && !this.#canBury(context)) return false
    running.census = new Census(this.#shelf, context)
    return true
  }

  #canBury(context: Context): boolean {
    const { oldestDeadMs } = this.#shelf.state
    return oldestDeadMs !== 0 && oldestDeadMs < this.#shelf.horizonMs(context)
  }

  #ended(why: string | undefined, context: Context): void {
    const running = this.#running
    if (running === undefined) return
    const { theirs, other } = running
    if (why !== undefined || theirs === undefined) {
      context.log.debug({ region: this.#replica.id, store: other.store, why }, 'not compared')
      this.#broken(running, context)
      return
    }
    this.#running = undefined
    running.census?.whole(context)
    const { atMs, writes, sealed } = running
    const clockMs = Math.min(running.clockMs, theirs.clockMs)
    this.#done(other, { atMs, clockMs, writes, theirs, sealed }, context)
    const ended: EventualEnded = {
      kind: 'eventual.ended',
      life: theirs.life,
      writes: theirs.writes,
      moved: running.walk.moved,
      word: this.#shelf.word(context),
    }
    context.send(this.#replica.actorAt(other.store), ended)
    context.mark(running.walk.moved > 0 ? 'eventual.repaired' : 'eventual.compared')
    this.advance(context)
  }

  #broken(running: Running, context: Context): void {
    this.#running = undefined
    running.walk.stop()
    running.census?.broken(context)
    this.#others.failed(running.other, context)
    this.advance(context)
  }

  #done(other: Other, beginning: Beginning, context: Context): void {
    this.#others.whole(other, beginning, context)
    const { state } = this.#shelf
    const synced = state.synced || beginning.theirs.synced
    const fresh = this.#replica.flare.region.tombstoneMs / CONTACT_PART
    const { clockMs } = beginning
    if (synced === state.synced && clockMs - state.contactMs < fresh) return
    if (!state.synced) context.mark('eventual.synced')
    this.#shelf.learn({ synced, contactMs: clockMs }, context)
  }
}

/** The epoch in which both take no more writes; 0: not both do. */
const sealedAlike = (a: RegionMode, b: RegionMode): number =>
  a.sealed && b.sealed && a.epoch === b.epoch ? a.epoch : 0

/** A timer is not set for less. */
const MIN_WAIT_MS = 5
