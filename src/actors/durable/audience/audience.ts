/**
 * The members of one actor. After a commit, a *round* checks those whose grant or query may have changed. Only then
 * do the commit's events, broadcasts and chunks go out, so a user whom it has removed gets none of them.
 */

import type { KeyText } from '../../../base/bytes.ts'
import { MAX_RUNS } from '../../../core/durable/limits.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { Misses } from '../../../core/durable/row-cache.ts'
import type { CallOutcome } from '../../../core/durable/run.ts'
import { rejected } from '../code/invoke.ts'
import type { ActiveActor, Job } from '../host/active-actor.ts'
import { TOO_MANY_RUNS } from '../host/environment.ts'
import {
  type CheckServices,
  checkMember,
  type SharedResults,
  shortValue,
  type Verdict,
} from './check.ts'
import { type Budget, LOSSY_SHARE, type Member } from './member.ts'
import type { Outlet, Value } from './outlet.ts'
import type { Stream, StreamView } from './stream.ts'

/** The members of one job. The actor's calls run between two of them. */
const JOB_MEMBERS = 256
const BROADCAST_BYTES = 128

const GIVEN_UP: Verdict = { outcome: TOO_MANY_RUNS }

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

export interface HeldBroadcast {
  readonly data: string
  /** The ID of the only connection that gets it, or the one that does not. */
  readonly to?: string | undefined
  readonly except?: string | undefined
}

/** What has happened since the round before. */
class Round {
  readonly changed = { state: false, rows: false, life: false }
  lastEvent: number | undefined
  /** The members that are new, or whose request is. */
  readonly joined = new Set<Member>()
  readonly broadcasts: HeldBroadcast[] = []
  bytes = 0
  /** The latest view of each stream. */
  readonly views = new Map<Stream, StreamView>()
  readonly results: SharedResults = new Map()
  checked: ReadonlySet<Member> = this.joined

  get hasChanges(): boolean {
    const { state, rows, life } = this.changed
    return state || rows || life || this.lastEvent !== undefined
  }

  keepsGrant(member: Member): boolean {
    const { state, rows, life } = this.changed
    const { grant } = member
    if (grant === undefined || life || this.joined.has(member)) return false
    return !(state && grant.state) && !(rows && grant.rows)
  }

  needsCheck(member: Member): boolean {
    return !this.keepsGrant(member) || (member.request.type === 'watch' && this.hasChanges)
  }
}

export class Audience {
  /** By ID. */
  readonly #members = new Map<string, Member>()
  readonly #row: KeyText
  readonly #services: AudienceServices
  /** Returns the latest views of the actor's streams. */
  readonly #views: () => readonly StreamView[]
  #running: Round | undefined
  #next: Round | undefined

  constructor(row: KeyText, services: AudienceServices, views: () => readonly StreamView[]) {
    this.#row = row
    this.#services = services
    this.#views = views
  }

  get size(): number {
    return this.#members.size
  }

  has(member: Member): boolean {
    return this.#members.get(member.id) === member
  }

  /** Adds a member, or checks it again. */
  add(member: Member): void {
    this.#members.set(member.id, member)
    const round = this.#nextRound()
    round.joined.add(member)
    const views = member.request.type === 'stream' ? this.#views() : []
    for (const view of views) round.views.set(view.stream, view)
    this.#advance()
  }

  remove(member: Member): void {
    this.#members.delete(member.id)
    this.#next?.joined.delete(member)
  }

  onCommit(before: ActorRecord, after: ActorRecord, broadcasts: readonly HeldBroadcast[]): void {
    const round = this.#nextRound()
    round.changed.state ||= before.state !== after.state
    round.changed.rows ||= before.collections !== after.collections
    round.changed.life ||= before.formerLife !== after.formerLife
    if (before.lastEvent !== after.lastEvent) round.lastEvent = after.lastEvent
    this.broadcast(broadcasts)
  }

  broadcast(broadcasts: readonly HeldBroadcast[]): void {
    const { pushBudget } = this.#services
    const round = this.#nextRound()
    for (const broadcast of broadcasts) {
      const bytes = BROADCAST_BYTES + broadcast.data.length
      if (!pushBudget.fits(bytes, LOSSY_SHARE)) break
      pushBudget.bytes += bytes
      round.bytes += bytes
      round.broadcasts.push(broadcast)
    }
    this.#advance()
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
    round.checked = new Set(candidates.filter((member) => round.needsCheck(member)))
    this.#check(round, [...round.checked])
  }

  /** Checks the last of the members in one job, and then the others. */
  #check(round: Round, members: Member[]): void {
    if (this.#running !== round) return
    if (members.length === 0) {
      this.#finish(round)
      return
    }
    let verdicts = new Map<Member, Verdict>()
    // The members share the loads, so a run counts only if it has finished no further member.
    let [runs, mostDone] = [0, 0]
    const run = (_: unknown, actor: ActiveActor): void => {
      verdicts = this.#judge(round, members.slice(-JOB_MEMBERS), actor, ++runs > MAX_RUNS)
      if (verdicts.size > mostDone) [runs, mostDone] = [0, verdicts.size]
    }
    const done: Job['done'] = (error) => {
      if (error !== undefined) {
        round.results.clear()
        this.#services.retry(() => this.#check(round, members))
        return
      }
      for (const [member, verdict] of verdicts) this.#apply(member, verdict)
      members.length -= verdicts.size
      this.#check(round, members)
    }
    this.#services.submit({ actor: this.#row, bytes: 0, isQuery: true, run, done })
  }

  /** The rows that all of them miss are loaded together. `givesUp` ends those that still miss some. */
  #judge(round: Round, members: readonly Member[], actor: ActiveActor, givesUp: boolean) {
    const { environment } = this.#services
    const verdicts = new Map<Member, Verdict>()
    const missed: Misses[] = []
    const data = { record: actor.record, results: round.results }
    for (const member of members.toReversed()) {
      // The record may have commits of the next round, and a watch would show them.
      const keepsGrant = round.keepsGrant(member) && (this.#next?.keepsGrant(member) ?? true)
      const grant = keepsGrant ? member.grant : undefined
      const verdict = this.has(member) ? checkMember(member, grant, data, this.#services) : GIVEN_UP
      const misses = environment.endPart()
      if (misses === undefined || givesUp) verdicts.set(member, misses ? GIVEN_UP : verdict)
      else missed.push(misses)
      if (!environment.hasBudget) break
    }
    for (const misses of missed) actor.rows.addMisses(misses)
    return verdicts
  }

  #apply(member: Member, verdict: Verdict): void {
    if (!this.has(member)) return
    member.grant = verdict.grant
    if (verdict.grant === undefined) this.#services.end(member, verdict.outcome)
    else this.#setValue(member, verdict.value)
  }

  #setValue(member: Member, value: Value): void {
    if (!member.outlet.setValue(member, value)) this.#services.end(member, NO_MEMORY)
  }

  #finish(round: Round): void {
    this.#services.pushBudget.bytes -= round.bytes
    this.#running = undefined
    if (round.lastEvent !== undefined) {
      const value = shortValue(`${round.lastEvent}`)
      // One that was checked has a value that is at least as new.
      const unchecked = this.#admitted('subscribe').filter((member) => !round.checked.has(member))
      for (const member of unchecked) this.#setValue(member, value)
    }
    this.#deliver(round.broadcasts)
    for (const member of round.views.size > 0 ? this.#admitted('stream') : []) {
      for (const view of round.views.values())
        if (receives(member, view.stream)) member.outlet.setChunks(member, view)
    }
    this.#advance()
  }

  #deliver(broadcasts: readonly HeldBroadcast[]): void {
    let byOutlet: Map<Outlet, Member[]> | undefined
    for (const { data, to, except } of broadcasts) {
      if (to !== undefined) {
        const member = this.#members.get(to)
        if (member && isAdmitted(member, 'connect'))
          member.outlet.offer('broadcast', [member], data)
        continue
      }
      byOutlet ??= Map.groupBy(this.#admitted('connect'), ({ outlet }) => outlet)
      for (const [outlet, members] of byOutlet) {
        const receivers = members.filter(({ id }) => id !== except)
        outlet.offer('broadcast', receivers, data)
      }
    }
  }

  #admitted(type: Member['request']['type']): Member[] {
    return [...this.#members.values()].filter((member) => isAdmitted(member, type))
  }
}

/** An effect of a former life goes on, but its chunks are not for the users of the new one. */
const receives = ({ request, grant }: Member, { name, task }: Stream): boolean =>
  name === request.name && task > (grant?.formerTask ?? 0)

const isAdmitted = ({ request, grant }: Member, type: Member['request']['type']): boolean =>
  grant !== undefined && request.type === type
