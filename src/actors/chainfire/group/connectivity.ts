/** Tracks elections and lost connections, to give a timed-out request the same error as etcd. */

import type { PeerId } from '../../../base/ids.ts'
import type { RejectionReason } from '../schemas.ts'

export interface GroupView {
  readonly self: PeerId
  readonly leader: PeerId | undefined
  readonly voters: readonly PeerId[]
  readonly electionMs: number
}

export class Connectivity {
  #electedMs = Number.NEGATIVE_INFINITY
  /** Infinite while a peer is silent. A peer that was never silent has no entry. */
  readonly #connectedSinceMs = new Map<PeerId, number>()

  onElected(nowMs: number): void {
    this.#electedMs = nowMs
  }

  onConnected(peer: PeerId, nowMs: number): void {
    if (this.#connectedSinceMs.has(peer)) this.#connectedSinceMs.set(peer, nowMs)
  }

  onSilent(peer: PeerId): void {
    this.#connectedSinceMs.set(peer, Number.POSITIVE_INFINITY)
  }

  /** The probable reason why a request that arrived at `startMs` timed out. */
  timeoutReason(startMs: number, view: GroupView): RejectionReason {
    const beforeElectionMs = this.#electedMs - startMs
    if (beforeElectionMs > 0 && beforeElectionMs < 2 * view.electionMs) {
      return 'timeout-leader-failed'
    }
    return this.#connectedSince(startMs, view) ? 'timeout' : 'timeout-disconnected'
  }

  /** A follower needs its connection to the leader, and a leader needs a majority. */
  #connectedSince(startMs: number, { self, leader, voters }: GroupView): boolean {
    const connected = (peer: PeerId): boolean =>
      peer === self || (this.#connectedSinceMs.get(peer) ?? startMs) <= startMs
    if (leader === undefined) return true
    if (leader !== self) return connected(leader)
    return voters.filter(connected).length * 2 > voters.length
  }
}
