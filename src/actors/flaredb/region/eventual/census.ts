/** What a walk over all rows of a replica finds beside what it compares: how much there is, and what may go. */

import { deadSince, isBuried } from '../../../../core/eventual/rows.ts'
import type { Stamp } from '../../../../core/eventual/types.ts'
import type { Context } from '../../../../runtime/actor.ts'
import { readEventualRow } from '../../../../storage/eventual-rows.ts'
import type { Row } from '../../../../storage/store.ts'
import { type Shelf, sizeOfRow } from './shelf.ts'

export class Census {
  readonly #shelf: Shelf
  readonly #horizonMs: number
  /** As it was known before: kept if the walk comes to nothing. */
  readonly #before: number
  #rows = 0
  #bytes = 0
  #oldestDeadMs = 0

  constructor(shelf: Shelf, context: Context) {
    this.#shelf = shelf
    this.#horizonMs = shelf.horizonMs(context)
    this.#before = shelf.state.oldestDeadMs
    // What dies from here on is noted by whoever writes it.
    shelf.learn({ oldestDeadMs: 0 }, context)
  }

  saw(rows: readonly Row[], context: Context): void {
    const buried: (readonly [Row, Stamp])[] = []
    for (const packed of rows) {
      const row = readEventualRow(packed)
      if (isBuried(row, this.#horizonMs)) {
        buried.push([packed, row.stamp])
        continue
      }
      this.#rows += 1
      this.#bytes += sizeOfRow(packed)
      this.#oldestDeadMs = earlier(this.#oldestDeadMs, deadSince(row) ?? 0)
    }
    this.#shelf.drop(buried, context)
  }

  whole(context: Context): void {
    this.#shelf.measured({ rows: this.#rows, bytes: this.#bytes })
    this.#learn(this.#oldestDeadMs, context)
  }

  broken(context: Context): void {
    this.#learn(this.#before, context)
  }

  #learn(oldestDeadMs: number, context: Context): void {
    const since = this.#shelf.state.oldestDeadMs
    this.#shelf.learn({ oldestDeadMs: earlier(oldestDeadMs, since) }, context)
  }
}

/** 0: none. */
const earlier = (a: number, b: number): number => (a === 0 ? b : b === 0 ? a : Math.min(a, b))
