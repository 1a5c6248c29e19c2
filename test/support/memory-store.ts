/** An in-memory `Store`. Commits complete asynchronously, in call order. */

import { OrderedRows } from '../../sim/engine/world/ordered-rows.ts'
import { type Bytes, exactBytes } from '../../src/base/bytes.ts'
import type {
  Callback,
  KeyRange,
  Page,
  PageLimit,
  Store,
  StoreOp,
  StoreStats,
} from '../../src/storage/store.ts'

export class MemoryStore implements Store {
  readonly #rows = new OrderedRows()
  readonly #defer: (task: () => void) => void

  /** `defer` must run its tasks in order. */
  constructor(defer: (task: () => void) => void = queueMicrotask) {
    this.#defer = defer
  }

  commit(ops: readonly StoreOp[], done: Callback<void>): void {
    const copies = ops.map(copyOp)
    this.#defer(() => {
      this.#rows.apply(copies)
      done(undefined)
    })
  }

  get(key: Bytes): Bytes | undefined {
    return this.#rows.get(key)
  }

  getMany(keys: readonly Bytes[], done: Callback<readonly (Bytes | undefined)[]>): void {
    this.#defer(() =>
      done(
        undefined,
        keys.map((key) => this.#rows.get(key)),
      ),
    )
  }

  scan(range: KeyRange, limit: PageLimit, done: Callback<Page>): void {
    this.#defer(() => done(undefined, this.#rows.page(range, limit)))
  }

  compact(_range: KeyRange, done: Callback<void>): void {
    this.#defer(() => done(undefined))
  }

  stats(): StoreStats {
    return { diskBytes: 0, levelZeroFiles: 0, freeBytes: Number.MAX_SAFE_INTEGER }
  }
}

/** Copies slices, so that a row does not retain a larger buffer. */
function copyOp(op: StoreOp): StoreOp {
  if (op.type === 'delete') return { type: 'delete', key: exactBytes(op.key) }
  return { type: 'put', key: exactBytes(op.key), value: exactBytes(op.value) }
}
