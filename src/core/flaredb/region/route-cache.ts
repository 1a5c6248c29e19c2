/**
 * A router's cache of region descriptors and leaders, like the region cache of a TiKV client.
 * Entries are only hints, since regions reject misrouted requests. Cached regions never overlap,
 * and the least recently updated is evicted first.
 */

import { binarySearch } from '../../../base/binary-search.ts'
import { type Bytes, compareBytes } from '../../../base/bytes.ts'
import type { NodeName } from '../../../base/ids.ts'
import type { NamespaceId, RegionDescriptor, RegionId, RoutedRegion } from './types.ts'

export class RouteCache {
  readonly #limit: number
  /** Sorted by start key. */
  readonly #byNamespace = new Map<NamespaceId, RoutedRegion[]>()
  /** In insertion order. */
  readonly #byId = new Map<RegionId, RoutedRegion>()

  constructor(limit: number) {
    this.#limit = limit
  }

  get size(): number {
    return this.#byId.size
  }

  get(id: RegionId): RoutedRegion | undefined {
    return this.#byId.get(id)
  }

  /** Returns the region that contains `key`. */
  find(namespace: NamespaceId, key: Bytes): RoutedRegion | undefined {
    const regions = this.#byNamespace.get(namespace) ?? []
    const found = regions[firstAbove(regions, key) - 1]
    return found !== undefined && endsAbove(found.descriptor, key) ? found : undefined
  }

  /**
   * Returns the region that contains the keys just below `key`, or the namespace's last region for
   * an empty key.
   */
  findBefore(namespace: NamespaceId, key: Bytes): RoutedRegion | undefined {
    const regions = this.#byNamespace.get(namespace) ?? []
    if (key.length === 0) {
      const last = regions.at(-1)
      return last?.descriptor.to.length === 0 ? last : undefined
    }
    const found = regions[firstFrom(regions, key) - 1]
    return found !== undefined && !endsBelow(found.descriptor, key) ? found : undefined
  }

  /** Returns false if the cache holds a newer descriptor. */
  update(routed: RoutedRegion): boolean {
    const { descriptor } = routed
    const known = this.#byId.get(descriptor.id)
    if (known !== undefined && isOlder(descriptor, known.descriptor)) return false
    const overlapping = this.#overlapping(descriptor)
    if (overlapping.some((other) => isOlder(descriptor, other.descriptor))) return false
    for (const { descriptor: other } of overlapping) this.remove(other.id)
    this.remove(descriptor.id)
    const leader = routed.leader ?? known?.leader
    this.#add(leader === routed.leader ? routed : { descriptor, leader })
    return true
  }

  /** Pass undefined if the leader is unknown. */
  setLeader(id: RegionId, leader: NodeName | undefined): void {
    const known = this.#byId.get(id)
    if (known === undefined || known.leader === leader) return
    const { descriptor } = known
    const regions = this.#byNamespace.get(descriptor.namespace) as RoutedRegion[]
    const routed = { descriptor, leader }
    regions[firstFrom(regions, descriptor.from)] = routed
    this.#byId.set(id, routed)
  }

  remove(id: RegionId): void {
    const known = this.#byId.get(id)
    if (known === undefined) return
    const { namespace, from } = known.descriptor
    const regions = this.#byNamespace.get(namespace) as RoutedRegion[]
    regions.splice(firstFrom(regions, from), 1)
    if (regions.length === 0) this.#byNamespace.delete(namespace)
    this.#byId.delete(id)
  }

  removeNamespace(namespace: NamespaceId): void {
    for (const { descriptor } of this.#byNamespace.get(namespace) ?? [])
      this.#byId.delete(descriptor.id)
    this.#byNamespace.delete(namespace)
  }

  #add(routed: RoutedRegion): void {
    const { id, namespace, from } = routed.descriptor
    for (const oldest of this.#byId.keys()) {
      if (this.#byId.size < this.#limit) break
      this.remove(oldest)
    }
    const regions = this.#byNamespace.get(namespace) ?? []
    this.#byNamespace.set(namespace, regions)
    regions.splice(firstFrom(regions, from), 0, routed)
    this.#byId.set(id, routed)
  }

  #overlapping({ id, namespace, from, to }: RegionDescriptor): RoutedRegion[] {
    const regions = this.#byNamespace.get(namespace) ?? []
    const first = Math.max(0, firstAbove(regions, from) - 1)
    const found: RoutedRegion[] = []
    for (const other of regions.slice(first)) {
      if (to.length > 0 && compareBytes(other.descriptor.from, to) >= 0) break
      if (endsAbove(other.descriptor, from) && other.descriptor.id !== id) found.push(other)
    }
    return found
  }
}

/**
 * Only `version` is comparable between different regions: the results of a split share one that is
 * above their parent's.
 */
function isOlder(descriptor: RegionDescriptor, other: RegionDescriptor): boolean {
  if (descriptor.epoch.version < other.epoch.version) return true
  return descriptor.id === other.id && descriptor.epoch.confVer < other.epoch.confVer
}

const endsAbove = ({ to }: RegionDescriptor, key: Bytes): boolean =>
  to.length === 0 || compareBytes(to, key) > 0

const endsBelow = ({ to }: RegionDescriptor, key: Bytes): boolean =>
  to.length > 0 && compareBytes(to, key) < 0

type Region = Pick<RoutedRegion, 'descriptor'>

/** Returns the index of the first region that starts above `key`. */
export const firstAbove = (regions: readonly Region[], key: Bytes): number =>
  binarySearch(regions.length, (i) => compareBytes((regions[i] as Region).descriptor.from, key) > 0)

/** Returns the index of the first region that starts at or above `key`. */
const firstFrom = (regions: readonly Region[], key: Bytes): number =>
  binarySearch(
    regions.length,
    (i) => compareBytes((regions[i] as Region).descriptor.from, key) >= 0,
  )
