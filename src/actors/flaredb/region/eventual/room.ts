/**
 * The eventual side of a region's replica: what clients read and write here, what the replicas owe each other. Outside of
 * the log, but for the range, the peers and the mode, which come from it.
 */

import type { NodeName } from '../../../../base/ids.ts'
import { mayHandOver } from '../../../../core/eventual/horizon.ts'
import { type EventualState, GUEST } from '../../../../core/eventual/state.ts'
import type { EventualStatus } from '../../../../core/eventual/types.ts'
import type { ChildStart } from '../../../../core/region/applied.ts'
import type { Range } from '../../../../core/region/descriptor.ts'
import type { RegionDescriptor, RegionId } from '../../../../core/region/types.ts'
import type { Context, Input, Question } from '../../../../runtime/actor.ts'
import type { Message } from '../../../../runtime/message.ts'
import { readEventualState } from '../../../../storage/eventual-state.ts'
import { GroupKeys } from '../../../../storage/keyspace.ts'
import type { StoreOp } from '../../../../storage/store.ts'
import type {
  EventualBegin,
  EventualCompare,
  EventualEnded,
  EventualFetch,
  EventualPush,
  EventualRead,
  EventualWrite,
} from '../../../../wire/messages/eventual.ts'
import type { PulseTold } from '../../../../wire/messages/pulse.ts'
import type { Admission } from '../admission.ts'
import { type Replica, regionGroup } from '../replica.ts'
import { Answers, unfit } from './answers.ts'
import { childStateOp } from './birth.ts'
import { Comparisons } from './comparisons.ts'
import { Gate } from './gate.ts'
import { HandOver, outside } from './hand-over.ts'
import { Incoming } from './incoming.ts'
import { Others } from './others.ts'
import { Pushes } from './pushes.ts'
import { EventualReads } from './reads.ts'
import { Shelf } from './shelf.ts'
import { Writes } from './writes.ts'

/** Where clients' requests are counted for the reports. */
export interface Counted {
  readonly commands: { taken: number }
  readonly reads: { taken: number }
}

export class Eventual {
  readonly shelf: Shelf
  readonly #replica: Replica
  readonly #others: Others
  readonly #writes: Writes
  readonly #reads: EventualReads
  readonly #incoming: Incoming
  readonly #pushes: Pushes
  readonly #answers: Answers
  readonly #comparisons: Comparisons
  #leaving: HandOver | undefined
  #flushing = false

  /** As its rows on disk say. */
  static of(replica: Replica, admission: Admission, counted: Counted, context: Context): Eventual {
    const state = stateOn(replica.keys, context) ?? GUEST
    const eventual = new Eventual(replica, admission, counted, state)
    // A snapshot may have brought it a neighbour's keys, whose rows lie here.
    const { absorbed } = replica.state
    if (absorbed !== undefined) eventual.#inherit(absorbed.id, context)
    return eventual
  }

  private constructor(
    replica: Replica,
    admission: Admission,
    counted: Counted,
    state: EventualState,
  ) {
    const shelf = new Shelf(replica, state)
    const gate = new Gate(replica, shelf, admission)
    this.shelf = shelf
    this.#replica = replica
    this.#others = new Others(replica, shelf)
    shelf.lagging((nowMs) => this.#others.lagMs(nowMs))
    this.#writes = new Writes(shelf, gate, {
      written: (behind, context) => this.#written(behind, context),
      counted: counted.commands,
    })
    this.#reads = new EventualReads(replica, { shelf, gate, counted: counted.reads })
    this.#incoming = new Incoming(replica, shelf)
    this.#pushes = new Pushes(replica, shelf, this.#others)
    this.#answers = new Answers(replica, shelf)
    const rooms = { incoming: this.#incoming, answers: this.#answers }
    this.#comparisons = new Comparisons(replica, shelf, this.#others, rooms)
  }

  /** Peers are others than before, or are now known. */
  register(context: Context): void {
    this.#others.register(context)
    this.#comparisons.advance(context)
  }

  question(message: Message, from: NodeName, question: Question, context: Context): void {
    switch (message.kind) {
      case 'eventual.write':
        this.#writes.take(message as EventualWrite, question, context)
        return
      case 'eventual.read':
        this.#reads.take(message as EventualRead, question, context)
        return
      case 'eventual.push':
        this.#push(message as EventualPush, question, context)
        return
      case 'eventual.begin':
        this.#comparisons.asked(message as EventualBegin, from, question, context)
        return
      case 'eventual.compare':
        this.#answers.compare(message as EventualCompare, question, context)
        return
      case 'eventual.fetch':
        this.#answers.fetch(message as EventualFetch, question, context)
        return
      default:
        return
    }
  }

  message(message: Message, from: NodeName, context: Context): void {
    if (message.kind === 'eventual.flush') {
      this.#flushing = false
      this.#pushes.flush(context)
    } else if (message.kind === 'eventual.ended') {
      this.#comparisons.ended(message as EventualEnded, from, context)
    }
  }

  /** Takes the input if it belongs here. */
  takes(input: Input, context: Context): boolean {
    if (this.#leaving?.takes(input, context)) return true
    switch (input.type) {
      case 'timer':
        if (!this.#comparisons.ownsTag(input.name)) return false
        this.#comparisons.advance(context)
        return true
      case 'answer':
        return this.#answered(input, context)
      case 'fetched':
        return this.#found(input, context)
      case 'scanned':
        return this.#page(input, context)
      default:
        return false
    }
  }

  /** A node fell silent: what it wrote last may have reached only some. One came back: who knows what it lacks. */
  told({ node, now }: PulseTold, context: Context): void {
    const other = this.#others.at(node)
    if (other === undefined) return
    if (now === 'silent') this.#others.allBehind(context)
    else this.#others.behind(other, context)
    this.#comparisons.advance(context)
  }

  /** What the parts of a split begin with. What waited for peers goes by comparisons, of each part. */
  split(children: readonly ChildStart[], context: Context): readonly StoreOp[] {
    this.#others.allBehind(context)
    const { state } = this.shelf
    const ops = children.map((child) => childStateOp(child, state))
    let { rows, bytes } = state.size
    for (const { state: child } of children) {
      rows = Math.max(0, rows - child.size.rows)
      bytes = Math.max(0, bytes - child.size.bytes)
    }
    this.shelf.measured({ rows, bytes })
    return [...ops, this.shelf.stateOp()]
  }

  /** Rows of a neighbour, sealed here, became this region's. */
  joined(source: RegionId, context: Context): void {
    const { rows, bytes } = this.shelf.size
    const more = this.#inherit(source, context)?.size
    if (more !== undefined) {
      this.shelf.measured({ rows: rows + more.rows, bytes: bytes + more.bytes })
    }
    this.#others.allBehind(context)
    this.#comparisons.advance(context)
  }

  /**
   * Before this replica goes for good: `then` follows when others have all that lies here. False: it has nothing that
   * they lack, or was away for so long that what it has may have been deleted and forgotten.
   */
  leave(then: (context: Context) => void, context: Context): boolean {
    const { synced, state } = this.shelf
    const { tombstoneMs } = this.#replica.flare.region
    if (!synced) return false
    if (!mayHandOver(context.wallMs, tombstoneMs, state.contactMs)) {
      context.mark('eventual.away-too-long')
      return false
    }
    this.#handOver([this.#replica.descriptor], false, then, context)
    return true
  }

  /** Before a snapshot makes the region narrower. False: it does not. */
  narrow(to: RegionDescriptor, then: (context: Context) => void, context: Context): boolean {
    const ranges = outside(this.#replica.descriptor, to)
    if (ranges.length === 0) return false
    this.#handOver(ranges, true, then, context)
    return true
  }

  /** A snapshot of the group is put in place: nothing is compared until then. */
  interrupted(context: Context): void {
    this.#comparisons.stop(context)
  }

  end(context: Context): void {
    this.#comparisons.end(context)
  }

  status(nowMs: number): EventualStatus {
    const peers = this.#others.lags(nowMs)
    const lagMs = this.#others.lagMs(nowMs)
    return { mode: this.#replica.state.mode, synced: this.shelf.synced, lagMs, peers }
  }

  /** The region is sealed: compares with whoever has not been compared since both were. */
  compareSealed(context: Context): void {
    const { epoch } = this.#replica.state.mode
    for (const other of this.#others.all) {
      if (other.sealed !== epoch) this.#others.behind(other, context)
    }
    this.#comparisons.advance(context)
  }

  /** All that the peer had when it was sealed in this epoch is here. */
  isSealedWith(peer: number, epoch: number): boolean {
    return this.#others.find(peer)?.sealed === epoch
  }

  /** Synced, and no peer lacks anything that lies here, as far as is known. */
  get settled(): boolean {
    return this.shelf.synced && this.#others.all.every((other) => this.#others.hasAll(other))
  }

  /** Whether that peer may count as caught up. */
  hasSynced(peer: number): boolean {
    return peer === this.#replica.self
      ? this.shelf.synced
      : (this.#others.find(peer)?.synced ?? false)
  }

  /** Stamps lie above those of another region's rows, too. */
  #inherit(region: RegionId, context: Context): EventualState | undefined {
    const theirs = stateOn(new GroupKeys(regionGroup(region)), context)
    if (theirs !== undefined) this.shelf.inherit(theirs, context)
    return theirs
  }

  #handOver(
    ranges: readonly Range[],
    drop: boolean,
    then: (context: Context) => void,
    context: Context,
  ): void {
    this.#leaving = new HandOver({
      replica: this.#replica,
      shelf: this.shelf,
      incoming: this.#incoming,
      ranges,
      drop,
      done: (later) => {
        this.#leaving = undefined
        then(later)
      },
    })
    this.#leaving.begin(context)
  }

  #written(behind: readonly number[], context: Context): void {
    for (const peer of behind) {
      const other = this.#others.find(peer)
      if (other !== undefined) this.#others.behind(other, context)
    }
    if (behind.length > 0) this.#comparisons.advance(context)
    if (this.#flushing) return
    this.#flushing = true
    context.sendNow(context.self, { kind: 'eventual.flush' })
  }

  #push({ block, onward }: EventualPush, question: Question, context: Context): void {
    if (!this.#replica.open) {
      unfit(question, 'not-ready', context)
      return
    }
    const then = (later: Context): void => later.answer(question, { kind: 'eventual.pushed' })
    const why = this.#incoming.take(block, then, context)
    if (why !== undefined) unfit(question, why, context)
    if (!onward) return
    this.#others.allBehind(context)
    this.#comparisons.advance(context)
  }

  #answered(
    { tag, outcome }: Extract<Input, { readonly type: 'answer' }>,
    context: Context,
  ): boolean {
    if (this.#pushes.ownsTag(tag)) {
      this.#pushes.answered(tag, outcome, context)
      this.#comparisons.advance(context)
    } else if (this.#comparisons.ownsTag(tag)) this.#comparisons.answered(tag, outcome, context)
    else return false
    return true
  }

  #found({ tag, values }: Extract<Input, { readonly type: 'fetched' }>, context: Context): boolean {
    if (this.#incoming.ownsTag(tag)) this.#incoming.found(tag, values, context)
    else if (this.#writes.ownsTag(tag)) this.#writes.found(tag, values, context)
    else if (this.#reads.ownsTag(tag)) this.#reads.found(tag, values, context)
    else if (this.#answers.ownsTag(tag)) this.#answers.found(tag, values, context)
    else return false
    return true
  }

  #page(
    { tag, rows, more }: Extract<Input, { readonly type: 'scanned' }>,
    context: Context,
  ): boolean {
    if (this.#reads.ownsTag(tag)) this.#reads.page(tag, rows, more, context)
    else if (this.#answers.ownsTag(tag)) this.#answers.page(tag, rows, more, context)
    else if (this.#comparisons.ownsTag(tag)) this.#comparisons.page(tag, rows, more, context)
    else return false
    return true
  }
}

function stateOn(keys: GroupKeys, context: Context): EventualState | undefined {
  const record = context.read(keys.eventual())
  return record && readEventualState(keys, record)
}
