/**
 * Merges, on the leader of either side: carries out the driver's orders, one entry at a time. While one is in the log
 * nothing else is proposed.
 */

import { isJoint } from '../../../core/raft/configuration.ts'
import type { MergeEntry } from '../../../core/region/entry.ts'
import { mergeProblem } from '../../../core/region/merge.ts'
import type { RegionOrder } from '../../../core/region/types.ts'
import type { Context } from '../../../runtime/actor.ts'
import type { RegionMergeStatus } from '../../../wire/messages/region-status.ts'
import { encodeRegionEntry } from '../../../wire/region-entry.ts'
import type { Commands } from './commands.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'
import { Sealing } from './sealing.ts'

export type MergeOrder = Extract<RegionOrder, { readonly order: MergeEntry['type'] }>

/** Entries that a follower may lack when its region is sealed: all of them have to come before the merge. */
const NEAR = 20

export class Merges {
  /** Of every replica of a source. */
  readonly sealing: Sealing
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #commands: Commands
  /** Of the entry that is in the log and not applied. */
  #index: number | undefined

  constructor(replica: Replica, leadership: Leadership, commands: Commands) {
    this.sealing = new Sealing(replica)
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
  }

  get status(): RegionMergeStatus {
    const { sealedFor, absorbed } = this.#replica.state
    return { sealedFor, sealedEverywhere: this.sealing.everywhere, absorbed }
  }

  /** Why the order is not carried out; undefined: it is under way. */
  order(order: MergeOrder, driverEpoch: number, context: Context): string | undefined {
    const { shaping, descriptor } = this.#replica
    if (shaping) return 'a split or a merge is under way already'
    const head = { epoch: descriptor.epoch, driverEpoch }
    switch (order.order) {
      case 'prepare-merge': {
        const { target } = order
        const problem = mergeProblem(descriptor, target) ?? this.#unready()
        return problem ?? this.#propose({ type: 'prepare-merge', ...head, target }, context)
      }
      case 'commit-merge': {
        const { source } = order
        const problem = mergeProblem(source, descriptor)
        return problem ?? this.#propose({ type: 'commit-merge', ...head, source }, context)
      }
      default:
        return this.#propose({ type: order.order, ...head }, context)
    }
  }

  /** An entry of the log was applied: perhaps the merge's. */
  applied(index: number): void {
    if (this.#index !== index) return
    this.#over()
    this.#leadership.evaluator?.thaw()
  }

  /** Leadership is over. */
  end(): void {
    this.#over()
    this.sealing.end()
  }

  #over(): void {
    if (this.#index !== undefined) this.#replica.shaping = false
    this.#index = undefined
  }

  /** Whoever is not as far as the others would keep the merge, and all clients, waiting. */
  #unready(): string | undefined {
    const { raft } = this.#replica
    if (isJoint(raft.core.configuration)) return 'it is between two configurations'
    const { followers, lastIndex } = raft.status()
    const behind = followers.find(
      ({ state, match, down }) => state !== 'replicate' || down || lastIndex - match > NEAR,
    )
    return behind && `peer ${behind.peer} is away, or behind`
  }

  #propose(entry: MergeEntry, context: Context): string | undefined {
    const { evaluator } = this.#leadership
    this.#commands.run(context)
    evaluator?.freeze()
    const outcome = this.#replica.raft.propose(encodeRegionEntry(entry))
    if (!outcome.ok) {
      evaluator?.thaw()
      return outcome.reason
    }
    this.#index = outcome.index
    this.#replica.shaping = true
    context.mark(`region.${entry.type}`)
    return undefined
  }
}
