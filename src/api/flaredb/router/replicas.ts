/**
 * Which replica is asked where any will do: the own node's, which costs no link; else the leader's, which is
 * surely there; then the others. One that did not answer goes last for a while.
 */

import type { NodeName } from '../../../base/ids.ts'
import type { RegionPeer, RoutedRegion } from '../../../core/region/types.ts'

const AVOIDED_MS = 3000

export class Replicas {
  readonly #own: NodeName
  /** Until when. */
  readonly #avoided = new Map<NodeName, number>()

  constructor(own: NodeName) {
    this.#own = own
  }

  /** The best at first, with each try another one; undefined: it has none. */
  choose({ descriptor, leader }: RoutedRegion, tries: number, nowMs: number): NodeName | undefined {
    const rank = ({ store, role }: RegionPeer): number => {
      const avoided = (this.#avoided.get(store) ?? 0) > nowMs ? 4 : 0
      if (store === this.#own) return avoided
      if (store === leader) return avoided + 1
      return avoided + (role === 'voter' ? 2 : 3)
    }
    const inOrder = descriptor.peers.toSorted((a, b) => rank(a) - rank(b))
    return inOrder[tries % inOrder.length]?.store
  }

  unanswered(node: NodeName, nowMs: number): void {
    this.#avoided.set(node, nowMs + AVOIDED_MS)
  }

  answered(node: NodeName): void {
    this.#avoided.delete(node)
  }
}
