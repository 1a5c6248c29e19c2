/** Everything a peer does about snapshots: sending, taking in, putting in place, starting over from one. */

import { must } from '../../../base/assert.ts'
import type { RaftEffect, SnapshotMeta } from '../../../core/raft/types.ts'
import type { RegionDescriptor } from '../../../core/region/types.ts'
import type { Context, Input, Question } from '../../../runtime/actor.ts'
import type { Message } from '../../../runtime/message.ts'
import type { RegionSnapshot } from '../../../wire/messages/region.ts'
import type { SnapshotChunk } from '../../../wire/messages/snapshot.ts'
import { SnapshotReceipts, WHOLE_TAG } from '../../raft-host/snapshot-receipts.ts'
import { SnapshotSends } from '../../raft-host/snapshot-sends.ts'
import type { Admission } from './admission.ts'
import { Installation, stagedSource } from './install.ts'
import { Recovery } from './recovery.ts'
import type { Replica } from './replica.ts'
import { snapshotSource } from './snapshot-source.ts'
import { Staging } from './staging.ts'

export type SnapshotEffect = Extract<
  RaftEffect,
  { readonly type: 'send-snapshot' | 'install-snapshot' | 'snapshot-unused' }
>

export interface SnapshotHooks {
  /** State and rows are about to be replaced: nothing may read them. */
  interrupted(context: Context): void
  /** The region becomes this. False: nothing stands in the way; else `then` follows when nothing does any more. */
  narrows(to: RegionDescriptor, then: (context: Context) => void, context: Context): boolean
  /** Others are in their place. */
  replaced(context: Context): void
}

const RELOAD_TAG = 'recovery'

export class Snapshots {
  readonly #replica: Replica
  readonly #admission: Admission
  readonly #hooks: SnapshotHooks
  readonly #staging: Staging
  readonly #sends: SnapshotSends<RegionSnapshot>
  readonly #receipts: SnapshotReceipts<RegionSnapshot>
  #installation: Installation | undefined
  #reload: Recovery | undefined
  /** A chunk for which the disk has no breath now. */
  #postponed: { readonly chunk: SnapshotChunk; readonly question: Question } | undefined

  constructor(replica: Replica, admission: Admission, hooks: SnapshotHooks) {
    this.#replica = replica
    this.#admission = admission
    this.#hooks = hooks
    this.#staging = new Staging(replica)
    this.#sends = new SnapshotSends(snapshotSource(replica))
    this.#receipts = new SnapshotReceipts({
      self: replica.self,
      raft: replica.raft,
      staged: this.#staging.all,
      busy: (begin) => !replica.whole || this.#isFinal(begin),
      stage: (rows, { descriptor }) => this.#staging.stage(rows, descriptor),
    })
  }

  /**
   * Sealed, it knows all that it ever will, and its rows may be its target's already. Unless the others took the merge
   * back while it was away: then their version is a later one.
   */
  #isFinal({ descriptor }: RegionSnapshot): boolean {
    const { sealedFor, descriptor: own } = this.#replica.state
    return sealedFor !== undefined && descriptor.epoch.version <= own.epoch.version
  }

  perform(effect: SnapshotEffect, context: Context): void {
    if (effect.type === 'send-snapshot') {
      this.#sends.begin(effect.to, effect.atLeastIndex, context)
    } else if (effect.type === 'snapshot-unused') this.#receipts.done(context)
    else this.#install(effect.snapshot, context)
  }

  leaderChanged(context: Context): void {
    if (!this.#replica.leads) this.#sends.stop(context)
  }

  question(message: Message, question: Question, context: Context): void {
    if (message.kind === 'region.snapshot') {
      this.#receipts.begin(message as RegionSnapshot, question, context)
    } else {
      this.#postponed = { chunk: message as SnapshotChunk, question }
      this.resume(context)
    }
  }

  /** Takes the chunk that had to wait, if it need not any more. One asked for again replaces it. */
  resume(context: Context): void {
    const postponed = this.#postponed
    if (postponed === undefined || !this.#admission.takesBulk(context)) return
    this.#postponed = undefined
    this.#receipts.chunk(postponed.chunk, postponed.question, context)
  }

  /** Takes the input if it belongs here. */
  takes(input: Input, context: Context): boolean {
    switch (input.type) {
      case 'landed':
        return this.#landed(input.tag, context)
      case 'scanned':
        return this.#page(input, context)
      case 'answer':
        if (this.#sends.ownsTag(input.tag)) this.#sends.answered(input.tag, input.outcome, context)
        return this.#sends.ownsTag(input.tag)
      case 'timer':
        if (this.#sends.ownsTag(input.name)) this.#sends.retry(input.name, context)
        return this.#sends.ownsTag(input.name)
      default:
        return false
    }
  }

  #landed(tag: string, context: Context): boolean {
    if (tag === WHOLE_TAG) {
      const { begun } = this.#receipts
      if (begun !== undefined && this.#isFinal(begun)) this.#receipts.done(context)
      else this.#receipts.whole()
      return true
    }
    const installation = this.#installation
    if (installation === undefined || !installation.ownsTag(tag)) return false
    if (installation.landed(tag, context)) this.#startOver(context)
    return true
  }

  #page(input: Extract<Input, { readonly type: 'scanned' }>, context: Context): boolean {
    const { tag, rows, more } = input
    if (this.#sends.ownsTag(tag)) this.#sends.page(tag, rows, more, context)
    else if (this.#receipts.ownsTag(tag)) this.#receipts.cleared(rows, more, context)
    else if (this.#installation?.ownsTag(tag)) this.#installation.page(tag, rows, more, context)
    else if (this.#reload !== undefined && tag === RELOAD_TAG) {
      const recovered = this.#reload.page(rows, more, context)
      if (recovered !== undefined) this.#serve(recovered.state, context)
    } else return false
    return true
  }

  #install(snapshot: SnapshotMeta, context: Context): void {
    const to = this.#receipts.begun?.descriptor
    const then = (later: Context): void => this.#place(snapshot, later)
    this.#replica.whole = false
    this.#hooks.interrupted(context)
    // Strong by now: what lies here of its eventual time was carried, and nobody takes it any more.
    const isCarried = this.#staging.strong(context)
    if (to === undefined || isCarried || !this.#hooks.narrows(to, then, context)) then(context)
  }

  #place(snapshot: SnapshotMeta, context: Context): void {
    const { keys, descriptor, options } = this.#replica
    const source = stagedSource(this.#staging, options, context)
    this.#installation = new Installation(snapshot, keys, this.#staging, descriptor, source)
    this.#installation.begin(context)
  }

  /** The rows are in place: the state is made from them as at a start. */
  #startOver(context: Context): void {
    const { id, keys } = this.#replica
    this.#reload = Recovery.of(id, keys, context)
    this.#reload.begin(context)
  }

  #serve(state: Replica['state'], context: Context): void {
    const { snapshot } = must(this.#installation, 'a snapshot was put in place')
    this.#reload = undefined
    this.#installation = undefined
    this.#replica.state = state
    this.#replica.whole = true
    this.#replica.disk.clear()
    this.#replica.raft.step({ type: 'snapshot-installed', index: snapshot.index })
    this.#receipts.done(context)
    this.#hooks.replaced(context)
  }
}
