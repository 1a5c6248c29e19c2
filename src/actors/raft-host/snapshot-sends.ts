/**
 * Sends snapshots to peers whose entries are cut away: spooled page by page off the thread while writes go on. One chunk
 * is under way per peer; one that was not confirmed is sent again. The node's gate has a place for it first. What a
 * snapshot is made of is its source's business.
 *
 * What breaks off because the peer does not answer goes on where it was when the peer is back, if it still is of use then
 * and nothing had to be held here for it.
 */

import { must } from '../../base/assert.ts'
import type { GroupId, PeerId } from '../../base/ids.ts'
import type { RaftMachine } from '../../core/raft/machine.ts'
import type { AskOutcome, Context } from '../../runtime/actor.ts'
import type { Address } from '../../runtime/address.ts'
import type { Message } from '../../runtime/message.ts'
import { after } from '../../storage/pages.ts'
import { checksumRows } from '../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../storage/store.ts'
import type {
  SnapshotChunk,
  SnapshotClaim,
  SnapshotClaimed,
  SnapshotPlace,
  SnapshotWants,
} from '../../wire/messages/snapshot.ts'
import type { TreeOptions } from '../options.ts'
import { gateOf } from './snapshot-limiter/behavior.ts'
import type { Beginning } from './snapshot-receipts.ts'

/** Who sends. */
interface Sender {
  readonly raft: RaftMachine
  readonly options: Pick<TreeOptions, 'limits'>
  actorOf(peer: PeerId): Address | undefined
}

/** Whose snapshots they are. */
export interface SnapshotSource<Begin extends Beginning> {
  readonly group: GroupId
  readonly replica: Sender
  /** Whether the state of now can go to a peer that needs at least so much of it. */
  serves(to: PeerId, atLeastIndex: number): boolean
  /** The state of now, under a name of its own. */
  draw(id: string, to: PeerId): Drawn<Begin>
  /** Whether the rest of a snapshot still belongs to its beginning. */
  goesWith(begin: Begin): boolean
}

/** One snapshot before it is sent. */
export interface Drawn<Begin> {
  readonly begin: Begin
  /** Small rows of the snapshot's very index: sent before the first page. */
  readonly head: readonly StoreOp[]
  readonly ranges: readonly KeyRange[]
  /** Lets go of what is held here for it. */
  readonly release?: () => void
}

/** Waits for the gate's word. */
interface Claiming {
  readonly to: PeerId
  readonly atLeastIndex: number
}

interface Sending<Begin> {
  readonly to: PeerId
  readonly drawn: Drawn<Begin>
  readonly left: KeyRange[]
  /** What is asked and not confirmed. */
  pending: Begin | SnapshotChunk
  failures: number
  /** Broke off: its beginning was sent again, to hear how far the peer is. */
  resumed: boolean
}

const ASK_MS = 3000
const RETRY_MS = 500
const FAILURES_MAX = 12
const CHUNK_ROWS = 2000
const PAGE_TAG = 'spool:'
const CLAIM_TAG = 'claim:'
const ASK_TAG = 'chunk:'
const RETRY_TIMER = 'resend:'
const TAGS = [PAGE_TAG, CLAIM_TAG, ASK_TAG, RETRY_TIMER]

export class SnapshotSends<Begin extends Beginning & Message> {
  readonly #source: SnapshotSource<Begin>
  readonly #claiming = new Map<number, Claiming>()
  readonly #sending = new Map<number, Sending<Begin>>()
  /** Broken off, by peer. */
  readonly #broken = new Map<PeerId, Sending<Begin>>()
  #number = 0

  constructor(source: SnapshotSource<Begin>) {
    this.#source = source
  }

  begin(to: PeerId, atLeastIndex: number, context: Context): void {
    this.#number += 1
    this.#claiming.set(this.#number, { to, atLeastIndex })
    const claim: SnapshotClaim = { kind: 'snapshot.claim', group: this.#source.group, to }
    const tag = `${CLAIM_TAG}${this.#number}`
    context.ask(gateOf(context.self), claim, { tag, timeoutMs: ASK_MS })
  }

  ownsTag(tag: string): boolean {
    return TAGS.some((own) => tag.startsWith(own))
  }

  /** A page for the next chunk. */
  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const number = numberIn(tag)
    const sending = this.#sending.get(number)
    if (sending === undefined) return
    if (!this.#source.goesWith(sending.drawn.begin)) {
      this.#end(number, sending, false, context)
      return
    }
    const range = must(sending.left.shift(), 'a page of something')
    if (more) sending.left.unshift(after(range, rows))
    this.#send(number, sending, rows, sending.left.length === 0, context)
  }

  answered(tag: string, outcome: AskOutcome, context: Context): void {
    const number = numberIn(tag)
    if (tag.startsWith(CLAIM_TAG)) {
      this.#claimed(number, outcome, context)
      return
    }
    const sending = this.#sending.get(number)
    if (sending === undefined) return
    if (!outcome.ok || outcome.message.kind !== 'snapshot.wants') {
      this.#failed(number, sending, context)
      return
    }
    const { next, refused } = outcome.message as SnapshotWants
    const { pending, resumed } = sending
    const due = following(pending)
    sending.resumed = false
    if (resumed && !refused && next === due - 1) this.#ask(number, pending, context)
    else if (refused || next !== due) this.#end(number, sending, false, context)
    else if (isChunk(pending) && pending.last) this.#end(number, sending, true, context)
    else this.#next(number, sending, context)
  }

  retry(name: string, context: Context): void {
    const number = numberIn(name)
    const sending = this.#sending.get(number)
    if (sending !== undefined) this.#ask(number, sending.pending, context)
  }

  /** This peer leads no more: it has nothing to say. */
  stop(context: Context): void {
    for (const [number, sending] of this.#sending) this.#end(number, sending, false, context)
    this.#broken.clear()
  }

  #claimed(number: number, outcome: AskOutcome, context: Context): void {
    const claiming = this.#claiming.get(number)
    if (claiming === undefined) return
    this.#claiming.delete(number)
    const { to, atLeastIndex } = claiming
    const granted =
      outcome.ok &&
      outcome.message.kind === 'snapshot.claimed' &&
      (outcome.message as SnapshotClaimed).granted
    if (granted && this.#source.serves(to, atLeastIndex) && this.#source.replica.actorOf(to)) {
      this.#start(number, claiming, context)
      return
    }
    if (granted) this.#place('snapshot.leave', to, context)
    this.#source.replica.raft.step({ type: 'snapshot-failed', to })
  }

  #place(kind: SnapshotPlace['kind'], to: PeerId, context: Context): void {
    const place: SnapshotPlace = { kind, group: this.#source.group, to }
    context.send(gateOf(context.self), place)
  }

  #start(number: number, { to, atLeastIndex }: Claiming, context: Context): void {
    const broken = this.#broken.get(to)
    this.#broken.delete(to)
    const begun = broken?.drawn.begin
    if (broken && begun && begun.meta.index >= atLeastIndex && this.#source.goesWith(begun)) {
      context.mark('region.snapshot-resumed')
      this.#sending.set(number, { ...broken, failures: 0, resumed: true })
      this.#ask(number, begun, context)
      return
    }
    const drawn = this.#source.draw(`${context.life}.${number}`, to)
    const { begin, ranges } = drawn
    const fresh = { pending: begin, failures: 0, resumed: false }
    this.#sending.set(number, { to, drawn, left: [...ranges], ...fresh })
    this.#ask(number, begin, context)
  }

  #next(number: number, sending: Sending<Begin>, context: Context): void {
    sending.failures = 0
    if (!isChunk(sending.pending)) {
      this.#send(number, sending, rowsOf(sending.drawn.head), false, context)
      return
    }
    const range = must(sending.left[0], 'there is more to send')
    const limit = {
      rows: CHUNK_ROWS,
      bytes: this.#source.replica.options.limits.snapshotChunkBytes,
    }
    context.scan(range, limit, `${PAGE_TAG}${number}`)
  }

  #send(
    number: number,
    sending: Sending<Begin>,
    rows: readonly Row[],
    last: boolean,
    context: Context,
  ): void {
    const chunk: SnapshotChunk = {
      kind: 'snapshot.chunk',
      id: sending.drawn.begin.id,
      sequence: following(sending.pending),
      rows,
      checksum: checksumRows(rows),
      last,
    }
    sending.pending = chunk
    this.#ask(number, chunk, context)
  }

  #ask(number: number, message: Message, context: Context): void {
    const sending = must(this.#sending.get(number), 'a snapshot under way')
    const at = this.#source.replica.actorOf(sending.to)
    if (at === undefined) {
      this.#end(number, sending, false, context)
      return
    }
    this.#place('snapshot.keep', sending.to, context)
    context.ask(at, message, { tag: `${ASK_TAG}${number}`, timeoutMs: ASK_MS })
  }

  #failed(number: number, sending: Sending<Begin>, context: Context): void {
    sending.failures += 1
    if (sending.failures < FAILURES_MAX) {
      context.setTimer(`${RETRY_TIMER}${number}`, RETRY_MS)
      return
    }
    if (sending.drawn.release === undefined) this.#broken.set(sending.to, sending)
    this.#end(number, sending, false, context)
  }

  #end(number: number, sending: Sending<Begin>, whole: boolean, context: Context): void {
    const { to, drawn } = sending
    this.#sending.delete(number)
    drawn.release?.()
    this.#place('snapshot.leave', to, context)
    const { index } = drawn.begin.meta
    this.#source.replica.raft.step(
      whole ? { type: 'snapshot-sent', to, index } : { type: 'snapshot-failed', to },
    )
  }
}

const rowsOf = (ops: readonly StoreOp[]): Row[] =>
  ops.flatMap((op): Row[] => (op.type === 'put' ? [[op.key, op.value]] : []))

const numberIn = (tag: string): number => Number(tag.slice(tag.indexOf(':') + 1))

const isChunk = (pending: Message | SnapshotChunk): pending is SnapshotChunk =>
  pending.kind === 'snapshot.chunk'

/** Number of the chunk behind this one, or behind a beginning. */
const following = (pending: Message | SnapshotChunk): number =>
  isChunk(pending) ? pending.sequence + 1 : 0
