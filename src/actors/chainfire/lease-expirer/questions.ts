/**
 * The questions an expirer has open. Those of the leader's wait for the next confirmation of its term
 * that was asked for after they came; handed-on ones for the leader's expirer; keep-alives perhaps for
 * a revoke that is under way.
 */

import type { NodeName } from '../../../base/ids.ts'
import type { LeaseClock, LeaseEffect } from '../../../core/lease/clock.ts'
import type { ServingTime } from '../../../core/lease/serving-time.ts'
import type { AskOutcome, Context, Question } from '../../../runtime/actor.ts'
import type { Address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { GroupConfirmed, RefusalReason, RevisionHeader } from '../../../wire/messages/group.ts'
import type {
  LeaseKeepAlive,
  LeaseKeysAre,
  LeaseKeysAsk,
  LeaseListIs,
  LeaseRenewed,
  LeaseTimeToLiveAsk,
  LeaseTimeToLiveIs,
} from '../../../wire/messages/lease.ts'
import type { TreeOptions } from '../../options.ts'
import { refuse } from '../../refuse.ts'

interface Asked {
  readonly message: Message
  readonly question: Question
}

/** What becomes of the group's word on a lease's keys. */
type WithKeys = (keys: LeaseKeysAre, context: Context) => void

export class LeaseQuestions {
  readonly #group: Address
  readonly #options: TreeOptions
  readonly #clock: LeaseClock
  readonly #time: ServingTime
  readonly #perform: (effects: readonly LeaseEffect[], context: Context) => void
  #waiting: Asked[] = []
  /** What the confirmation under way is for; undefined when none is. */
  #confirming: readonly Asked[] | undefined
  /** Due leases are revoked when the next confirmation arrives. */
  #expiring = false
  readonly #handedOn = new Map<string, Asked & { readonly to: NodeName }>()
  readonly #tickets = new Map<
    number,
    { readonly question: Question; readonly header: RevisionHeader }
  >()
  readonly #keys = new Map<string, { readonly question: Question; readonly then: WithKeys }>()
  #number = 0

  constructor(
    group: Address,
    options: TreeOptions,
    clock: LeaseClock,
    time: ServingTime,
    perform: (effects: readonly LeaseEffect[], context: Context) => void,
  ) {
    this.#group = group
    this.#options = options
    this.#clock = clock
    this.#time = time
    this.#perform = perform
  }

  take(message: Message, question: Question, context: Context): void {
    if (message.kind === 'lease.list') {
      this.#list(question, context)
      return
    }
    if (message.kind === 'lease.keep-alive') {
      const nowMs = this.#time.at(context.nowMs)
      for (const { id, owner } of (message as LeaseKeepAlive).leases) {
        if (this.#mayRenew(id, owner)) this.#clock.postpone(id, nowMs)
      }
    }
    this.#waiting.push({ message, question })
    this.#confirm(context)
  }

  /** Revokes the leases that are due, after the term is confirmed and waiting renewals are served. */
  expire(context: Context): void {
    this.#expiring = true
    this.#confirm(context)
  }

  handOn(leader: Address, message: Message, question: Question, context: Context): void {
    const tag = this.#tag('handed-on')
    this.#handedOn.set(tag, { message, question, to: leader.node })
    const forwarded = { ...message, forwarded: true }
    // Renewals depend on no write of this node, so they pass through it while its disk is stalled.
    const timeoutMs = this.#options.limits.requestTimeoutMs
    context.ask(leader, forwarded, { tag, timeoutMs, now: true })
  }

  /** Takes back the requests that wait for a confirmation of a term that is over. */
  recallUnconfirmed(): readonly Asked[] {
    const recalled = [...(this.#confirming ?? []), ...this.#waiting]
    this.#confirming &&= []
    this.#waiting = []
    return recalled
  }

  /** Takes back the requests that were forwarded to a node other than `leader`. */
  recallForwarded(leader: NodeName): readonly Asked[] {
    const recalled = [...this.#handedOn].filter(([, { to }]) => to !== leader)
    for (const [tag] of recalled) this.#handedOn.delete(tag)
    return recalled.map(([, asked]) => asked)
  }

  answered(tag: string, outcome: AskOutcome, context: Context): void {
    if (tag === 'confirm') this.#confirmed(outcome, context)
    else if (this.#handedOn.has(tag)) this.#handedBack(tag, outcome, context)
    else if (this.#keys.has(tag)) this.#keysCame(tag, outcome, context)
  }

  /** The clock's answer to a keep-alive; no `ttl`: it does not count time any more. */
  renewed(ticket: number, ttl: number | undefined, context: Context): void {
    const open = this.#tickets.get(ticket)
    if (open === undefined) return
    this.#tickets.delete(ticket)
    if (ttl === undefined) {
      refuse(open.question, 'no-leader', context)
      return
    }
    this.#answerRenewed(open.question, open.header, [ttl], context)
  }

  #answerRenewed(
    question: Question,
    header: RevisionHeader,
    ttls: LeaseRenewed['ttls'],
    context: Context,
  ): void {
    const renewed: LeaseRenewed = { kind: 'lease.renewed', header, ttls }
    context.answerNow(question, renewed)
  }

  #confirm(context: Context): void {
    if (this.#confirming !== undefined || (this.#waiting.length === 0 && !this.#expiring)) return
    this.#time.blocked(context.nowMs)
    this.#confirming = this.#waiting
    this.#waiting = []
    const { requestTimeoutMs } = this.#options.limits
    context.ask(
      this.#group,
      { kind: 'group.confirm' },
      { tag: 'confirm', timeoutMs: requestTimeoutMs },
    )
  }

  #confirmed(outcome: AskOutcome, context: Context): void {
    const asked = this.#confirming ?? []
    const expiring = this.#expiring
    this.#confirming = undefined
    this.#expiring = false
    this.#time.unblocked(context.nowMs)
    const confirmed = outcome.ok ? (outcome.message as GroupConfirmed) : undefined
    const { term } = this.#clock
    if (term !== undefined && confirmed?.kind === 'group.confirmed' && confirmed.term === term) {
      const header = { revision: confirmed.revision, term }
      for (const one of asked) this.#serve(one, header, context)
      if (expiring) this.#perform(this.#clock.tick(this.#time.at(context.nowMs)), context)
    } else {
      for (const { question } of asked) refuse(question, reasonOf(outcome), context)
    }
    this.#confirm(context)
  }

  #serve({ message, question }: Asked, header: RevisionHeader, context: Context): void {
    if (message.kind === 'lease.keep-alive') {
      this.#keepAlive(message as LeaseKeepAlive, question, header, context)
      return
    }
    const { id, keys } = message as LeaseTimeToLiveAsk
    const found = this.#clock.timeToLive(id, this.#time.at(context.nowMs))
    const owner = this.#clock.ownerOf(id) ?? ''
    const known = { kind: 'lease.time-to-live-is', header, owner } as const
    const gone: LeaseTimeToLiveIs = { ...known, ttl: -1, grantedTtl: 0, keys: [] }
    if (found === undefined || !keys) {
      context.answerNow(question, found === undefined ? gone : { ...gone, ...found })
      return
    }
    this.#askKeys(id, question, context, (are, later) => {
      const is: LeaseTimeToLiveIs = { ...known, ...found, keys: are.keys }
      later.answerNow(question, is)
    })
  }

  /** One that is asked for alone may wait; among others it is told that it has to. */
  #keepAlive(
    { leases }: LeaseKeepAlive,
    question: Question,
    header: RevisionHeader,
    context: Context,
  ): void {
    const ttls = leases.map(({ id, owner }) => {
      if (!this.#mayRenew(id, owner)) return 0
      const ticket = ++this.#number
      const effects = this.#clock.keepAlive(id, ticket, this.#time.at(context.nowMs))
      const [first] = effects
      if (first?.type === 'renewed') return first.ttl
      if (leases.length === 1) this.#tickets.set(ticket, { question, header })
      this.#perform(effects, context)
      return undefined
    })
    if (leases.length === 1 && ttls[0] === undefined) return
    this.#answerRenewed(question, header, ttls, context)
  }

  #mayRenew(id: bigint, owner: string | undefined): boolean {
    return owner === undefined || owner === this.#clock.ownerOf(id)
  }

  #list(question: Question, context: Context): void {
    this.#askKeys(0n, question, context, ({ header }, later) => {
      const leases = this.#clock.ids().map((id) => ({ id, owner: this.#clock.ownerOf(id) ?? '' }))
      const is: LeaseListIs = { kind: 'lease.list-is', header, leases }
      later.answer(question, is)
    })
  }

  #askKeys(id: bigint, question: Question, context: Context, then: WithKeys): void {
    const tag = this.#tag('keys')
    this.#keys.set(tag, { question, then })
    const ask: LeaseKeysAsk = { kind: 'lease.keys', id }
    context.ask(this.#group, ask, { tag, timeoutMs: this.#options.limits.requestTimeoutMs })
  }

  #keysCame(tag: string, outcome: AskOutcome, context: Context): void {
    const open = this.#keys.get(tag)
    this.#keys.delete(tag)
    if (open === undefined) return
    if (outcome.ok && outcome.message.kind === 'lease.keys-are') {
      open.then(outcome.message as LeaseKeysAre, context)
    } else {
      refuse(open.question, reasonOf(outcome), context)
    }
  }

  #handedBack(tag: string, outcome: AskOutcome, context: Context): void {
    const question = this.#handedOn.get(tag)?.question
    this.#handedOn.delete(tag)
    if (question === undefined) return
    if (outcome.ok) context.answerNow(question, outcome.message)
    else refuse(question, reasonOf(outcome), context)
  }

  #tag(what: string): string {
    this.#number += 1
    return `${what}:${this.#number}`
  }
}

function reasonOf(outcome: AskOutcome): RefusalReason {
  if (outcome.ok || outcome.reason === 'unreachable' || outcome.reason === 'failed')
    return 'no-leader'
  return outcome.reason
}
