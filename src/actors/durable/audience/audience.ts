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
import type { Job } from '../host/active-actor.ts'
import { TOO_MANY_RUNS } from '../host/user-handlers.ts'
import { type Budget, LOSSY_SHARE } from './budget.ts'
import { Changes } from './changes.ts'
import {
  type CheckServices,
  checkMember,
  decide,
  shortValue,
  type Verdict,
  withinBudget,
} from './check.ts'
import type { Grant, Member } from './member.ts'
import type { Outlet, Value } from './outlet.ts'
import { SharedResults } from './shared-results.ts'
import type { Stream, StreamView } from './stream.ts'

/** The members of one job. The actor's calls run between two of them. */
const JOB_MEMBERS = 256
const BROADCAST_BYTES = 128

const GIVEN_UP: Verdict = { outcome: TOO_MANY_RUNS }

const NOT_COMMITTED = rejected('unavailable', 'a change of the actor could not be committed')

export const NO_MEMORY = rejected(
  'overloaded',
  "this actor's thread has no memory for more connections, watches and their results; try again later",
)

export interface AudienceServices extends CheckServices {
  readonly pushBudget: Budget
  submit(job: Job): void
  /** Calls back after a pause, unless the host has closed. */
  retry(again: () => void): void
  end(member: Member, outcome: CallOutcome): void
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
  readonly unchecked?: { readonly sender: Member; readonly name: string } | undefined
}

/** What has happened since the round before. */
class Round {
  hasChanges = false
  lastEvent: number | undefined
  /** The new events, as far as there was memory. Subscribers read the others from the store. */
  readonly pages: EventPage[] = []
  /** The members that are new, or whose request is. */
  readonly joined = new Set<Member>()
  readonly broadcasts: HeldBroadcast[] = []
  bytes = 0
  /** The latest view of each stream. */
  readonly views = new Map<Stream, StreamView>()
  results = new SharedResults([])
  checked: ReadonlySet<Member> = this.joined
}

export class Audience {
  /** By ID. */
  readonly #members = new Map<string, Member>()
  /** The connections that are being stored. */
  readonly #expected = new Set<Member>()
  readonly #row: KeyText
  readonly #services: AudienceServices
  /** Returns the latest views of the actor's streams. */
  readonly #views: () => readonly StreamView[]
  readonly #changes = new Changes()
  /** Some member's decision may no longer hold. */
  #needsCheck = false
  /** Of the present batch: those whom one of its handlers has shut out, and its broadcasts. */
  readonly #denied = new Map<Member, Rejected>()
  #uncommitted: HeldBroadcast[] = []
  #running: Round | undefined
  #next: Round | undefined

  constructor(row: KeyText, services: AudienceServices, views: () => readonly StreamView[]) {
    this.#row = row
    this.#services = services
    this.#views = views
  }

  get size(): number {
    return this.#members.size + this.#expected.size
  }

  has(member: Member): boolean {
    return this.#members.get(member.id) === member
  }

  /** Call it before `onConnect`. The member gets the broadcasts from now on, once it is added. */
  expect(member: Member): void {
    member.since = this.#changes.step
    this.#expected.add(member)
    this.#needsCheck = true
  }

  /** Adds a member, or checks it again. */
  add(member: Member): void {
    this.#members.set(member.id, member)
    this.#expected.delete(member)
    const round = this.#nextRound()
    round.joined.add(member)
    const views = member.request.type === 'stream' ? this.#views() : []
    for (const view of views) round.views.set(view.stream, view)
    this.#advance()
  }

  remove(member: Member): void {
    this.#members.delete(member.id)
    this.#expected.delete(member)
    this.#denied.delete(member)
    this.#next?.joined.delete(member)
  }

  /** Runs within a job, before a handler. The rows that it misses are the job's. */
  checkBeforeChange(tx: ActorTransaction): void {
    if (!this.#needsCheck) return
    tx.readEach([...this.#members.values(), ...this.#expected], (member) => {
      if (!this.#mayBeShutOut(member)) return
      const decision = withinBudget(member, this.#services.environment, () => decide(tx, member))
      const { denial, reads } = 'code' in decision ? { denial: decision, reads: [] } : decision
      if (denial !== undefined) this.#denied.set(member, denial)
      else member.passed = this.#changes.basisOf(reads)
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
    for (const [member, denial] of this.#denied)
      this.#services.end(member, isCommitted ? denial : NOT_COMMITTED)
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
      before.formerLife !== after.formerLife ||
      before.lastEvent !== after.lastEvent
    this.#hold(this.#uncommitted.splice(0))
  }

  /** Sends a client's broadcast. */
  relay(sender: Member, name: string, data: string): void {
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
  #mayBeShutOut(member: Member): boolean {
    const { request, grant, passed } = member
    if (request.user === undefined || request.type === 'watch') return false
    if (grant === undefined && request.type !== 'connect') return false
    return !this.#changes.holds(grant) && !this.#changes.holds(passed) && !this.#denied.has(member)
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
  #keptGrant(member: Member, round: Round): Grant | undefined {
    const isNew = round.joined.has(member) || this.#next?.joined.has(member)
    return !isNew && this.#changes.holds(member.grant) ? member.grant : undefined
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
    const candidates = round.hasChanges ? this.#members.values() : round.joined.values()
    const isDue = (member: Member): boolean =>
      member.request.type === 'watch' || this.#keptGrant(member, round) === undefined
    round.checked = new Set(candidates.filter(isDue))
    round.results = new SharedResults(round.checked)
    this.#check(round, [...round.checked])
  }

  /** Checks the last of the members in one job, and then the others. */
  #check(round: Round, members: Member[]): void {
    if (this.#running !== round) return
    if (members.length === 0) {
      this.#finish(round)
      return
    }
    const verdicts = new Map<Member, Verdict>()
    // The members share the loads, so a run counts only if it has finished no further member.
    let [runs, mostDone] = [0, 0]
    const run: Job['run'] = (actor) => {
      if (verdicts.size > mostDone) [runs, mostDone] = [0, verdicts.size]
      verdicts.clear()
      this.#judge(actor, round, members.slice(-JOB_MEMBERS), verdicts, ++runs > MAX_RUNS)
    }
    const done: Job['done'] = (error) => {
      if (error !== undefined) {
        round.results.clear()
        this.#services.retry(() => this.#check(round, members))
        return
      }
      for (const [member, verdict] of verdicts) this.#apply(round, member, verdict)
      members.length -= verdicts.size
      this.#check(round, members)
    }
    this.#services.submit({ actor: this.#row, bytes: 0, isQuery: true, run, done })
  }

  /** The rows that all of them miss are loaded together. `givesUp` ends those that still miss some. */
  #judge(
    actor: Transactor,
    round: Round,
    members: readonly Member[],
    verdicts: Map<Member, Verdict>,
    givesUp: boolean,
  ): void {
    let isOutOfTime = false
    const judge = (tx: ActorTransaction, member: Member): void => {
      // A result may be of no use after the next handler, so a slow query is not left to run once per member.
      const hasResult = round.results.get(member, this.#changes) !== undefined
      isOutOfTime ||= member !== members.at(-1) && !actor.hasBudget && !hasResult
      if (isOutOfTime) return
      const grant = this.#keptGrant(member, round)
      const data = { tx, changes: this.#changes, results: round.results }
      const check = () =>
        this.has(member) ? checkMember(member, grant, data, this.#services) : GIVEN_UP
      verdicts.set(member, givesUp ? (tx.readIfLoaded(check) ?? GIVEN_UP) : check())
    }
    actor.transact((tx) => tx.readEach(members.toReversed(), (member) => judge(tx, member)))
  }

  #apply(round: Round, member: Member, verdict: Verdict): void {
    if (!this.has(member)) return
    member.grant = verdict.grant
    // A value would make a subscriber read the events that it is about to get.
    const needsValue = member.request.type !== 'subscribe' || round.joined.has(member)
    if (verdict.grant === undefined) this.#services.end(member, verdict.outcome)
    else if (verdict.value !== undefined && needsValue) this.#setValue(member, verdict.value)
  }

  #setValue(member: Member, value: Value): void {
    const { outlet, request } = member
    if (!outlet.setValue(member, value, request.user)) this.#services.end(member, NO_MEMORY)
  }

  #finish(round: Round): void {
    this.#services.pushBudget.bytes -= round.bytes
    this.#running = undefined
    if (round.lastEvent !== undefined) this.#pushEvents(round, round.lastEvent)
    this.#deliver(round.broadcasts)
    for (const member of round.views.size > 0 ? this.#admitted('stream') : []) {
      for (const view of round.views.values())
        if (receives(member, view.stream)) member.outlet.setChunks(member, view)
    }
    this.#advance()
  }

  #pushEvents({ pages, joined }: Round, lastEvent: number): void {
    // One that has just joined has a value that is at least as new.
    const subscribers = this.#admitted('subscribe').filter((member) => !joined.has(member))
    for (const [outlet, members] of Map.groupBy(subscribers, ({ outlet }) => outlet)) {
      const pushed = pages.filter((page) =>
        outlet.offer(members, { type: 'events', data: '', page }),
      )
      if (pushed.at(-1)?.last === lastEvent) continue
      for (const member of members) this.#setValue(member, shortValue(`${lastEvent}`))
    }
  }

  #deliver(broadcasts: readonly HeldBroadcast[]): void {
    let byOutlet: Map<Outlet<Member>, Member[]> | undefined
    for (const { data, to, except, step, unchecked } of broadcasts) {
      if (unchecked && !this.#maySend(unchecked.sender, unchecked.name)) continue
      if (to !== undefined) {
        const member = this.#members.get(to)
        if (member && this.#isAdmitted(member, 'connect') && member.since <= step)
          member.outlet.offer([member], { type: 'broadcast', data })
        continue
      }
      byOutlet ??= Map.groupBy(this.#admitted('connect'), ({ outlet }) => outlet)
      for (const [outlet, members] of byOutlet) {
        const receivers = members.filter(({ id, since }) => id !== except && since <= step)
        outlet.offer(receivers, { type: 'broadcast', data })
      }
    }
  }

  #maySend(member: Member, name: string): boolean {
    const isGranted = member.grant?.broadcasts.includes(name) === true
    return isGranted && this.has(member) && this.#isAdmitted(member, 'connect')
  }

  #admitted(type: Member['request']['type']): Member[] {
    return [...this.#members.values()].filter((member) => this.#isAdmitted(member, type))
  }

  #isAdmitted(member: Member, type: Member['request']['type']): boolean {
    return member.grant !== undefined && member.request.type === type && !this.#denied.has(member)
  }
}

/** An effect of a former life goes on, but its chunks are not for the users of the new one. */
const receives = ({ request, grant }: Member, { name, task }: Stream): boolean =>
  name === request.name && task > (grant?.formerTask ?? 0)
