import { assert } from '../../../base/assert.ts'
import { OrderedMap } from '../../../base/ordered-map.ts'
import { KeyHistory } from './key-history.ts'
import type { KeyText } from './key-text.ts'

/**
 * The histories of all keys, in key order, like etcd's `treeIndex`.
 *
 * - MVCC-I1: every key has at least one version.
 * - MVCC-I2: no version is newer than the store's revision.
 * - MVCC-I3: `live` counts the keys whose newest version is not a tombstone.
 * - MVCC-I4: the ordered map and the hash map have the same entries.
 */
export class KeyIndex {
  readonly #keys = new OrderedMap<KeyHistory>()
  /** Makes point lookups three times as fast, for 40 bytes per key. */
  readonly #byKey = new Map<KeyText, KeyHistory>()
  #live = 0

  /** The number of keys that currently exist. */
  get live(): number {
    return this.#live
  }

  /** The number of indexed keys, including deleted ones. */
  get size(): number {
    return this.#keys.size
  }

  get(key: KeyText): KeyHistory | undefined {
    return this.#byKey.get(key)
  }

  /** The caller must push a version if the history is new. */
  open(key: KeyText): KeyHistory {
    const known = this.#byKey.get(key)
    if (known !== undefined) return known
    const history = new KeyHistory()
    this.#keys.add(key, history)
    this.#byKey.set(key, history)
    return history
  }

  /** Appends a version to a history of this index. `version` is 0 for a tombstone. */
  push(history: KeyHistory, main: number, sub: number, create: number, version: number): void {
    const before = history.alive
    history.push(main, sub, create, version)
    if (before !== history.alive) this.#live += before ? -1 : 1
  }

  remove(key: KeyText): void {
    assert(this.#byKey.get(key)?.alive === false, 'only a deleted key can be removed from the index')
    this.#keys.delete(key)
    this.#byKey.delete(key)
  }

  walk(
    from: KeyText,
    to: KeyText | undefined,
    visit: (key: KeyText, history: KeyHistory) => boolean,
  ): boolean {
    return this.#keys.walk(from, to, visit)
  }

  /** Throws if an invariant is violated. */
  audit(revision: number): void {
    this.#keys.audit()
    let live = 0
    assert(this.#keys.size === this.#byKey.size, 'MVCC-I4: the two maps differ in size')
    this.#keys.walk('', undefined, (key, history) => {
      assert(this.#byKey.get(key) === history, 'MVCC-I4: the two maps differ')
      assert(history.known && history.slots > 0, 'MVCC-I1: a key has no version')
      assert(history.main <= revision, "MVCC-I2: a version is newer than the store's revision")
      auditHistory(history)
      if (history.alive) live++
      return true
    })
    assert(live === this.#live, 'MVCC-I3: the count of live keys is wrong')
  }
}

function auditHistory(history: KeyHistory): void {
  for (let slot = 0; slot < history.slots; slot++) {
    const version = history.versionAt(slot)
    const create = history.createAt(slot)
    assert((version === 0) === (create === 0), 'HISTORY-I2: create and version disagree')
    if (slot === 0) continue
    const ascends =
      history.mainAt(slot) > history.mainAt(slot - 1) ||
      (history.mainAt(slot) === history.mainAt(slot - 1) &&
        history.subAt(slot) > history.subAt(slot - 1))
    assert(ascends, 'HISTORY-I1: versions out of order')
    if (version > 1) {
      assert(history.versionAt(slot - 1) === version - 1, 'HISTORY-I2: a version was skipped')
    }
  }
}
