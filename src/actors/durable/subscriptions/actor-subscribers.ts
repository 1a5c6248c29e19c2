/**
 * The members of one actor. After a commit, a *round* checks those whose grant or query may have changed. Only then
 * do the commit's events, broadcasts and chunks go out, so a user whom it has removed gets none of them.
 *
 * A round sees only the last state, although the next handler may have admitted a user again. So whatever `authorize`
 * has to say about one handler's changes is also asked before the next one runs.
 */

import type { KeyText } from '../../../base/bytes.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import { emittedPage, pageBytes } from '../../../core/durable/events.ts'
import { MAX_RUNS } from '../../../core/durable/limits.ts'
import type { CallOutcome, Rejected } from '../../../core/durable/outcomes.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { ActorTransaction } from '../../../core/durable/transaction.ts'
import type { Transactor } from '../../../core/durable/transactor.ts'
import type { EventPage } from '../../../core/durable/types.ts'
import { rejected } from '../code/invoke.ts'
import type { WorkItem } from '../host/active-actor.ts'
import { TOO_MANY_RUNS } from '../host/user-handlers.ts'
import { type Budget, LOSSY_SHARE } from './budget.ts'
import { Changes } from './changes.ts'
import {
  type CheckServices,
  checkSubscriber,
  decide,
  shortValue,
  type Verdict,
  withinBudget,
} from './check.ts'
import type { SendBuffer, Value } from './send-buffer.ts'
import { SharedResults } from './shared-results.ts'
import type { Stream, StreamView } from './stream.ts'
import type { Grant, Subscriber } from './subscriber.ts'

/** The members of one job. The actor's calls run between two of them. */
const SUBSCRIBERS_PER_ITEM = 256
const BROADCAST_BYTES = 128

const GIVEN_UP: Verdict = { outcome: TOO_MANY_RUNS }

const NOT_COMMITTED = rejected('unavailable', 'a change of the actor could not be committed')

export const NO_MEMORY = rejected(
  'overloaded',
  "this actor's thread has no memory for more connections, watches and their results; try again later",
)

export interface SubscriberServices extends CheckServices {
  readonly pushBudget: Budget
  submit(item: WorkItem): void
  /** Calls back after a pause, unless the host has closed. */
  retry(again: () => void): void
  end(subscriber: Subscriber, outcome: CallOutcome): void
}

export interface OutgoingBroadcast {
  readonly data: string
  /** The ID of the only connection that gets it, or the one that does not. */
  readonly to?: string | undefined
  readonly except?: string | undefined
}

interface HeldBroadcast extends OutgoingBroadcast {
  /** The actor's when it was sent. */
  readonly step: number
  /** It was sent under a grant that awaits a check. */
  readonly unchecked?: { readonly sender: Subscriber; readonly name: string } | undefined
}

/** What has happened since the round before. */
class Round {
  hasChanges = false
  lastEvent: number | undefined
  /** The new events, as far as there was memory. Subscribers read the others from the store. */
  readonly pages: EventPage[] = []
  /** The members that are new, or whose request is. */
  readonly joined = new Set<Subscriber>()
  readonly broadcasts: HeldBroadcast[] = []
  bytes = 0
  /** The latest view of each stream. */
  readonly views = new Map<Stream, StreamView>()
  results = new SharedResults([])
  checked: ReadonlySet<Subscriber> = this.joined
}

export class ActorSubscribers {
  /** By ID. */
  readonly #subscribers = new Map<string, Subscriber>()
  /** The connections that are being stored. */
  readonly #expected = new Set<Subscriber>()
  readonly #row: KeyText
  readonly #services: SubscriberServices
  /** Returns the latest views of the actor's streams. */
  readonly #views: () => readonly StreamView[]
  readonly #changes = new Changes()
  /** Some member's decision may no longer hold. */
  #needsCheck = false
  /** Of the present batch: those whom one of its handlers has shut out, and its broadcasts. */
  readonly #denied = new Map<Subscriber, Rejected>()
  #uncommitted: HeldBroadcast[] = []
  #running: Round | undefined
  #next: Round | undefined

  constructor(row: KeyText, services: SubscriberServices, views: () => readonly StreamView[]) {
    this.#row = row
    this.#services = services
    this.#views = views
  }

  get size(): number {
    return this.#subscribers.size + this.#expected.size
  }

  has(subscriber: Subscriber): boolean {
    return this.#subscribers.get(subscriber.id) === subscriber
  }

  /** Call it before `onConnect`. The member gets the broadcasts from now on, once it is added. */
  expect(subscriber: Subscriber): void {
    subscriber.since = this.#changes.step
    this.#expected.add(subscriber)
    this.#needsCheck = true
  }

  /** Adds a member, or checks it again. */
  add(subscriber: Subscriber): void {
    this.#subscribers.set(subscriber.id, subscriber)
    this.#expected.delete(subscriber)
    const round = this.#nextRound()
    round.joined.add(subscriber)
    const views = subscriber.request.type === 'stream' ? this.#views() : []
    for (const view of views) round.views.set(view.stream, view)
    this.#advance()
  }

  remove(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber.id)
    this.#expected.delete(subscriber)
    this.#denied.delete(subscriber)
    this.#next?.joined.delete(subscriber)
  }

  /** Runs within a job, before a handler. The rows that it misses are the job's. */
  checkBeforeChange(tx: ActorTransaction): void {
    if (!this.#needsCheck) return
    tx.readEach([...this.#subscribers.values(), ...this.#expected], (subscriber) => {
      if (!this.#mayBeShutOut(subscriber)) return
      const decision = withinBudget(subscriber, this.#services.environment, () =>
        decide(tx, subscriber),
      )
      const { denial, reads } = 'code' in decision ? { denial: decision, reads: [] } : decision
      if (denial !== undefined) this.#denied.set(subscriber, denial)
      else subscriber.passed = this.#changes.basisOf(reads)
    })
    this.#needsCheck = false
  }

  /** `parts` are those that a handler has changed. */
  onChange(parts: readonly string[] | undefined, broadcasts: readonly OutgoingBroadcast[]): void {
    const { step } = this.#changes
    for (const broadcast of broadcasts) this.#uncommitted.push({ ...broadcast, step })
    if (this.#changes.add(parts)) this.#needsCheck = true
  }

  /** A denial may rest on a change that was not committed, so its client is then told to try again. */
  endBatch(isCommitted: boolean): void {
    if (!isCommitted) {
      this.#uncommitted = []
      this.onChange(undefined, [])
    }
    for (const [subscriber, denial] of this.#denied)
      this.#services.end(subscriber, isCommitted ? denial : NOT_COMMITTED)
  }

  onCommit(before: ActorRecord, after: ActorRecord, batch: Pick<Batch, 'written'>): void {
    const round = this.#nextRound()
    if (before.lastEvent !== after.lastEvent) {
      round.lastEvent = after.lastEvent
      const page = emittedPage(this.#row, before.lastEvent, after.lastEvent, batch)
      if (page && this.#reserve(round, pageBytes(page))) round.pages.push(page)
    }
    round.hasChanges ||=
      before.state !== after.state ||
      before.collections !== after.collections ||
      before.previousGeneration !== after.previousGeneration ||
      before.lastEvent !== after.lastEvent
    this.#hold(this.#uncommitted.splice(0))
  }

  /** Sends a client's broadcast. */
  relay(sender: Subscriber, name: string, data: string): void {
    const unchecked = this.#changes.holds(sender.grant) ? undefined : { sender, name }
    this.#hold([{ data, except: sender.id, step: this.#changes.step, unchecked }])
  }

  publish(view: StreamView): void {
    this.#nextRound().views.set(view.stream, view)
    this.#advance()
  }

  /** Frees its memory. It must have no members. */
  close(): void {
    this.#services.pushBudget.bytes -= (this.#running?.bytes ?? 0) + (this.#next?.bytes ?? 0)
    this.#running = undefined
    this.#next = undefined
  }

  /** A watch shows only states in which it is admitted, and nothing reaches the others before their first check. */
  #mayBeShutOut(subscriber: Subscriber): boolean {
    const { request, grant, passed } = subscriber
    if (request.user === undefined || request.type === 'watch') return false
    if (grant === undefined && request.type !== 'connect') return false
    return (
      !this.#changes.holds(grant) && !this.#changes.holds(passed) && !this.#denied.has(subscriber)
    )
  }

  #hold(broadcasts: readonly HeldBroadcast[]): void {
    const round = this.#nextRound()
    for (const broadcast of broadcasts) {
      if (!this.#reserve(round, BROADCAST_BYTES + broadcast.data.length)) break
      round.broadcasts.push(broadcast)
    }
    this.#advance()
  }

  #reserve(round: Round, bytes: number): boolean {
    const { pushBudget } = this.#services
    if (!pushBudget.fits(bytes, LOSSY_SHARE)) return false
    pushBudget.bytes += bytes
    round.bytes += bytes
    return true
  }

  /** Returns the member's grant, unless `authorize` must decide again. */
  #keptGrant(subscriber: Subscriber, round: Round): Grant | undefined {
    const isNew = round.joined.has(subscriber) || this.#next?.joined.has(subscriber)
    return !isNew && this.#changes.holds(subscriber.grant) ? subscriber.grant : undefined
  }

  #nextRound(): Round {
    this.#next ??= new Round()
    return this.#next
  }

  #advance(): void {
    const round = this.#next
    if (this.#running !== undefined || round === undefined) return
    this.#running = round
    this.#next = undefined
    const candidates = round.hasChanges ? this.#subscribers.values() : round.joined.values()
    const isDue = (subscriber: Subscriber): boolean =>
      subscriber.request.type === 'watch' || this.#keptGrant(subscriber, round) === undefined
    round.checked = new Set(candidates.filter(isDue))
    round.results = new SharedResults(round.checked)
    this.#check(round, [...round.checked])
  }

  /** Checks the last of the members in one job, and then the others. */
  #check(round: Round, subscribers: Subscriber[]): void {
    if (this.#running !== round) return
    if (subscribers.length === 0) {
      this.#finish(round)
      return
    }
    const verdicts = new Map<Subscriber, Verdict>()
    // The members share the loads, so a run counts only if it has finished no further member.
    let [runs, mostDone] = [0, 0]
    const run: WorkItem['run'] = (actor) => {
      if (verdicts.size > mostDone) [runs, mostDone] = [0, verdicts.size]
      verdicts.clear()
      this.#judge(
        actor,
        round,
        subscribers.slice(-SUBSCRIBERS_PER_ITEM),
        verdicts,
        ++runs > MAX_RUNS,
      )
    }
    const done: WorkItem['done'] = (error) => {
      if (error !== undefined) {
        round.results.clear()
        this.#services.retry(() => this.#check(round, subscribers))
        return
      }
      for (const [subscriber, verdict] of verdicts) this.#apply(round, subscriber, verdict)
      subscribers.length -= verdicts.size
      this.#check(round, subscribers)
    }
    this.#services.submit({ actor: this.#row, bytes: 0, isQuery: true, run, done })
  }

  /** The rows that all of them miss are loaded together. `givesUp` ends those that still miss some. */
  #judge(
    actor: Transactor,
    round: Round,
    subscribers: readonly Subscriber[],
    verdicts: Map<Subscriber, Verdict>,
    givesUp: boolean,
  ): void {
    let isOutOfTime = false
    const judge = (tx: ActorTransaction, subscriber: Subscriber): void => {
      // A result may be of no use after the next handler, so a slow query is not left to run once per member.
      const hasResult = round.results.get(subscriber, this.#changes) !== undefined
      isOutOfTime ||= subscriber !== subscribers.at(-1) && !actor.hasBudget && !hasResult
      if (isOutOfTime) return
      const grant = this.#keptGrant(subscriber, round)
      const data = { tx, changes: this.#changes, results: round.results }
      const check = () =>
        this.has(subscriber) ? checkSubscriber(subscriber, grant, data, this.#services) : GIVEN_UP
      verdicts.set(subscriber, givesUp ? (tx.readIfLoaded(check) ?? GIVEN_UP) : check())
    }
    actor.transact((tx) =>
      tx.readEach(subscribers.toReversed(), (subscriber) => judge(tx, subscriber)),
    )
  }

  #apply(round: Round, subscriber: Subscriber, verdict: Verdict): void {
    if (!this.has(subscriber)) return
    subscriber.grant = verdict.grant
    // A value would make a subscriber read the events that it is about to get.
    const needsValue = subscriber.request.type !== 'subscribe' || round.joined.has(subscriber)
    if (verdict.grant === undefined) this.#services.end(subscriber, verdict.outcome)
    else if (verdict.value !== undefined && needsValue) this.#setValue(subscriber, verdict.value)
  }

  #setValue(subscriber: Subscriber, value: Value): void {
    const { sendBuffer, request } = subscriber
    if (!sendBuffer.setValue(subscriber, value, request.user))
      this.#services.end(subscriber, NO_MEMORY)
  }

  #finish(round: Round): void {
    this.#services.pushBudget.bytes -= round.bytes
    this.#running = undefined
    if (round.lastEvent !== undefined) this.#pushEvents(round, round.lastEvent)
    this.#deliver(round.broadcasts)
    for (const subscriber of round.views.size > 0 ? this.#admitted('stream') : []) {
      for (const view of round.views.values())
        if (receives(subscriber, view.stream)) subscriber.sendBuffer.setChunks(subscriber, view)
    }
    this.#advance()
  }

  #pushEvents({ pages, joined }: Round, lastEvent: number): void {
    // One that has just joined has a value that is at least as new.
    const earlier = this.#admitted('subscribe').filter((subscriber) => !joined.has(subscriber))
    for (const [sendBuffer, subscribers] of Map.groupBy(earlier, ({ sendBuffer }) => sendBuffer)) {
      const pushed = pages.filter((page) =>
        sendBuffer.offer(subscribers, { type: 'events', data: '', page }),
      )
      if (pushed.at(-1)?.last === lastEvent) continue
      for (const subscriber of subscribers) this.#setValue(subscriber, shortValue(`${lastEvent}`))
    }
  }

  #deliver(broadcasts: readonly HeldBroadcast[]): void {
    let bySendBuffer: Map<SendBuffer<Subscriber>, Subscriber[]> | undefined
    for (const { data, to, except, step, unchecked } of broadcasts) {
      if (unchecked && !this.#maySend(unchecked.sender, unchecked.name)) continue
      if (to !== undefined) {
        const subscriber = this.#subscribers.get(to)
        if (subscriber && this.#isAdmitted(subscriber, 'connect') && subscriber.since <= step)
          subscriber.sendBuffer.offer([subscriber], { type: 'broadcast', data })
        continue
      }
      bySendBuffer ??= Map.groupBy(this.#admitted('connect'), ({ sendBuffer }) => sendBuffer)
      for (const [sendBuffer, subscribers] of bySendBuffer) {
        const receivers = subscribers.filter(({ id, since }) => id !== except && since <= step)
        sendBuffer.offer(receivers, { type: 'broadcast', data })
      }
    }
  }

  #maySend(subscriber: Subscriber, name: string): boolean {
    const isGranted = subscriber.grant?.broadcasts.includes(name) === true
    return isGranted && this.has(subscriber) && this.#isAdmitted(subscriber, 'connect')
  }

  #admitted(type: Subscriber['request']['type']): Subscriber[] {
    return [...this.#subscribers.values()].filter((subscriber) =>
      this.#isAdmitted(subscriber, type),
    )
  }

  #isAdmitted(subscriber: Subscriber, type: Subscriber['request']['type']): boolean {
    return (
      subscriber.grant !== undefined &&
      subscriber.request.type === type &&
      !this.#denied.has(subscriber)
    )
  }
}

/** An effect of a former life goes on, but its chunks are not for the users of the new one. */
const receives = ({ request, grant }: Subscriber, { name, task }: Stream): boolean =>
  name === request.name && task > (grant?.lastPreviousTask ?? 0)
