/**
 * Tracks region merges from sealing to the cleanup of the source, and checks that a merged source
 * never resumes.
 */

import type { ReplicaMeta } from '../../../../src/core/flaredb/region/replica-state.ts'
import type { RegionDescriptor } from '../../../../src/core/flaredb/region/types.ts'
import type { Violation } from '../../report.ts'

interface Source {
  /** The epoch version at which it was last sealed. */
  version: number
  sealedUs: number
  absorbed: boolean
  /** When its state last changed on any disk. */
  lastUs: number
}

/** A fault up to this long before sealing counts as affecting the merge. */
const FAULT_LEAD_US = 300_000

export class MergeObserver {
  readonly #sources = new Map<number, Source>()

  /** Whether the region was merged into another. */
  isMerged(id: number): boolean {
    return this.#sources.get(id)?.absorbed === true
  }

  get count(): number {
    return this.#merged().length
  }

  /** Counts the completed merges during which one of these faults was injected. */
  countUnderFault(faultTimesUs: readonly number[]): number {
    return this.#merged().filter(({ sealedUs, lastUs }) =>
      faultTimesUs.some((atUs) => atUs >= sealedUs - FAULT_LEAD_US && atUs <= lastUs),
    ).length
  }

  /** Records that a replica applied the seal, which may become durable much later. */
  onSealed({ id, epoch }: RegionDescriptor, atUs: number): void {
    if (!this.isMerged(id)) this.#source(id, epoch.version, atUs)
  }

  observe(meta: ReplicaMeta, atUs: number): Violation | undefined {
    const { descriptor, mergeTarget, mergedSource } = meta
    if (mergedSource !== undefined)
      this.#source(mergedSource.id, mergedSource.epoch.version, atUs).absorbed = true
    const { id, epoch } = descriptor
    if (mergeTarget !== undefined) this.onSealed(descriptor, atUs)
    const source = this.#sources.get(id)
    if (source === undefined) return undefined
    source.lastUs = atUs
    if (!source.absorbed || epoch.version <= source.version) return undefined
    const message = `region ${id} reached version ${epoch.version} after it was merged at version ${source.version}`
    return { invariant: 'region.merge', message, atUs }
  }

  /** Records that a disk has deleted the region. */
  onDeleted(id: number, atUs: number): void {
    const source = this.#sources.get(id)
    if (source !== undefined) source.lastUs = atUs
  }

  #merged(): Source[] {
    return [...this.#sources.values()].filter(({ absorbed }) => absorbed)
  }

  #source(id: number, version: number, atUs: number): Source {
    const known = this.#sources.get(id)
    if (known !== undefined && known.version >= version) return known
    const source = { version, sealedUs: atUs, absorbed: false, lastUs: atUs }
    this.#sources.set(id, source)
    return source
  }
}
