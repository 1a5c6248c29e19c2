/**
 * When a source of a merge may be taken in: its leader asks every peer until all have said that they are sealed, and
 * that all they ever wrote is on their disks. Each answers once that is so.
 */

import type { PeerId } from '../../../base/ids.ts'
import { sameEpoch } from '../../../core/region/epoch.ts'
import type { RegionEpoch } from '../../../core/region/types.ts'
import type { AskOutcome, Context, Question } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { DriverMerging } from '../../../wire/messages/driver-stores.ts'
import type { RegionSealed, RegionSealedIs } from '../../../wire/messages/region.ts'
import { PLACEMENT_DRIVER, SYSTEM } from '../options.ts'
import type { Replica } from './replica.ts'

const LANDED_TAG = 'sealed:'
const ASK_TAG = 'ask-sealed:'
const DRIVER_TAG = 'merging'
const ASK_MS = 2000
/** Sealed for longer, its leader makes sure that a driver knows. */
const TELL_MS = 10_000
/** Leaders that came and went asked before: the last of them counts. */
const ASKERS_MAX = 8

interface Asker {
  readonly epoch: RegionEpoch
  readonly question: Question
}

export class Sealing {
  readonly #replica: Replica
  /** The sealed version of which all has landed here, and the one for which that is awaited. */
  #landed = 0
  #landing = 0
  /** By the leader: who has said so, under this version. */
  #sealed = { version: 0, peers: new Set<PeerId>() }
  readonly #asking = new Set<PeerId>()
  #askers: Asker[] = []
  #tellAtMs: number | undefined

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Sealed, and not all of it has landed here. */
  get waiting(): boolean {
    const { state, descriptor } = this.#replica
    return state.sealedFor !== undefined && this.#landed < descriptor.epoch.version
  }

  /** So it is on all of its stores, as this leader knows. */
  get everywhere(): boolean {
    const { state, descriptor, leads } = this.#replica
    if (!leads || state.sealedFor === undefined) return false
    return descriptor.peers.every(({ peer }) => this.#peers().has(peer))
  }

  /** After each apply and at each tick. Children first go their way, for nobody hears of them here afterwards. */
  advance(context: Context): void {
    const { state, descriptor, handingOver, whole } = this.#replica
    const { version } = descriptor.epoch
    if (state.sealedFor === undefined || handingOver || !whole || this.#landing >= version) return
    this.#landing = version
    context.whenAllLanded(`${LANDED_TAG}${version}`)
  }

  tick(context: Context): void {
    this.advance(context)
    const { state, leads } = this.#replica
    if (!leads || state.sealedFor === undefined) return
    this.#askPeers(context)
    this.#tellDriver(state.sealedFor.id, context)
  }

  /** The leader asks: answered at once if it is so, else when it is. */
  ask({ peer, epoch }: RegionSealed, question: Question, context: Context): void {
    if (peer !== this.#replica.self) return
    this.#askers = [...this.#askers, { epoch, question }].slice(-ASKERS_MAX)
    this.#answer(context)
  }

  ownsTag(tag: string): boolean {
    return tag === DRIVER_TAG || tag.startsWith(LANDED_TAG) || tag.startsWith(ASK_TAG)
  }

  landed(tag: string, context: Context): void {
    this.#landed = Number(tag.slice(LANDED_TAG.length))
    this.#answer(context)
    if (this.#replica.leads) this.#askPeers(context)
  }

  answered(tag: string, outcome: AskOutcome): void {
    if (!tag.startsWith(ASK_TAG)) return
    const [version, peer] = tag.slice(ASK_TAG.length).split('.').map(Number) as [number, PeerId]
    this.#asking.delete(peer)
    const says = outcome.ok && outcome.message.kind === 'region.sealed-is'
    if (says && version === this.#replica.descriptor.epoch.version) this.#peers().add(peer)
  }

  /** Leadership is over. */
  end(): void {
    this.#asking.clear()
    this.#tellAtMs = undefined
  }

  #answer(context: Context): void {
    const is: RegionSealedIs = { kind: 'region.sealed-is' }
    this.#askers = this.#askers.filter(({ epoch, question }) => {
      const sealed = this.#isSealed(epoch)
      if (sealed) context.answer(question, is)
      return !sealed
    })
  }

  #askPeers(context: Context): void {
    const { descriptor, self } = this.#replica
    const { epoch } = descriptor
    if (this.#isSealed(epoch)) this.#peers().add(self)
    for (const { peer, store } of descriptor.peers) {
      if (peer === self || this.#asking.has(peer) || this.#peers().has(peer)) continue
      this.#asking.add(peer)
      const ask: RegionSealed = { kind: 'region.sealed', peer, epoch }
      const tag = `${ASK_TAG}${epoch.version}.${peer}`
      context.ask(this.#replica.actorAt(store), ask, { tag, timeoutMs: ASK_MS })
    }
  }

  #isSealed(epoch: RegionEpoch): boolean {
    const { state, descriptor, whole } = this.#replica
    const same = state.sealedFor !== undefined && sameEpoch(descriptor.epoch, epoch)
    return same && whole && this.#landed === epoch.version
  }

  #peers(): Set<PeerId> {
    const { version } = this.#replica.descriptor.epoch
    if (this.#sealed.version !== version) this.#sealed = { version, peers: new Set() }
    return this.#sealed.peers
  }

  #tellDriver(target: DriverMerging['target'], context: Context): void {
    this.#tellAtMs ??= context.nowMs + TELL_MS
    if (context.nowMs < this.#tellAtMs) return
    this.#tellAtMs = context.nowMs + TELL_MS
    const { id, options } = this.#replica
    const merging: DriverMerging = { kind: 'driver.merging', source: id, target }
    const to = address(options.node, PLACEMENT_DRIVER, SYSTEM)
    context.ask(to, merging, { tag: DRIVER_TAG, timeoutMs: ASK_MS })
  }
}
