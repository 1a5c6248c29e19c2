/** Merges as replicas and disks show them: who was sealed when, who became part of whom, and when the last of it was gone. */

import type { ReplicaMeta } from '../../../src/core/flaredb/region/applied.ts'
import type { RegionDescriptor } from '../../../src/core/flaredb/region/types.ts'
import type { Finding } from '../../engine/checkers/violation.ts'

interface Source {
  /** As it was sealed last. */
  version: number
  sealedUs: number
  absorbed: boolean
  /** When a disk last had anything new of it. */
  lastUs: number
}

/** A fault so long before a source was sealed may still have been at work. */
const BEFORE_US = 300_000

export class MergesSeen {
  readonly #sources = new Map<number, Source>()

  /** It became part of another region: nobody has its keys under its name any more. */
  isOver(id: number): boolean {
    return this.#sources.get(id)?.absorbed === true
  }

  get count(): number {
    return this.#merged().length
  }

  /** Of those that came to be, how many had one of these between their sealing and their end. */
  countStruck(hitsUs: readonly number[]): number {
    return this.#merged().filter(({ sealedUs, lastUs }) =>
      hitsUs.some((atUs) => atUs >= sealedUs - BEFORE_US && atUs <= lastUs),
    ).length
  }

  /** Some replica has applied it; disks may show that much later. */
  sealed({ id, epoch }: RegionDescriptor, atUs: number): void {
    if (!this.isOver(id)) this.#source(id, epoch.version, atUs)
  }

  saw(meta: ReplicaMeta, atUs: number): Finding | undefined {
    const { descriptor, sealedFor, absorbed } = meta
    if (absorbed !== undefined)
      this.#source(absorbed.id, absorbed.epoch.version, atUs).absorbed = true
    const { id, epoch } = descriptor
    if (sealedFor !== undefined) this.sealed(descriptor, atUs)
    const known = this.#sources.get(id)
    if (known === undefined) return undefined
    known.lastUs = atUs
    if (!known.absorbed || epoch.version <= known.version) return undefined
    const sentence = `region ${id} goes on at version ${epoch.version}, though another took it in at ${known.version}`
    return { promise: 'region.merge', sentence, atUs }
  }

  /** Nothing of it is left on some disk. */
  gone(id: number, atUs: number): void {
    const known = this.#sources.get(id)
    if (known !== undefined) known.lastUs = atUs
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
