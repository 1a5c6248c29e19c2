/**
 * A region's peer at work: inputs become steps of its machines, and their effects calls of the context. As in a
 * Raft group, what the requests of a turn cause is taken once, behind them all, and what consensus causes
 * behind consensus.
 */

import type { Context, Input, Question } from '../../../runtime/actor.ts'
import type { Address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { PulseTold } from '../../../wire/messages/pulse.ts'
import type {
  RegionAllowance,
  RegionChanges,
  RegionExpelled,
  RegionModeIs,
  RegionOrdered,
  RegionRaft,
  RegionRead,
  RegionSafePoint,
  RegionSealed,
  RegionWrite,
} from '../../../wire/messages/region.ts'
import type { RegionDigest, RegionDigestBegin } from '../../../wire/messages/region-status.ts'
import { Candidacy } from '../../raft-host/candidacy.ts'
import { raftTick } from '../../raft-host/tick.ts'
import { isDropped } from './fence.ts'
import { refuseEventual } from './mode.ts'
import { Rooms, type RoomsParts } from './rooms.ts'
import { inspectRegion, statusOf } from './status.ts'

/** The second comes so soon, each other after twice as long: the last after 0.6 s, before any election timeout. */
const CAMPAIGNS = 7
const CAMPAIGN_MS = 10
const CAMPAIGN_TIMER = 'campaign'

export class RunningRegion {
  readonly rooms: Rooms
  #ticking = false
  #expelled = false
  /** With its namespace. */
  #dropped = false
  #absorbed = false
  readonly #candidacy: Candidacy
  #campaignMs = CAMPAIGN_MS

  constructor(parts: RoomsParts, context: Context) {
    this.rooms = new Rooms(parts, context)
    this.#candidacy = new Candidacy(this.rooms.replica.raft)
    this.rooms.neighbours.register(context)
    this.rooms.followMode(context)
    this.rooms.modeChange.wiper.expect(context)
    this.rooms.burial.expect()
    this.rooms.burial.advance(context)
    this.rooms.children.begin(context)
    // What has to wait for the store is known now.
    this.rooms.reports.advance(context)
    this.#keepTicking(context)
  }

  /** This peer is no member any more, for good. */
  get expelled(): boolean {
    return this.#expelled
  }

  /** Its target has taken it in here: the rows are not its own any more. */
  get absorbed(): boolean {
    return this.#absorbed
  }

  receive(input: Input, context: Context): void {
    if (this.rooms.snapshots.takes(input, context)) {
      this.#act(context)
      return
    }
    const { eventual } = this.rooms
    if (eventual?.takes(input, context)) {
      this.rooms.reports.advance(context)
      this.#keepTicking(context)
      return
    }
    switch (input.type) {
      case 'message':
        this.#message(input.message, input.from, input.question, context)
        break
      case 'landed':
        this.#landed(input.tag, context)
        this.#act(context)
        break
      case 'timer':
        if (input.name === 'tick') this.#tick(context)
        else if (input.name === CAMPAIGN_TIMER) this.#campaignAgain(context)
        else if (this.rooms.feed.ownsTimer(input.name)) this.rooms.feed.expire(context)
        break
      case 'answer':
        this.#answer(input, context)
        break
      case 'scanned':
        this.#page(input, context)
        break
      default:
        break
    }
  }

  /** Whose parent led here leads it: asks again until its peers, who are just being born, have heard. */
  campaign(context: Context): void {
    this.#candidacy.begin(CAMPAIGNS)
    this.#campaignMs = CAMPAIGN_MS
    context.setTimer(CAMPAIGN_TIMER, this.#campaignMs)
    this.rooms.replica.actSoon(context)
  }

  #campaignAgain(context: Context): void {
    this.#candidacy.again()
    this.#act(context)
    if (!this.#candidacy.stands) return
    this.#campaignMs *= 2
    context.setTimer(CAMPAIGN_TIMER, this.#campaignMs)
  }

  /** Nobody may lead: the peer whose turn it is does not wait for the end of its patience. */
  stand(context: Context): void {
    if (this.rooms.neighbours.isOwnTurn) this.campaign(context)
  }

  /** Nobody who waits here hears from this peer again, and the pulse need not listen for it. */
  end(context: Context): void {
    const { leadership, commands, feed, reads, neighbours, replica } = this.rooms
    replica.whole = false
    commands.end(leadership.end(), context)
    feed.end(context)
    reads.end(context)
    neighbours.leave(context)
    this.rooms.eventual?.end(context)
    context.cancelTimer('tick')
    context.cancelTimer(CAMPAIGN_TIMER)
  }

  /** False: there is nothing that others may lack; else `then` follows when they have it. */
  leave(then: (context: Context) => void, context: Context): boolean {
    return !this.#dropped && (this.rooms.eventual?.leave(then, context) ?? false)
  }

  /** What comes in meanwhile. */
  leaving(input: Input, context: Context): void {
    this.rooms.eventual?.takes(input, context)
  }

  #expel(message: RegionExpelled): void {
    if (!this.rooms.fence.expels(message)) return
    this.#expelled = true
    this.#dropped ||= isDropped(message)
  }

  inspect(): object {
    return inspectRegion(this.rooms)
  }

  #landed(tag: string, context: Context): void {
    const { children, merges, burial, modeChange, replica } = this.rooms
    if (children.ownsTag(tag)) children.landed(context)
    else if (merges.sealing.ownsTag(tag)) merges.sealing.landed(tag, context)
    else if (burial.ownsTag(tag)) burial.landed(context)
    else if (modeChange.wiper.ownsTag(tag)) modeChange.wiper.landed(tag)
    else replica.disk.landed(tag, context)
  }

  #message(
    message: Message,
    from: Address,
    question: Question | undefined,
    context: Context,
  ): void {
    const { replica, neighbours, reports, collector, eventual } = this.rooms
    if (message.kind.startsWith('eventual.')) {
      this.#eventual(message, from, question, context)
      return
    }
    switch (message.kind) {
      case 'region.raft':
        this.#raft(message as RegionRaft, from, context)
        return
      case 'region.flush':
        replica.flushed()
        this.#flush(context)
        return
      case 'region.act':
        replica.acted()
        this.#act(context)
        return
      case 'region.campaign':
        this.campaign(context)
        return
      case 'region.stand':
        this.stand(context)
        return
      case 'region.expelled':
        this.#expel(message as RegionExpelled)
        return
      case 'region.absorbed':
        this.#absorbed = true
        return
      case 'region.safe-point':
        collector.begin((message as RegionSafePoint).safePoint)
        this.#keepTicking(context)
        return
      case 'region.allowance':
        this.rooms.admission.allowance = (message as RegionAllowance).allowance
        return
      case 'pulse.told':
        neighbours.told(message as PulseTold)
        eventual?.told(message as PulseTold, context)
        replica.actSoon(context)
        return
      case 'region.hand-over':
        this.rooms.members.handOver()
        replica.actSoon(context)
        return
      case 'region.report':
        reports.soon()
        reports.advance(context)
        return
      case 'pulse.ask':
        neighbours.register(context)
        return
      default:
        if (question === undefined) return
        this.#keepTicking(context)
        this.#question(message, question, context)
    }
  }

  /** Outside of the log: nothing of it keeps the group awake. */
  #eventual(
    message: Message,
    { node }: Address,
    question: Question | undefined,
    context: Context,
  ): void {
    const { eventual } = this.rooms
    if (eventual === undefined) {
      if (question !== undefined) refuseEventual(message, question, context)
    } else if (question !== undefined) eventual.question(message, node, question, context)
    else {
      eventual.message(message, node, context)
      this.rooms.reports.advance(context)
    }
    this.#keepTicking(context)
  }

  #question(message: Message, question: Question, context: Context): void {
    const { replica, reads, commands, orders, snapshots, digests, modeChange } = this.rooms
    switch (message.kind) {
      case 'region.read':
        reads.take(message as RegionRead, question, context)
        return
      case 'region.changes':
        this.rooms.feed.take(message as RegionChanges, question, context)
        return
      case 'region.write':
        commands.take(message as RegionWrite, question, context)
        return
      case 'region.order':
        orders.take(message as RegionOrdered, question, context)
        return
      case 'region.digest-begin':
        digests.begin(message as RegionDigestBegin, question, context)
        return
      case 'region.digest':
        digests.ask(message as RegionDigest, question, context)
        return
      case 'region.mode': {
        const { mode } = replica.state
        const is: RegionModeIs = { kind: 'region.mode-is', mode, clean: modeChange.wiper.clean }
        context.answer(question, is)
        return
      }
      case 'region.sealed':
        this.rooms.merges.sealing.ask(message as RegionSealed, question, context)
        return
      case 'region.snapshot':
      case 'snapshot.chunk':
        snapshots.question(message, question, context)
        return
      case 'region.status':
        context.answerNow(question, statusOf(this.rooms, context.nowMs))
        return
      default:
        return
    }
  }

  #raft(carrier: RegionRaft, from: Address, context: Context): void {
    const message = this.rooms.fence.pass(carrier, from, context)
    if (message === undefined) return
    this.rooms.replica.raft.step({ type: 'message', message })
    this.#act(context)
  }

  #answer({ tag, outcome }: Extract<Input, { readonly type: 'answer' }>, context: Context): void {
    const { leadership, commands, splits, members, children, resolver, merges, burial } = this.rooms
    const { modeChange } = this.rooms
    if (commands.ownsTag(tag)) commands.stamped(tag, outcome, context)
    else if (leadership.ownsTag(tag)) leadership.drawn(tag, outcome, context)
    else if (splits.ownsTag(tag)) splits.ids(tag, outcome, context)
    else if (members.ownsTag(tag)) members.invited(tag)
    else if (children.ownsTag(tag)) children.told(outcome, context)
    else if (merges.sealing.ownsTag(tag)) merges.sealing.answered(tag, outcome)
    else if (burial.ownsTag(tag)) burial.told(outcome)
    else if (resolver.ownsTag(tag)) resolver.answered(tag, outcome, context)
    else if (modeChange.ownsTag(tag)) modeChange.answered(tag, outcome)
    this.#flush(context)
  }

  #page({ tag, rows, more }: Extract<Input, { readonly type: 'scanned' }>, context: Context): void {
    const { commands, reads, splits, digests, replica, applier, modeChange } = this.rooms
    if (commands.ownsTag(tag)) {
      commands.rows(tag, rows, more)
      replica.flushSoon(context)
    } else if (reads.ownsTag(tag)) reads.page(tag, rows, more, context)
    else if (digests.ownsTag(tag)) digests.page(tag, rows, more, context)
    else if (splits.ownsTag(tag)) {
      splits.page(tag, rows, more, context)
      this.#act(context)
    } else if (modeChange.wiper.ownsTag(tag)) {
      modeChange.wiper.page(tag, rows, more, context)
    } else if (modeChange.carrier.ownsTag(tag)) {
      modeChange.carrier.page(tag, rows, more, context)
      this.#act(context)
    } else if (applier.ownsTag(tag)) {
      if (applier.page(rows, more, context)) this.rooms.applied(context)
      this.#act(context)
    } else {
      replica.disk.page(tag, rows)
      this.#act(context)
    }
  }

  #flush(context: Context): void {
    this.rooms.commands.flush(context)
    this.#act(context)
  }

  #act(context: Context): void {
    this.rooms.reads.flush()
    this.rooms.effects.run(context)
    this.#keepTicking(context)
    this.#look()
  }

  #tick(context: Context): void {
    this.#ticking = false
    const { effects, replica, commands, reads, leadership, splits, members, children } = this.rooms
    if (!effects.quiet) replica.raft.step(raftTick(context, replica.options.limits.tickMs))
    commands.tick(context)
    reads.expire(context)
    leadership.advance(context)
    splits.tick(context)
    this.rooms.collector.tick(context)
    this.rooms.resolver.tick(context)
    this.rooms.snapshots.resume(context)
    members.tick(context)
    children.advance(context)
    this.rooms.merges.sealing.tick(context)
    this.rooms.burial.advance(context)
    this.rooms.modeChange.advance(context)
    this.rooms.reports.advance(context)
    this.#flush(context)
  }

  /** On the grid of the clock, so that all regions of a shard tick in one turn and share its frames. */
  #keepTicking(context: Context): void {
    const idle = this.rooms.effects.quiet && !this.rooms.waiting
    if (this.#ticking || idle) return
    this.#ticking = true
    const { tickMs } = this.rooms.replica.options.limits
    context.setTimer('tick', tickMs - (context.nowMs % tickMs))
  }

  /** Its own removal is applied: there is nothing left to do here. */
  #look(): void {
    this.#expelled ||= this.rooms.members.left
  }
}
