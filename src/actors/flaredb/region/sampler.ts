/**
 * Walks a region's versions, or its eventual rows, page by page off the thread, for `SplitSample` to say where the region is best cut.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { Size } from '../../../core/region/entry.ts'
import { type Cuts, SplitSample } from '../../../core/region/split-sample.ts'
import type { Context } from '../../../runtime/actor.ts'
import { EventualKeys, eventualKeyOf } from '../../../storage/eventual-rows.ts'
import { after, PAGE } from '../../../storage/pages.ts'
import { versionOf } from '../../../storage/region-keyspace.ts'
import type { KeyRange, Row } from '../../../storage/store.ts'
import type { Replica } from './replica.ts'

export class Sampler {
  /** Of its pages: another sampler's may still be on their way. */
  readonly tag: string
  readonly #sample = new SplitSample()
  readonly #keyOf: (row: Bytes) => Bytes
  #left: KeyRange
  /** All that it has walked over. */
  size: Size = { rows: 0, bytes: 0 }

  constructor(tag: string, { data, descriptor, eventual }: Replica) {
    this.tag = tag
    this.#keyOf = eventual ? eventualKeyOf : (row) => versionOf(row).key
    this.#left = eventual
      ? new EventualKeys(descriptor.namespace).range(descriptor)
      : data.versions(descriptor)
  }

  begin(context: Context): void {
    context.scan(this.#left, PAGE, this.tag)
  }

  /** True after the last page. */
  page(rows: readonly Row[], more: boolean, context: Context): boolean {
    let { bytes } = this.size
    for (const [row, value] of rows) {
      this.#sample.add(this.#keyOf(row), row.length + value.length)
      bytes += row.length + value.length
    }
    this.size = { rows: this.size.rows + rows.length, bytes }
    if (!more) return true
    this.#left = after(this.#left, rows)
    this.begin(context)
    return false
  }

  /** At these keys, however even the parts. */
  cutsAt(keys: readonly Bytes[]): Cuts {
    return { keys, sizes: this.#sample.sizesAt(keys) }
  }

  /** As even as the samples allow; fewer parts where there are too few keys. */
  cuts(parts: number): Cuts {
    return this.#sample.cuts(parts)
  }
}
