/**
 * Merges under way, step by step: both regions' leaders are asked how they stand, and the next step is ordered. Only
 * what is on disk is carried out. At the end the source's stores are asked until each has nothing left of it.
 */

import { beginMerge, endMerge } from '../../../core/placement/merge.ts'
import {
  type MergeSide,
  type MergeSides,
  type MergeStep,
  nextMergeStep,
} from '../../../core/placement/merge-step.ts'
import { beginMove } from '../../../core/placement/move.ts'
import type { BurialRecord, MergeRecord } from '../../../core/placement/records.ts'
import type { RegionSeen } from '../../../core/placement/regions.ts'
import { storeOf } from '../../../core/placement/stores.ts'
import type { View } from '../../../core/placement/view.ts'
import type { RegionId, RegionPeer } from '../../../core/region/types.ts'
import type { AskOutcome, Context, Question } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { DriverMerging } from '../../../wire/messages/driver-stores.ts'
import type { StoreBury, StoreDone } from '../../../wire/messages/store.ts'
import type { Driving } from './driving.ts'
import { type HeardStatus, hearStatus } from './hear.ts'
import type { Leaders } from './leaders.ts'

export const BURIAL_TAG = 'bury:'

const ASK_MS = 2000
/** A source that is sealed for longer, and not everywhere, is to serve again. */
const LATE_MS = 10_000
/** A merge that has not come to sealing by then is given up. */
const GIVE_UP_MS = 10 * 60_000
/** After one that came to nothing. */
const REST_MS = 60_000

export class Merges {
  readonly #driving: Driving
  readonly #leaders: Leaders
  /** By source: its leaders are being asked or ordered. */
  readonly #busy = new Set<RegionId>()
  /** Since when this driver has seen a source sealed. */
  readonly #sealedMs = new Map<RegionId, number>()
  readonly #restUntilMs = new Map<RegionId, number>()
  /** Stores that are being asked. */
  readonly #burying = new Set<string>()

  constructor(driving: Driving, leaders: Leaders) {
    this.#driving = driving
    this.#leaders = leaders
  }

  /** There is one that both regions' leaders have not brought to its end. */
  get moving(): boolean {
    return [...this.#driving.picture.merges.values()].some(({ burial }) => burial === undefined)
  }

  /** False: the last one of this region came to nothing not long ago. */
  mayBegin(source: RegionId, { nowMs }: Context): boolean {
    const untilMs = this.#restUntilMs.get(source) ?? 0
    if (untilMs <= nowMs) this.#restUntilMs.delete(source)
    return untilMs <= nowMs
  }

  /** A step of every merge that is on disk by now. */
  drive(view: View, context: Context): void {
    for (const { source, burial } of this.#driving.picture.merges.values()) {
      if (burial !== undefined || this.#busy.has(source)) continue
      this.#busy.add(source)
      this.#driving.whenWritten((landed, later) => {
        if (!landed || !this.#askTarget(source, view, later)) this.#busy.delete(source)
      }, context)
    }
  }

  /** Asks the stores of sources that are part of their targets. */
  bury(context: Context): void {
    for (const { source, target, burial } of this.#driving.picture.merges.values()) {
      if (burial === undefined) continue
      for (const peer of burial.waits) {
        if (this.#isGone(peer)) this.#buried(source, peer.store, context)
        else this.#askStore(burial, target, peer, context)
      }
    }
  }

  /** A store's answer. */
  answered(tag: string, outcome: AskOutcome, context: Context): void {
    this.#burying.delete(tag)
    const [, source = '', store = ''] = tag.split(':')
    if (!outcome.ok || outcome.message.kind !== 'store.done') return
    const { refusal } = outcome.message as StoreDone
    if (refusal === undefined) this.#buried(Number(source) as RegionId, store, context)
  }

  /** The leader of a sealed source asks whether anybody knows: from now on somebody does. */
  adopt({ source, target }: DriverMerging, question: Question, context: Context): void {
    const { picture } = this.#driving
    const known = picture.merges.get(source)
    // One that is none any more, as far as others say, has become part of another region: nobody takes it back.
    if (known?.target !== target && known?.burial === undefined && picture.regions.get(source)) {
      const why = { rule: 'merge', reason: 'its source is sealed already', sinceMs: context.wallMs }
      beginMerge(source, target, why, this.#driving.view(context))
      context.mark('driver.merge-adopted')
    }
    this.#driving.answer(question, { kind: 'driver.done' }, context)
  }

  #askTarget(source: RegionId, view: View, context: Context): boolean {
    const { picture } = this.#driving
    const record = picture.merges.get(source)
    const seen = record && picture.regions.get(record.target)
    if (seen === undefined) return false
    return this.#leaders.status(seen, context, (outcome, later) => {
      const target = hearStatus(picture, outcome, later)
      if (!this.#askSource(source, target, view, later)) this.#busy.delete(source)
    })
  }

  #askSource(
    source: RegionId,
    target: HeardStatus | undefined,
    view: View,
    context: Context,
  ): boolean {
    const { picture } = this.#driving
    const seen = picture.regions.get(source)
    const asked =
      seen !== undefined &&
      target?.status.merge.absorbed?.id !== source &&
      this.#leaders.status(seen, context, (outcome, later) => {
        const heard = hearStatus(picture, outcome, later)
        if (!this.#go(source, heard, target, view, later)) this.#busy.delete(source)
      })
    return asked || this.#go(source, undefined, target, view, context)
  }

  /** False: nothing was ordered. */
  #go(
    id: RegionId,
    source: HeardStatus | undefined,
    target: HeardStatus | undefined,
    view: View,
    context: Context,
  ): boolean {
    const record = this.#driving.picture.merges.get(id)
    if (record === undefined) return false
    const late = this.#isLate(record, source, context)
    const over = this.#isOver(record, source, context)
    const sides: MergeSides = {
      source: this.#side(source, view),
      target: this.#side(target, view),
      late,
      unwanted: this.#isUnwanted(source ?? target),
    }
    const next = over ?? nextMergeStep(record, sides)
    switch (next.step) {
      case 'order':
        return this.#order(record, next, next.of === 'source' ? source : target, context)
      case 'move':
        this.#move(record, next, view, context)
        return false
      case 'bury':
        this.#begun(record, next.source, context)
        return false
      case 'over':
        this.#giveUp(record, next.why, context)
        return false
      case 'wait':
        if (source?.status.merge.sealedFor !== undefined) this.#driving.hurry(context)
        return false
    }
  }

  #side(heard: HeardStatus | undefined, view: View): MergeSide | undefined {
    if (heard === undefined) return undefined
    const { descriptor, joint, merge } = heard.status
    const changing = joint || this.#driving.picture.moves.has(descriptor.id)
    const allLive = descriptor.peers.every((peer) => view.isLive(peer))
    return { descriptor, changing, allLive, ...merge }
  }

  #isUnwanted(heard: HeardStatus | undefined): boolean {
    const namespace = heard?.status.descriptor.namespace
    const record = namespace && this.#driving.picture.namespaceOf(namespace)
    return record !== undefined && record.change !== undefined
  }

  /** Remembers when a source was first seen sealed. */
  #isLate({ source }: MergeRecord, heard: HeardStatus | undefined, { nowMs }: Context): boolean {
    if (heard?.status.merge.sealedFor === undefined) return false
    const sinceMs = this.#sealedMs.get(source) ?? nowMs
    this.#sealedMs.set(source, sinceMs)
    return nowMs - sinceMs >= LATE_MS
  }

  /** It was sealed and serves again; or too much time has gone by without its being sealed. */
  #isOver(
    { source, sinceMs }: MergeRecord,
    heard: HeardStatus | undefined,
    { wallMs }: Context,
  ): MergeStep | undefined {
    if (heard?.status.merge.sealedFor !== undefined) return undefined
    const takenBack = heard !== undefined && this.#sealedMs.has(source)
    if (takenBack) return { step: 'over', why: 'its target moved on' }
    const overdue = wallMs - sinceMs > GIVE_UP_MS && heard !== undefined
    return overdue ? { step: 'over', why: 'it took too long' } : undefined
  }

  #order(
    { source, target }: MergeRecord,
    { epoch, order }: Extract<MergeStep, { readonly step: 'order' }>,
    to: HeardStatus | undefined,
    context: Context,
  ): boolean {
    if (to === undefined) return false
    const { leader } = to
    const { id } = to.status.descriptor
    this.#leaders.order({ leader, id, epoch }, order, context, (refusal, later) => {
      this.#busy.delete(source)
      if (refusal === undefined) this.#driving.hurry(later)
      else later.log.debug({ source, target, order: order.order, refusal }, 'a merge has to wait')
    })
    return true
  }

  #move(
    record: MergeRecord,
    { to, remove }: Extract<MergeStep, { readonly step: 'move' }>,
    view: View,
    context: Context,
  ): void {
    const { picture, ids } = this.#driving
    const { source, rule } = record
    const seen = picture.regions.get(source) as RegionSeen
    const store = to && storeOf(picture, to)
    if (to !== undefined && store?.state !== 'up') {
      this.#giveUp(record, `store ${to.store} can take nothing`, context)
      return
    }
    const reason = 'to where the region lies that it is merged into'
    beginMove(seen, rule, { to: store, remove: remove?.peer, reason }, view, ids, context.wallMs)
  }

  #begun(record: MergeRecord, source: BurialRecord['source'], context: Context): void {
    const { target, rule } = record
    const burial: BurialRecord = { source, waits: source.peers }
    this.#sealedMs.delete(record.source)
    this.#driving.picture.put({ of: 'merge', id: record.source, now: { ...record, burial } })
    context.meter.count(`plasma_placement_merges_total{rule="${rule}"}`)
    context.mark('driver.merged')
    context.log.info({ source: record.source, target, rule }, 'two regions are one')
    this.bury(context)
  }

  #giveUp(record: MergeRecord, why: string, context: Context): void {
    const { source, target, rule } = record
    context.log.info({ source, target, rule, why }, 'a merge comes to nothing')
    this.#sealedMs.delete(source)
    this.#restUntilMs.set(source, context.nowMs + REST_MS)
    endMerge(record, this.#driving.picture)
    context.mark('driver.merge-given-up')
  }

  #askStore(
    { source }: BurialRecord,
    target: RegionId,
    { store }: RegionPeer,
    context: Context,
  ): void {
    const tag = `${BURIAL_TAG}${source.id}:${store}`
    if (this.#burying.has(tag)) return
    this.#burying.add(tag)
    const bury: StoreBury = { kind: 'store.bury', source, target }
    context.ask(address(store, 'store', store), bury, { tag, timeoutMs: ASK_MS })
  }

  /** Its data directory was lost or taken out, and what lay there with it. */
  #isGone(peer: RegionPeer): boolean {
    const store = storeOf(this.#driving.picture, peer)
    return store === undefined || store.state === 'gone'
  }

  #buried(source: RegionId, store: string, context: Context): void {
    const { picture } = this.#driving
    const record = picture.merges.get(source)
    if (record?.burial === undefined) return
    const waits = record.burial.waits.filter((peer) => peer.store !== store)
    if (waits.length > 0) {
      const burial = { ...record.burial, waits }
      picture.put({ of: 'merge', id: source, now: { ...record, burial } })
    } else {
      endMerge(record, picture)
      context.mark('driver.source-buried')
    }
  }
}
