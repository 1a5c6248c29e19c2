/**
 * Reads of clients, on the leader. All of one turn share a read index and wait until that is applied here. Then
 * each, at one moment, looks at locks and takes its timestamp from the evaluator, so that nothing is committed at
 * or below it any more; it waits for what the log has below it already, and runs off the thread, page by page.
 * The epoch is checked when a read comes, when it begins and when it is done.
 */

import { EMPTY } from '../../../base/bytes.ts'
import { PassingMap } from '../../../base/passing-map.ts'
import { beginChanges } from '../../../core/region/feed/reader.ts'
import { type DataQuery, lockPage, locksSince } from '../../../core/region/read/locks.ts'
import type { PageReader, PageWish } from '../../../core/region/read/page-reader.ts'
import { beginRead, type Begun as Look } from '../../../core/region/read/readers.ts'
import type { VersionRow } from '../../../core/region/rows.ts'
import { NEVER, physicalMs } from '../../../core/region/timestamps.ts'
import type {
  RegionAnswer,
  RegionEpoch,
  RegionQuery,
  Timestamp,
} from '../../../core/region/types.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import { readVersionRow } from '../../../storage/region-rows.ts'
import type { Row } from '../../../storage/store.ts'
import type { RegionRead, RegionReadDone } from '../../../wire/messages/region.ts'
import type { Commands } from './commands.ts'
import type { Heat } from './heat.ts'
import type { Leadership } from './leadership.ts'
import { refusedByMode } from './mode.ts'
import { epochRefusal, refuse } from './refuse.ts'
import type { Replica } from './replica.ts'

interface Waiter {
  readonly query: RegionQuery
  readonly epoch: RegionEpoch
  readonly question: Question
  readonly deadlineMs: number
}

/** Has its timestamp, and no lock stood in its way. */
interface Begun {
  readonly waiter: Waiter
  readonly at: Timestamp
  readonly reader: PageReader
}

interface Behind {
  readonly waiter: Waiter
  /** Must be applied before it goes on. */
  readonly index: number
  /** Undefined: it has yet to begin. */
  readonly begun: Begun | undefined
}

const TAG = 'read:'
const PAGE_BYTES = 512 * 1024
const BUSY_MS = 50

export class Reads {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #commands: Commands
  readonly #heat: Heat
  #asked: Waiter[] = []
  readonly #confirming = new PassingMap<number, readonly Waiter[]>()
  #behind: Behind[] = []
  readonly #running = new PassingMap<number, Begun>()
  #count = 0
  #token = 0
  #number = 0
  /** Since the last report. */
  taken = 0

  constructor(replica: Replica, leadership: Leadership, commands: Commands, heat: Heat) {
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
    this.#heat = heat
  }

  get waiting(): number {
    return this.#count
  }

  take({ query, epoch }: RegionRead, question: Question, context: Context): void {
    const { limits } = this.#replica.options
    const refusal =
      refusedByMode(this.#replica.state.mode, 'strong', 'read') ??
      this.#leadership.refusal() ??
      epochRefusal(this.#replica, epoch, 'data')
    if (refusal !== undefined) {
      refuse(question, refusal, context)
      return
    }
    if (this.#count >= limits.maxWaiting) {
      refuse(question, { reason: 'busy', retryMs: BUSY_MS }, context)
      return
    }
    this.taken += 1
    this.#heat.asked(query.op === 'get' ? (query.keys[0] ?? EMPTY) : query.from, context)
    this.#count += 1
    const deadlineMs = context.nowMs + limits.requestTimeoutMs
    this.#asked.push({ query, epoch, question, deadlineMs })
    this.#replica.flushSoon(context)
  }

  /** One read index for all that was asked since the last flush. */
  flush(): void {
    if (this.#asked.length === 0) return
    this.#token += 1
    this.#confirming.set(this.#token, this.#asked)
    this.#asked = []
    this.#replica.raft.step({ type: 'read-index', token: this.#token })
  }

  confirmed(token: number, index: number, context: Context): void {
    const waiters = this.#confirming.get(token) ?? []
    this.#confirming.delete(token)
    for (const waiter of waiters) this.#behind.push({ waiter, index, begun: undefined })
    this.applied(context)
  }

  /** Not served: asked again at the next tick, while this peer leads. */
  refused(token: number, context: Context): void {
    const waiters = this.#confirming.get(token) ?? []
    this.#confirming.delete(token)
    for (const waiter of waiters) {
      if (this.#leadership.refusal() === undefined) this.#asked.push(waiter)
      else this.#refuse(waiter, context)
    }
  }

  /** More is applied: whoever waited for it goes on. */
  applied(context: Context): void {
    const { appliedIndex } = this.#replica.state
    if (!this.#replica.whole || !this.#behind.some(({ index }) => index <= appliedIndex)) return
    const ready = this.#behind.filter(({ index }) => index <= appliedIndex)
    this.#behind = this.#behind.filter(({ index }) => index > appliedIndex)
    for (const { waiter, begun } of ready) {
      if (begun === undefined) this.#begin(waiter, context)
      else this.#waited(begun, context)
    }
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(TAG)
  }

  page(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const [number, read] = tag.slice(TAG.length).split(' ').map(Number) as [number, number]
    const running = this.#running.get(number)
    if (running === undefined) return
    running.reader.found(read, rows.map(readVersionRow), more)
    this.#go(number, running, context)
  }

  /** Leadership is over, or the rows are being replaced. */
  end(context: Context): void {
    const waiters = [
      ...this.#asked,
      ...[...this.#confirming.values()].flat(),
      ...this.#behind.map(({ waiter }) => waiter),
    ]
    this.#asked = []
    this.#confirming.clear()
    this.#behind = []
    for (const waiter of waiters) this.#refuse(waiter, context)
    if (this.#replica.whole) return
    for (const { waiter } of this.#running.values()) this.#refuse(waiter, context)
    this.#running.clear()
  }

  expire(context: Context): void {
    const alive = (waiter: Waiter): boolean => {
      if (waiter.deadlineMs > context.nowMs) return true
      this.#refuse(waiter, context)
      return false
    }
    this.#asked = this.#asked.filter(alive)
    this.#behind = this.#behind.filter(({ waiter }) => alive(waiter))
    for (const [token, waiters] of this.#confirming) {
      const left = waiters.filter(alive)
      if (left.length > 0) this.#confirming.set(token, left)
      else this.#confirming.delete(token)
    }
  }

  #begin(waiter: Waiter, context: Context): void {
    const { evaluator } = this.#leadership
    if (evaluator === undefined) {
      this.#refuse(waiter, context)
      return
    }
    if (this.#refuseEpoch(waiter, context)) return
    const { state, descriptor, raft } = this.#replica
    const { query } = waiter
    if (query.op === 'locks') {
      this.#answer(waiter, lockPage(state.locks, query, descriptor), context)
      return
    }
    // What it may have to wait for must be in the log.
    this.#commands.run(context)
    const { at, wait } = evaluator.beginRead(query)
    const begun = this.#look(query, at, context)
    if (begun.type === 'answer') {
      this.#answer(waiter, begun.answer, context)
      return
    }
    const taken = { waiter, at, reader: begun.reader }
    if (wait) this.#behind.push({ waiter, index: raft.core.log.lastIndex, begun: taken })
    else this.#run(taken, context)
  }

  #look(query: DataQuery | ChangesQuery, at: Timestamp, context: Context): Look {
    const { state, descriptor, ring } = this.#replica
    const late = tooOld(query, state.safePoint)
    if (late !== undefined) return { type: 'answer', answer: late }
    if (query.op === 'changes') {
      return beginChanges(query, at, { descriptor, locks: state.locks, ring })
    }
    const nowMs = query.at === undefined ? this.#leadership.clockMs(context) : physicalMs(at)
    return beginRead(query, descriptor, state.locks, { at, nowMs })
  }

  #waited(begun: Begun, context: Context): void {
    const { waiter, at } = begun
    const { query } = waiter
    const { state, descriptor } = this.#replica
    const reads = query.op !== 'locks' && query.op !== 'changes'
    const locks = reads ? locksSince(state.locks, query, at, descriptor) : []
    if (locks.length > 0) this.#answer(waiter, { op: 'locked', locks }, context)
    else this.#run(begun, context)
  }

  #run(begun: Begun, context: Context): void {
    if (this.#refuseEpoch(begun.waiter, context)) return
    this.#number += 1
    this.#running.set(this.#number, begun)
    this.#go(this.#number, begun, context)
  }

  #go(number: number, begun: Begun, context: Context): void {
    const { waiter, reader } = begun
    while (!reader.done) {
      const wishes = reader.wants()
      if (wishes.length === 0) return
      for (const wish of wishes) {
        const rows = this.#known(begun, wish, context)
        if (rows === undefined) this.#scan(number, wish, context)
        else reader.found(wish.read, rows, false)
      }
    }
    this.#running.delete(number)
    if (!this.#refuseEpoch(waiter, context)) this.#end(begun, context)
  }

  /** Of a key whose newest version this leader knows by name: one row, which takes no iterator and no other thread. */
  #known(
    { waiter, at }: Begun,
    { span }: PageWish,
    context: Context,
  ): readonly VersionRow[] | undefined {
    if (waiter.query.op !== 'get') return undefined
    const { key } = span.from
    const seen = this.#leadership.evaluator?.seenAt(key, at)
    if (seen?.version === NEVER) return []
    const name = seen && this.#replica.data.version(key, seen.version)
    const row = name && context.read(name)
    return name && row && [readVersionRow([name, row])]
  }

  /** Versions that it would have seen may have been dropped while it read. */
  #end({ waiter, at, reader }: Begun, context: Context): void {
    const { safePoint } = this.#replica.state
    const { query } = waiter
    const whole = (query.op === 'changes' ? query.since : at) >= safePoint
    if (whole) this.#answer(waiter, reader.answer(), context)
    else if (query.op === 'locks' || (query.op !== 'changes' && query.at === undefined)) {
      this.#refuse(waiter, context)
    } else this.#answer(waiter, { op: 'too-old', safePoint }, context)
  }

  #scan(number: number, { read, span }: PageWish, context: Context): void {
    const limit = { rows: span.rows, bytes: PAGE_BYTES }
    context.scan(this.#replica.data.versionSpan(span), limit, `${TAG}${number} ${read}`)
  }

  #answer(waiter: Waiter, answer: RegionAnswer, context: Context): void {
    this.#count -= 1
    const done: RegionReadDone = { kind: 'region.read-done', answer }
    context.answerNow(waiter.question, done)
  }

  #refuseEpoch(waiter: Waiter, context: Context): boolean {
    const refusal = epochRefusal(this.#replica, waiter.epoch, 'data')
    if (refusal === undefined) return false
    this.#count -= 1
    refuse(waiter.question, refusal, context)
    return true
  }

  #refuse(waiter: Waiter, context: Context): void {
    this.#count -= 1
    const refusal = this.#leadership.refusal() ?? { reason: 'not-ready' }
    refuse(waiter.question, refusal, context)
  }
}

type ChangesQuery = Extract<RegionQuery, { op: 'changes' }>

/** Versions that a snapshot so old would see, or changes since then, may be gone. */
function tooOld(query: DataQuery | ChangesQuery, safePoint: Timestamp): RegionAnswer | undefined {
  const oldest = query.op === 'changes' ? query.since : query.at
  return oldest !== undefined && oldest < safePoint ? { op: 'too-old', safePoint } : undefined
}
