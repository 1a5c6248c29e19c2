/**
 * A change of mode, on the leader: what the driver orders of it goes into the log, and before rows are carried every
 * replica has said that it is sealed, that nothing is left on its disk of the last time in the other mode, and, of
 * eventual rows, that all of its rows are here.
 */

import type { NodeName, PeerId } from '../../../base/ids.ts'
import { versionOf } from '../../../core/eventual/stamp.ts'
import type { ModeEntry, ModeStanding } from '../../../core/region/mode.ts'
import { NEVER } from '../../../core/region/timestamps.ts'
import type { RegionOrder, Timestamp } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import type { OracleStampsAre } from '../../../wire/messages/oracle.ts'
import type { RegionModeIs } from '../../../wire/messages/region.ts'
import { encodeRegionEntry } from '../../../wire/region-entry.ts'
import type { Eventual } from './eventual/room.ts'
import type { Leadership } from './leadership.ts'
import { ModeCarrier } from './mode-carrier.ts'
import { ModeWiper } from './mode-wiper.ts'
import { askStamps } from './oracle.ts'
import type { Replica } from './replica.ts'

type ModeOrder = Extract<RegionOrder, { readonly order: 'mode' }>

const STAMP_TAG = 'mode-at:'
const PEER_TAG = 'mode-peer:'
const ASK_MS = 1000
/** Between two looks at replicas that are waited for. */
const LOOK_MS = 500
/** A region that never was in the other mode has nothing of it. */
const FIRST_CHANGE = 2

interface Drawing {
  readonly tag: string
  readonly order: ModeOrder
  readonly driverEpoch: number
}

export class ModeChange {
  readonly carrier: ModeCarrier
  readonly wiper: ModeWiper
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #eventual: () => Eventual | undefined
  /** Under which epoch of the mode a replica has said that it is sealed and clean. */
  readonly #ready = new Map<PeerId, number>()
  #lookMs = 0
  #drawing: Drawing | undefined
  #draws = 0

  constructor(replica: Replica, leadership: Leadership, eventual: () => Eventual | undefined) {
    this.#replica = replica
    this.#leadership = leadership
    this.#eventual = eventual
    this.carrier = new ModeCarrier(replica)
    this.wiper = new ModeWiper(replica)
  }

  /** It leads a region on its way to another mode. */
  get waiting(): boolean {
    return this.#replica.leads && this.#replica.state.mode.sealed
  }

  get standing(): ModeStanding {
    const { mode, carriedAt } = this.#replica.state
    const waits = mode.sealed && this.#replica.leads ? this.#waits([]) : []
    return { mode, carrying: carriedAt !== undefined, waits }
  }

  /** Why the order is not carried out; undefined: it is done, or under way. */
  order(order: ModeOrder, driverEpoch: number, context: Context): string | undefined {
    const { mode, carriedAt } = this.#replica.state
    const { step, modeEpoch, without } = order
    if (this.#replica.shaping) return 'a split or a merge is under way'
    if (step !== 'carry') {
      if (mode.epoch >= modeEpoch) return undefined
      if (carriedAt !== undefined) return 'its rows are being carried'
      return this.#propose(order, driverEpoch, NEVER)
    }
    if (mode.epoch !== modeEpoch || mode.mode === order.mode) return undefined
    if (!mode.sealed) return 'it is not sealed'
    if (carriedAt !== undefined) return undefined
    const waits = this.#waits(without)
    if (waits.length > 0) return `it waits for ${waits.join(', ')}`
    this.#draws += 1
    this.#drawing = { tag: `${STAMP_TAG}${this.#draws}`, order, driverEpoch }
    askStamps(1, this.#drawing.tag, context)
    return undefined
  }

  ownsTag(tag: string): boolean {
    return tag.startsWith(STAMP_TAG) || tag.startsWith(PEER_TAG)
  }

  answered(tag: string, outcome: AskOutcome): void {
    if (tag.startsWith(STAMP_TAG)) this.#drawn(tag, outcome)
    else if (outcome.ok && outcome.message.kind === 'region.mode-is') {
      const { mode, clean } = outcome.message as RegionModeIs
      const peer = Number(tag.slice(PEER_TAG.length)) as PeerId
      if (mode.sealed && clean) this.#ready.set(peer, mode.epoch)
    }
  }

  /** After each apply and at each tick. */
  advance(context: Context): void {
    if (!this.waiting || this.#leadership.evaluator === undefined) {
      this.carrier.end()
      return
    }
    this.carrier.advance(context)
    if (this.#replica.state.carriedAt === undefined) this.#look(context)
  }

  /** Leadership is over. */
  end(): void {
    this.carrier.end()
    this.#drawing = undefined
    this.#ready.clear()
  }

  /** Asks who has not said that it is ready, and has eventual rows compared. */
  #look(context: Context): void {
    if (context.nowMs < this.#lookMs) return
    this.#lookMs = context.nowMs + LOOK_MS
    const { epoch } = this.#replica.state.mode
    for (const { peer, store } of this.#others()) {
      if (this.#ready.get(peer) === epoch) continue
      const to = this.#replica.actorAt(store)
      context.ask(to, { kind: 'region.mode' }, { tag: `${PEER_TAG}${peer}`, timeoutMs: ASK_MS })
    }
    this.#eventual()?.compareSealed(context)
  }

  /** Stores, or what goes on here, before rows can be carried. */
  #waits(without: readonly PeerId[]): readonly string[] {
    const { mode, locks } = this.#replica.state
    const waits: string[] = this.wiper.clean ? [] : [this.#replica.options.node]
    const eventual = this.#eventual()
    for (const { peer, store } of this.#others()) {
      if (without.includes(peer) || this.#isReady(peer, eventual)) continue
      waits.push(store)
    }
    if (mode.mode === 'strong') {
      const { evaluator } = this.#leadership
      const busy = evaluator === undefined || evaluator.tasks > 0 || locks.size > 0
      if (busy) waits.push('transactions')
    } else if (eventual === undefined || !eventual.shelf.synced) {
      waits.push(this.#replica.options.node)
    }
    return waits
  }

  #isReady(peer: PeerId, eventual: Eventual | undefined): boolean {
    const { mode, epoch } = this.#replica.state.mode
    if (mode === 'strong' && epoch <= FIRST_CHANGE) return true
    if (this.#ready.get(peer) !== epoch) return false
    return mode === 'strong' || eventual?.isSealedWith(peer, epoch) === true
  }

  #others(): readonly { readonly peer: PeerId; readonly store: NodeName }[] {
    const { descriptor, self } = this.#replica
    return descriptor.peers.filter(({ peer }) => peer !== self)
  }

  #drawn(tag: string, outcome: AskOutcome): void {
    const drawing = this.#drawing
    if (drawing?.tag !== tag) return
    this.#drawing = undefined
    if (!outcome.ok || outcome.message.kind !== 'oracle.stamps-are') return
    const { first } = outcome.message as OracleStampsAre
    const { order, driverEpoch } = drawing
    const { mode, carriedAt } = this.#replica.state
    const current = mode.sealed && mode.epoch === order.modeEpoch && carriedAt === undefined
    // Versions never go back: the oracle's time has to come up to the rows' clocks.
    const clock = this.#eventual()?.shelf.clock.now
    const behind = clock !== undefined && first <= versionOf(clock)
    if (!current || behind || this.#waits(order.without).length > 0) return
    this.#propose(order, driverEpoch, first)
  }

  #propose(
    { step, mode, modeEpoch }: ModeOrder,
    driverEpoch: number,
    at: Timestamp,
  ): string | undefined {
    const { raft, descriptor } = this.#replica
    const { version } = descriptor.epoch
    const size = { rows: 0, bytes: 0 }
    const entry: ModeEntry = {
      type: 'mode',
      version,
      driverEpoch,
      step,
      mode,
      modeEpoch,
      at,
      size,
    }
    const outcome = raft.propose(encodeRegionEntry(entry))
    return outcome.ok ? undefined : outcome.reason
  }
}
