/**
 * What the driver wants, on the leader. A driver of an older term than one seen before is refused, now and when
 * its entry is applied; so is what it wants of a region that is not what it believes it to be.
 */

import { checkEpoch, type EpochUse } from '../../../core/region/epoch.ts'
import type { RegionOrder } from '../../../core/region/types.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import type { RegionOrderDone, RegionOrdered } from '../../../wire/messages/region.ts'
import { encodeRegionEntry } from '../../../wire/region-entry.ts'
import type { Leadership } from './leadership.ts'
import type { Members } from './members.ts'
import type { Merges } from './merges.ts'
import type { ModeChange } from './mode-change.ts'
import type { Replica } from './replica.ts'
import type { Splits } from './splits.ts'

const USES: Readonly<Record<RegionOrder['order'], EpochUse>> = {
  'add-learner': 'peers',
  switch: 'peers',
  remove: 'peers',
  transfer: 'none',
  split: 'split',
  'prepare-merge': 'split',
  'commit-merge': 'split',
  'refuse-merge': 'split',
  'rollback-merge': 'split',
  mode: 'data',
}

/** What goes on while a region is on its way to another mode. */
const WHILE_SEALED = new Set<RegionOrder['order']>(['mode', 'transfer', 'rollback-merge'])

/** Who carries them out. */
export interface OrderRooms {
  readonly members: Members
  readonly splits: Splits
  readonly merges: Merges
  readonly modeChange: ModeChange
}

export class Orders {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #members: Members
  readonly #splits: Splits
  readonly #merges: Merges
  readonly #modeChange: ModeChange

  constructor(replica: Replica, leadership: Leadership, rooms: OrderRooms) {
    this.#replica = replica
    this.#leadership = leadership
    this.#members = rooms.members
    this.#splits = rooms.splits
    this.#merges = rooms.merges
    this.#modeChange = rooms.modeChange
  }

  take(message: RegionOrdered, question: Question, context: Context): void {
    const refusal = this.#refusal(message) ?? this.#carryOut(message, context)
    const done: RegionOrderDone = { kind: 'region.ordered', refusal }
    context.answer(question, done)
    this.#replica.actSoon(context)
  }

  #refusal({ driverEpoch, epoch, order }: RegionOrdered): string | undefined {
    const refusal = this.#leadership.refusal()
    const sealed = this.#replica.leads && this.#replica.state.sealedFor !== undefined
    if (sealed && order.order !== 'rollback-merge') return 'it is sealed for a merge'
    if (!sealed && refusal !== undefined) return refusal.reason
    if (this.#replica.state.mode.sealed && !WHILE_SEALED.has(order.order)) {
      return 'it is on its way to another mode'
    }
    const known = this.#replica.state.driverEpoch
    if (driverEpoch < known)
      return `the driver of term ${known} has been here: ${driverEpoch} is over`
    const verdict = checkEpoch(this.#replica.descriptor.epoch, epoch, USES[order.order])
    return verdict === 'ok' ? undefined : `the region's epoch is another: ${verdict}`
  }

  #carryOut({ driverEpoch, order }: RegionOrdered, context: Context): string | undefined {
    switch (order.order) {
      case 'add-learner':
        return this.#members.addLearner(order, driverEpoch)
      case 'switch':
        return this.#remember(driverEpoch) ?? this.#members.switch(order)
      case 'remove':
        return this.#remember(driverEpoch) ?? this.#members.remove(order)
      case 'transfer':
        return this.#remember(driverEpoch) ?? this.#members.transfer(order)
      case 'split':
        return this.#splits.order(order, driverEpoch, context)
      case 'mode':
        return this.#modeChange.order(order, driverEpoch, context)
      default:
        return this.#merges.order(order, driverEpoch, context)
    }
  }

  /** Before what it ordered, in the log: from then on no older driver is heard. */
  #remember(driverEpoch: number): string | undefined {
    if (driverEpoch <= this.#replica.state.driverEpoch) return undefined
    const outcome = this.#replica.raft.propose(encodeRegionEntry({ type: 'driver', driverEpoch }))
    return outcome.ok ? undefined : outcome.reason
  }
}
