/**
 * Allocates region, peer and namespace IDs that are never reused. As in PD, IDs are reserved in
 * blocks, so most allocations need no write. A new leader skips the rest of its predecessor's
 * block.
 */

import { assert } from '../../../base/assert.ts'
import { peerId } from '../../../base/ids.ts'
import { type RegionDescriptor, regionId, type SplitIds } from '../region/types.ts'
import type { ClusterState } from './cluster-state.ts'

const BLOCK_SIZE = 1000

export class IdAllocator {
  readonly #cluster: ClusterState
  #next: number

  constructor(cluster: ClusterState) {
    this.#cluster = cluster
    this.#next = cluster.ids.next
  }

  /**
   * Returns the first of `count` consecutive IDs. Do not expose them until the state is durable.
   */
  allocate(count: number): number {
    assert(count > 0, 'at least one ID is allocated')
    const first = this.#next
    this.#next += count
    const { next } = this.#cluster.ids
    if (this.#next > next) {
      this.#cluster.put({
        type: 'ids',
        value: { ...this.#cluster.ids, next: this.#next + BLOCK_SIZE },
      })
    }
    return first
  }

  allocateNamespace(): number {
    const { nextNamespace } = this.#cluster.ids
    this.#cluster.put({
      type: 'ids',
      value: { ...this.#cluster.ids, nextNamespace: nextNamespace + 1 },
    })
    return nextNamespace
  }
}

/**
 * Allocates a region ID and peer IDs for each part of a split but the last, which keeps its own.
 */
export function allocateSplitIds(
  ids: IdAllocator,
  { peers }: RegionDescriptor,
  parts: number,
): readonly SplitIds[] {
  const idsPerPart = 1 + peers.length
  const first = ids.allocate((parts - 1) * idsPerPart)
  return Array.from({ length: parts - 1 }, (_, i) => ({
    region: regionId(first + i * idsPerPart),
    peers: peers.map((_, j) => peerId(first + i * idsPerPart + 1 + j)),
  }))
}
