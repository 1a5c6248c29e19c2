/**
 * The hash of one replica's eventual rows, by which replicas are compared. It counts what is neither dead nor to die, for
 * that may be gone here and not yet there. It means something only where nothing was written while it was made.
 */

import { MarkHash } from '../../../../core/eventual/range-hash.ts'
import { deadSince } from '../../../../core/eventual/rows.ts'
import type { DigestSum } from '../../../../core/region/digest.ts'
import { checksumIn, readEventualRow } from '../../../../storage/eventual-rows.ts'
import type { Row } from '../../../../storage/store.ts'
import { sizeOfRow } from './shelf.ts'

export class EventualDigest {
  readonly #hash = new MarkHash()
  #bytes = 0

  get sum(): DigestSum {
    return { rows: this.#hash.rows, bytes: this.#bytes, hash: this.#hash.value }
  }

  add(packed: Row): void {
    const row = readEventualRow(packed)
    if (deadSince(row) !== undefined) return
    this.#hash.add({ stamp: row.stamp, checksum: checksumIn(packed[1]) })
    this.#bytes += sizeOfRow(packed)
  }
}
