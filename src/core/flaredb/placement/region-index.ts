/**
 * The regions known to the placement driver, indexed by ID and by key range, like PD's region tree.
 * The regions of a namespace never overlap.
 */

import { binarySearch } from '../../../base/binary-search.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { compareBytes } from '../../../base/bytes.ts'
import type { NodeName } from '../../../base/ids.ts'
import { overlaps } from '../region/descriptor.ts'
import { firstAbove } from '../region/route-cache.ts'
import type { NamespaceId, RegionDescriptor, RegionId, Timestamp } from '../region/types.ts'
import type { LowWatermark } from '../region/watermarks.ts'

/** A region's durable descriptor, and its last heartbeat, which is kept in memory only. */
export interface RegionInfo {
  readonly descriptor: RegionDescriptor
  readonly leader: NodeName | undefined
  /** The leader's term; 0 if unknown. */
  readonly term: number
  readonly bytes: number
  readonly keys: number
  readonly writes: number
  readonly reads: number
  /** The start timestamp of its oldest lock; undefined if it has none, `NO_TS` if unknown. */
  readonly oldestLock: Timestamp | undefined
  /** Its coprocessor's, for its present range. */
  readonly low?: LowWatermark | undefined
  /** Monotonic time of its last heartbeat, if this leader has received one. */
  readonly heartbeatAtMs: number | undefined
  /** When this leader last saw its range change. */
  readonly rangeChangedAtMs: number | undefined
  /** When this leader last saw it hot. */
  readonly hotAtMs: number | undefined
  /** Its last report of noticeable work. It outlasts a change of leader, as the work does. */
  readonly work: { readonly busyMs: number; readonly atMs: number } | undefined
  /** As in `RegionReport`. */
  readonly tombstones?: { readonly rows: number; readonly bytes: number } | undefined
}

export class RegionIndex {
  readonly #byId = new Map<RegionId, RegionInfo>()
  /** The keys of `#byId`, ascending. */
  readonly #ids: RegionId[] = []
  /** Sorted by start key. */
  readonly #byNamespace = new Map<NamespaceId, RegionInfo[]>()

  get size(): number {
    return this.#byId.size
  }

  get(id: RegionId): RegionInfo | undefined {
    return this.#byId.get(id)
  }

  /** In insertion order. */
  all(): IterableIterator<RegionInfo> {
    return this.#byId.values()
  }

  /** In order of ID, starting at `from`. The index must not change meanwhile. */
  *fromId(from: RegionId): Generator<RegionInfo> {
    for (let i = this.#rank(from); i < this.#ids.length; i++) {
      yield this.#byId.get(this.#ids[i] as RegionId) as RegionInfo
    }
  }

  inNamespace(namespace: NamespaceId): readonly RegionInfo[] {
    return this.#byNamespace.get(namespace) ?? []
  }

  /** Returns up to `limit` regions, starting with the one that contains or follows `from`. */
  from(namespace: NamespaceId, from: Bytes, limit: number): readonly RegionInfo[] {
    const sorted = this.inNamespace(namespace)
    const index = Math.max(0, firstAbove(sorted, from) - 1)
    const { to } = sorted[index]?.descriptor ?? { to: from }
    const first = to.length > 0 && compareBytes(to, from) <= 0 ? index + 1 : index
    return sorted.slice(first, first + limit)
  }

  /** Returns the other regions whose ranges overlap the descriptor's. */
  overlapping(descriptor: RegionDescriptor): readonly RegionInfo[] {
    const { namespace, from, to, id } = descriptor
    const sorted = this.inNamespace(namespace)
    const found: RegionInfo[] = []
    for (let i = Math.max(0, firstAbove(sorted, from) - 1); i < sorted.length; i++) {
      const other = (sorted[i] as RegionInfo).descriptor
      if (to.length > 0 && compareBytes(other.from, to) >= 0) break
      if (other.id !== id && overlaps(other, descriptor)) found.push(sorted[i] as RegionInfo)
    }
    return found
  }

  /** Returns the known regions before and after it in key order. */
  adjacent({ namespace, from, id }: RegionDescriptor): readonly RegionInfo[] {
    const sorted = this.inNamespace(namespace)
    const index = firstAbove(sorted, from) - 1
    if (sorted[index]?.descriptor.id !== id) return []
    return [sorted[index - 1], sorted[index + 1]].flatMap((region) => region ?? [])
  }

  /** Inserts or replaces a region. The caller must have deleted those that overlap it. */
  put(region: RegionInfo): void {
    const { id, namespace, from } = region.descriptor
    const known = this.#byId.get(id)
    const sorted = this.#byNamespace.get(namespace) ?? []
    const index = firstAbove(sorted, from) - 1
    if (known !== undefined && sorted[index] === known) sorted[index] = region
    else {
      this.delete(id)
      this.#insert(region)
    }
    this.#byId.set(id, region)
  }

  delete(id: RegionId): void {
    const known = this.#byId.get(id)
    if (known === undefined) return
    const { namespace } = known.descriptor
    const sorted = this.#byNamespace.get(namespace) ?? []
    sorted.splice(
      sorted.indexOf(known, Math.max(0, firstAbove(sorted, known.descriptor.from) - 1)),
      1,
    )
    if (sorted.length === 0) this.#byNamespace.delete(namespace)
    this.#byId.delete(id)
    this.#ids.splice(this.#rank(id), 1)
  }

  #insert(region: RegionInfo): void {
    const { id, namespace, from } = region.descriptor
    const sorted = this.#byNamespace.get(namespace) ?? []
    if (sorted.length === 0) this.#byNamespace.set(namespace, sorted)
    sorted.splice(firstAbove(sorted, from), 0, region)
    this.#ids.splice(this.#rank(id), 0, id)
  }

  /** Returns the number of regions with a lower ID. */
  #rank(id: RegionId): number {
    return binarySearch(this.#ids.length, (i) => (this.#ids[i] as RegionId) >= id)
  }
}
