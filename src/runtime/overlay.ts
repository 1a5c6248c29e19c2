/** Makes a shard's pending writes visible to its reads. */

import type { Bytes } from '../base/bytes.ts'
import { OrderedMap } from '../base/ordered-map.ts'
import {
  type Callback,
  type KeyRange,
  keyToString,
  type Page,
  type PageLimit,
  type Store,
  type StoreOp,
} from '../storage/store.ts'
import { scanMerged } from './merged-scan.ts'

/** The operations of one `write` or `writeLazily` call. */
export interface Write {
  readonly sequence: number
  readonly ops: readonly StoreOp[]
  /** The key of each operation, converted by `keyToString`. */
  readonly names: readonly string[]
}

/** A key whose latest write is not durable. */
interface PendingRow {
  /** The latest operation, and the sequence number of its write. */
  op: StoreOp
  sequence: number
}

/** Undefined for a pending delete. */
const pendingValue = ({ op }: Pick<PendingRow, 'op'>): Bytes | undefined =>
  op.type === 'put' ? op.value : undefined

export class Overlay {
  readonly #rows = new OrderedMap<PendingRow>()

  get size(): number {
    return this.#rows.size
  }

  /** Reads one value, synchronously. */
  read(store: Store, key: Bytes): Bytes | undefined {
    const pending = this.#get(key)
    return pending === undefined ? store.get(key) : pendingValue(pending)
  }

  /** Reads values in the background. The result includes the writes that are pending now. */
  fetch(
    store: Store,
    keys: readonly Bytes[],
    done: Callback<readonly (Bytes | undefined)[]>,
  ): void {
    const pending = keys.map((key) => this.#get(key)?.op)
    const missing = keys.filter((_, i) => pending[i] === undefined)
    store.getMany(missing, (error, stored = []) => {
      let next = 0
      done(
        error,
        pending.map((op) => (op === undefined ? stored[next++] : pendingValue({ op }))),
      )
    })
  }

  /** Reads a page in the background. The result includes the writes that are pending now. */
  scan(store: Store, range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    scanMerged(this.#rows, store, range, limit, done)
  }

  add(sequence: number, ops: readonly StoreOp[]): Write {
    const names = ops.map((op) => {
      const name = keyToString(op.key)
      const row = this.#rows.get(name)
      if (row === undefined) this.#rows.add(name, { op, sequence })
      else {
        row.op = op
        row.sequence = sequence
      }
      return name
    })
    return { sequence, ops, names }
  }

  /** Removes a write that has become durable. */
  drop({ sequence, names }: Write): void {
    for (const name of names)
      if (this.#rows.get(name)?.sequence === sequence) this.#rows.delete(name)
  }

  #get(key: Bytes): PendingRow | undefined {
    return this.size === 0 ? undefined : this.#rows.get(keyToString(key))
  }
}
