/**
 * Writes of this node's clients on their way through the log. Each is proposed at most once: here if
 * this member leads, else by the leader it was forwarded to; until a leader is known it waits unsent.
 *
 * W-I1: a write that may have reached a log is never sent again. W-I2: it is answered once: by its own
 * apply here, or by the reason why its fate is unknown. W-I3: another leader alone is no reason: what the last one had
 * replicated is applied all the same, before the new one's first entry. W-I4: and the last one has a moment to say
 * what it did not take, however soon the new one begins.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { PassingMap } from '../../../base/passing-map.ts'
import type { CommandResult } from '../../../core/kv/types.ts'
import type { AskOutcome, Context, Question } from '../../../runtime/actor.ts'
import type { Message } from '../../../runtime/message.ts'
import { entryData, type Origin } from '../../../wire/command.ts'
import type {
  GroupForward,
  GroupForwarded,
  KvBundleDone,
  KvBundled,
  RefusalReason,
} from '../../../wire/messages/group.ts'
import { refuse } from '../../refuse.ts'
import type { Replica } from './replica.ts'

interface Waiter {
  readonly sequence: number
  readonly question: Question
  readonly deadlineMs: number
  readonly data: Bytes
  /** May be in some log: of a leader of this term. */
  sentTerm: number | undefined
}

/** Its writes may have left for the leader. */
interface Forward {
  readonly batch: readonly Waiter[]
  readonly bytes: number
  readonly sentMs: number
  /** Another leads since. */
  over: boolean
}

/** One message to the leader carries at most this much. */
const FORWARD_BYTES = 256 * 1024
/** No more than this is on its way there: what a link has no room for is lost, and nobody is told. */
const FORWARD_WINDOW = 512 * 1024
/** A forward without an answer for so long may be lost: it holds up no others. */
const FORWARD_PATIENCE_MS = 1000
const FORWARD_TAG = 'forward:'

export class Writes {
  readonly #replica: Replica
  /** By sequence, in order of arrival, hence of deadline. */
  readonly #waiters = new PassingMap<number, Waiter>()
  #unsent: Waiter[] = []
  /** Those under way. */
  readonly #forwards = new PassingMap<string, Forward>()
  /** A leader of this term has begun, and writes of earlier ones are yet to be told. */
  #settling: number | undefined
  #sequence = 0
  #forwardNumber = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  get waiting(): number {
    return this.#waiters.size
  }

  take(command: Bytes, question: Question, context: Context): void {
    const refusal = this.#refusal()
    if (refusal !== undefined) {
      refuse(question, refusal, context)
      return
    }
    this.#sequence += 1
    const origin = { peer: this.#replica.self, life: context.life, sequence: this.#sequence }
    const waiter: Waiter = {
      sequence: this.#sequence,
      question,
      deadlineMs: context.nowMs + this.#replica.options.limits.requestTimeoutMs,
      data: entryData(origin, command),
      sentTerm: undefined,
    }
    this.#waiters.set(waiter.sequence, waiter)
    if (this.#replica.leads) this.#propose(waiter, context)
    else this.#unsent.push(waiter)
    this.#replica.flushSoon(context)
  }

  /** Forwards or proposes what waits, now that the turn's requests are in or a leader is known. */
  flush(context: Context): void {
    if (this.#unsent.length === 0) return
    const { leads } = this.#replica
    const leader = this.#replica.leaderElsewhere()
    if (!leads && leader === undefined) return
    const waiting = this.#unsent.filter((it) => this.#waiters.has(it.sequence))
    this.#unsent = []
    if (leads) {
      for (const waiter of waiting) this.#propose(waiter, context)
      return
    }
    for (const batch of inBatches(waiting)) {
      if (this.#underWay(context.nowMs) < FORWARD_WINDOW) this.#forward(batch, context)
      else this.#unsent.push(...batch)
    }
  }

  /** This member leads, the entries come from another's clients. Proposes in order until one is refused. */
  takeForwarded(message: GroupForward, question: Question, context: Context): void {
    let proposed = 0
    let reason = this.#replica.leads ? this.#refusal() : 'no-leader'
    for (const data of message.entries) {
      if (reason !== undefined) break
      const outcome = this.#replica.raft.propose(data)
      if (outcome.ok) proposed += 1
      else reason = outcome.reason === 'overloaded' ? 'overloaded' : 'no-leader'
    }
    if (proposed > 0) this.#replica.flushSoon(context)
    const answer: GroupForwarded = { kind: 'group.forwarded', proposed, reason }
    context.answerNow(question, answer)
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(FORWARD_TAG)
  }

  /** The leader's word on a forward, or why there is none. */
  forwarded(tag: string, outcome: AskOutcome, context: Context): void {
    const forward = this.#forwards.get(tag)
    if (forward === undefined) return
    const { batch } = forward
    this.#forwards.delete(tag)
    if (outcome.ok) {
      const answer = outcome.message as GroupForwarded
      this.#giveBack(batch.slice(answer.proposed), answer.reason ?? 'no-leader', context)
      // A leader that takes no more is asked again with the next tick.
      if (answer.reason === undefined || forward.over) this.flush(context)
    } else if (outcome.reason === 'overloaded') {
      this.#giveBack(batch, 'overloaded', context)
    } else if (outcome.reason === 'unreachable') {
      this.#giveBack(batch, 'no-leader', context)
    } else if (!forward.over) {
      const timeout = outcome.reason === 'timeout'
      for (const waiter of batch) {
        this.#fail(waiter, timeout ? this.#timeout(waiter) : 'leader-changed', context)
      }
    }
  }

  /** An entry was applied. */
  applied(origin: Origin, result: CommandResult, context: Context): void {
    const waiter = this.#answered(origin, context)
    if (waiter === undefined) return
    const header = this.#replica.header()
    const message: Message =
      result.op === 'error'
        ? ({ kind: 'kv.failed', header, error: result.error } as Message)
        : ({ kind: 'kv.write-done', header, result } as Message)
    context.answerNow(waiter.question, message)
  }

  /** So was a bundle. */
  bundleApplied(origin: Origin, results: readonly KvBundled[], context: Context): void {
    const waiter = this.#answered(origin, context)
    if (waiter === undefined) return
    const done: KvBundleDone = { kind: 'kv.bundle-done', term: this.#replica.term, results }
    context.answerNow(waiter.question, done)
  }

  /** Whether a client of this member waits for the result of the entry with this origin. */
  awaits({ peer, life, sequence }: Origin, context: Context): boolean {
    return peer === this.#replica.self && life === context.life && this.#waiters.has(sequence)
  }

  /** Who waits for this entry, if it came from a client of this member in this life. */
  #answered(origin: Origin, context: Context): Waiter | undefined {
    if (!this.awaits(origin, context)) return undefined
    const waiter = this.#waiters.get(origin.sequence)
    this.#waiters.delete(origin.sequence)
    return waiter
  }

  /** Another leader or none: what was sent may be lost or may still commit. */
  leaderChanged(context: Context): void {
    for (const forward of this.#forwards.values()) forward.over = true
    this.flush(context)
  }

  /** The first entry of a leader was applied: what others took before, and is not answered by now, has no answer. */
  settled(term: number, context: Context): void {
    this.#settling = term
    this.#settle(context)
  }

  /** W-I4. */
  #settle(context: Context): void {
    const term = this.#settling
    if (term === undefined) return
    for (const forward of this.#forwards.values()) {
      if (forward.over && isAwaited(forward, context.nowMs)) return
    }
    this.#settling = undefined
    for (const waiter of this.#waiters.values()) {
      const { sentTerm } = waiter
      if (sentTerm !== undefined && sentTerm < term) this.#fail(waiter, 'leader-changed', context)
    }
  }

  expire(context: Context): void {
    this.#settle(context)
    for (const waiter of this.#waiters.values()) {
      if (waiter.deadlineMs > context.nowMs) return
      this.#fail(
        waiter,
        waiter.sentTerm === undefined ? 'no-leader' : this.#timeout(waiter),
        context,
      )
    }
  }

  #timeout({ deadlineMs }: Waiter): RefusalReason {
    return this.#replica.timeoutReason(deadlineMs - this.#replica.options.limits.requestTimeoutMs)
  }

  #refusal(): RefusalReason | undefined {
    const { options, applyLag } = this.#replica
    const full = this.#waiters.size >= options.limits.maxWaiting
    return full || applyLag > options.limits.maxApplyLag ? 'overloaded' : undefined
  }

  #propose(waiter: Waiter, context: Context): void {
    const outcome = this.#replica.raft.propose(waiter.data)
    if (outcome.ok) waiter.sentTerm = this.#replica.term
    else if (outcome.reason === 'overloaded') this.#fail(waiter, 'overloaded', context)
    else this.#unsent.push(waiter)
  }

  #forward(batch: readonly Waiter[], context: Context): void {
    const leader = this.#replica.leaderElsewhere()
    if (leader === undefined) return
    this.#forwardNumber += 1
    const tag = `${FORWARD_TAG}${this.#forwardNumber}`
    this.#forwards.set(tag, { batch, bytes: bytesOf(batch), sentMs: context.nowMs, over: false })
    for (const waiter of batch) waiter.sentTerm = this.#replica.term
    const message: GroupForward = { kind: 'group.forward', entries: batch.map((it) => it.data) }
    context.ask(leader, message, { tag, timeoutMs: this.#replica.options.limits.requestTimeoutMs })
  }

  #underWay(nowMs: number): number {
    let underWay = 0
    for (const forward of this.#forwards.values()) {
      if (!forward.over && isAwaited(forward, nowMs)) underWay += forward.bytes
    }
    return underWay
  }

  /** Certainly in no log: they wait for a leader again, or fail with this reason. */
  #giveBack(batch: readonly Waiter[], reason: RefusalReason, context: Context): void {
    for (const waiter of batch) {
      if (!this.#waiters.has(waiter.sequence)) continue
      waiter.sentTerm = undefined
      if (reason === 'no-leader') this.#unsent.push(waiter)
      else this.#fail(waiter, reason, context)
    }
  }

  #fail(waiter: Waiter, reason: RefusalReason, context: Context): void {
    if (this.#waiters.delete(waiter.sequence)) refuse(waiter.question, reason, context)
  }
}

const isAwaited = ({ sentMs }: Forward, nowMs: number): boolean =>
  nowMs - sentMs < FORWARD_PATIENCE_MS

function bytesOf(batch: readonly Waiter[]): number {
  let bytes = 0
  for (const { data } of batch) bytes += data.length
  return bytes
}

function inBatches(waiters: readonly Waiter[]): readonly Waiter[][] {
  const batches: Waiter[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const waiter of waiters) {
    if (bytes + waiter.data.length > FORWARD_BYTES) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)?.push(waiter)
    bytes += waiter.data.length
  }
  return batches
}
