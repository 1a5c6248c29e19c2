/**
 * All locks of a region, with their values, sorted by key. Every replica keeps them in memory and
 * loads them from disk at startup.
 *
 * LOCKS-I1: each lock is stored under its own key, and the byte and per-transaction counts match
 * the locks.
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, copyBytes, type KeyText, keyText } from '../../../base/bytes.ts'
import { OrderedMap } from '../../../base/ordered-map.ts'
import type { Range } from './descriptor.ts'
import type { LockRow } from './rows.ts'
import type { Lock, Timestamp } from './types.ts'

export class LockTable {
  readonly #locks = new OrderedMap<LockRow>()
  /** The number of locks by start timestamp. */
  readonly #countsByTxn = new Map<Timestamp, number>()
  #bytes = 0

  get size(): number {
    return this.#locks.size
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The lowest start timestamp of any lock. */
  get oldest(): Timestamp | undefined {
    let oldest: Timestamp | undefined
    for (const startTs of this.#countsByTxn.keys()) {
      if (oldest === undefined || startTs < oldest) oldest = startTs
    }
    return oldest
  }

  get(key: KeyText): LockRow | undefined {
    return this.#locks.size === 0 ? undefined : this.#locks.get(key)
  }

  /** Stores a copy, so as not to retain the buffer that the lock was decoded from. */
  put(lock: LockRow): void {
    const text = keyText(lock.key)
    this.#remove(text)
    this.#locks.add(text, {
      ...lock,
      key: copyBytes(lock.key),
      primary: copyBytes(lock.primary),
      value: copyBytes(lock.value),
    })
    this.#bytes += lockBytes(lock)
    this.#count(lock.startTs, 1)
  }

  remove(key: Bytes): void {
    this.#remove(keyText(key))
  }

  /** Visits locks in key order until `visit` returns false. Returns whether it reached the end. */
  walk(range: Range, visit: (lock: LockRow) => boolean): boolean {
    if (this.#locks.size === 0) return true
    const to = range.to.length === 0 ? undefined : keyText(range.to)
    return this.#locks.walk(keyText(range.from), to, (_, lock) => visit(lock))
  }

  /** Removes and returns the locks in a range. */
  removeRange(range: Range): LockRow[] {
    const removed: LockRow[] = []
    this.walk(range, (lock) => removed.push(lock) > 0)
    for (const lock of removed) this.remove(lock.key)
    return removed
  }

  /** Checks LOCKS-I1. */
  checkInvariants(): void {
    let bytes = 0
    const countsByTxn = new Map<Timestamp, number>()
    this.#locks.walk('', undefined, (key, lock) => {
      assert(key === keyText(lock.key), 'LOCKS-I1: a lock must be stored under its own key')
      bytes += lockBytes(lock)
      countsByTxn.set(lock.startTs, (countsByTxn.get(lock.startTs) ?? 0) + 1)
      return true
    })
    assert(bytes === this.#bytes, 'LOCKS-I1: the byte count must match the locks')
    const same = [...countsByTxn].every(
      ([startTs, count]) => this.#countsByTxn.get(startTs) === count,
    )
    assert(
      same && countsByTxn.size === this.#countsByTxn.size,
      'LOCKS-I1: the counts per transaction must match the locks',
    )
  }

  #remove(text: KeyText): void {
    const lock = this.get(text)
    if (lock === undefined) return
    this.#locks.delete(text)
    this.#bytes -= lockBytes(lock)
    this.#count(lock.startTs, -1)
  }

  #count(startTs: Timestamp, delta: 1 | -1): void {
    const count = (this.#countsByTxn.get(startTs) ?? 0) + delta
    if (count === 0) this.#countsByTxn.delete(startTs)
    else this.#countsByTxn.set(startTs, count)
  }
}

export const lockBytes = (lock: LockRow): number =>
  lock.key.length + lock.primary.length + lock.value.length

/** Returns the fields of a lock that are reported to clients. */
export const lockInfo = ({ key, primary, primaryNamespace, startTs, ttlMs }: LockRow): Lock => ({
  key,
  primary,
  primaryNamespace,
  startTs,
  ttlMs,
})
