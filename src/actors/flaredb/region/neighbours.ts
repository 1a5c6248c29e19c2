/** What a region hears of other nodes, through its shard's pulse: so a quiet one needs no heartbeat of its own. */

import { turnOf } from '../../../core/region/turn.ts'
import type { Context } from '../../../runtime/actor.ts'
import { address, shardOfKey } from '../../../runtime/address.ts'
import type { KeeperSettled } from '../../../wire/messages/keeper.ts'
import type { PulseRegister, PulseTold } from '../../../wire/messages/pulse.ts'
import type { Replica } from './replica.ts'

export class Neighbours {
  readonly #replica: Replica
  #settled = false

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Names the nodes of the peers to this shard's pulse, which tells when one falls silent. */
  register(context: Context): void {
    const { descriptor, options } = this.#replica
    const nodes = descriptor.peers.map(({ store }) => store).filter((it) => it !== options.node)
    this.#register(nodes, context)
  }

  /** Nobody is to be listened to any more. */
  leave(context: Context): void {
    this.#register([], context)
  }

  /** A node's shard fell silent, came back, or is another one. */
  told({ node, now }: PulseTold): void {
    const { descriptor, raft, leaderNode } = this.#replica
    for (const { peer, store } of descriptor.peers) {
      if (store !== node) continue
      raft.step({ type: now === 'silent' ? 'peer-down' : 'peer-up', peer })
    }
    if (now === 'reborn') raft.step({ type: 'wake' })
    if (now === 'silent' && leaderNode === node && this.isOwnTurn) raft.step({ type: 'campaign' })
  }

  /**
   * Of the voters that are not known to be silent one is the first to campaign, another one in other regions: all
   * at once would split the vote, and after a time drawn at random each region would have to wait that long.
   */
  get isOwnTurn(): boolean {
    const { descriptor, raft, self, id } = this.#replica
    const able = descriptor.peers
      .filter(({ role, peer }) => role === 'voter' && !raft.core.down.has(peer))
      .map(({ peer }) => peer)
      .sort((a, b) => a - b)
    return able[turnOf(id, able.length)] === self
  }

  /** Tells the keeper once that somebody leads. */
  settle(context: Context): void {
    const { leader, id, options } = this.#replica
    if (this.#settled || leader === undefined) return
    this.#settled = true
    const settled: KeeperSettled = { kind: 'keeper.settled', region: id }
    const shard = shardOfKey(String(id), options.workers)
    context.sendNow(address(options.node, 'region-keeper', String(shard)), settled)
  }

  #register(nodes: PulseRegister['nodes'], context: Context): void {
    const { options, id } = this.#replica
    const register: PulseRegister = { kind: 'pulse.register', nodes }
    const shard = shardOfKey(String(id), options.workers)
    context.sendNow(address(options.node, 'pulse', String(shard)), register)
  }
}
