/**
 * A leader's cache of the newest version of recently used keys. It holds timestamps, but no values:
 * a version's row never changes, so a get reads it by its exact key.
 */

import { type KeyText, keyText } from '../../../../base/bytes.ts'
import { isPutOrDelete, type RegionWrite, type VersionRow } from '../rows.ts'
import { laterTs, NO_TS } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'

interface KeyState {
  /** An upper bound on the key's put, delete and lock records. */
  readonly newestTs: Timestamp
  /** An upper bound on the key's rollback records. */
  readonly rollbackTs: Timestamp
  /** Undefined if it must be read from disk. */
  readonly live: LiveVersion | undefined
  /** Whether the key was read while it was cached, and not only written. */
  readonly wasRead: boolean
}

/** The newest put. `version` is 0 if the key is deleted or was never written. */
export interface LiveVersion {
  readonly version: Timestamp
  readonly expiryMs: number
}

const ABSENT: LiveVersion = { version: NO_TS, expiryMs: 0 }

/** The memory of an entry, apart from its key. */
const ENTRY_BYTES = 220

/**
 * Bounds the caches of all regions of a thread. Each has a young and an old generation. When the
 * young ones fill half of the budget, all old ones are evicted.
 */
export class VersionCacheBudget {
  readonly #generationBytes: number
  /** The caches that have entries. One that is no longer used drops out as it ages. */
  readonly #caches = new Set<VersionCache>()
  #youngBytes = 0

  constructor(bytes: number) {
    this.#generationBytes = bytes / 2
  }

  charge(cache: VersionCache, bytes: number): void {
    this.#caches.add(cache)
    this.#youngBytes += bytes
    if (this.#youngBytes < this.#generationBytes) return
    this.#youngBytes = 0
    for (const each of this.#caches) if (!each.age()) this.#caches.delete(each)
  }

  /**
   * Lets go of a cache that nobody reads any more. Its charges stay, so the others may age early
   * once.
   */
  release(cache: VersionCache): void {
    this.#caches.delete(cache)
  }
}

class Generation {
  readonly states = new Map<KeyText, KeyState>()
  /** The highest bound of its keys. */
  boundTs = NO_TS
}

/**
 * Also keeps an upper bound for all other keys, so an unconditional write at a fresh timestamp
 * needs no read. It lives as long as its evaluator, which proposes every version that is applied
 * meanwhile.
 *
 * NEWEST-I1: a cached key has no version above its `newestTs` and no rollback above its
 * `rollbackTs`.
 *
 * NEWEST-I2: an uncached key has neither above `#floor`.
 */
export class VersionCache {
  readonly #budget: VersionCacheBudget
  #young = new Generation()
  #old = new Generation()
  #floor: Timestamp
  #evictions = 0

  /** `floor` must be at or above every version on disk. */
  constructor(floor: Timestamp, budget: VersionCacheBudget) {
    this.#floor = floor
    this.#budget = budget
  }

  get(key: KeyText): KeyState | undefined {
    const young = this.#young.states.get(key)
    if (young !== undefined) return young
    const old = this.#old.states.get(key)
    if (old !== undefined) this.#set(key, old)
    return old
  }

  bound(key: KeyText): Timestamp {
    const state = this.get(key)
    return state === undefined ? this.#floor : boundOf(state)
  }

  /**
   * Caches a key's state. `rows` runs from the newest version to at least the newest put or delete,
   * if there is one. The caller must have held the key's latch since it read them.
   */
  fill(key: KeyText, rows: readonly VersionRow[]): KeyState {
    const state = stateOf(rows)
    this.#set(key, state)
    return state
  }

  /**
   * Like `fill`, for a reader without a latch. Call it before reading the key's newest versions,
   * and pass the page to the result. A write that is applied in between replaces the key's entry,
   * so the page is current if the entry is the same and none was evicted.
   */
  beginFill(key: KeyText): (rows: readonly VersionRow[], more: boolean) => void {
    const before = this.get(key)
    const evictions = this.#evictions
    return (rows, more) => {
      const isCurrent = this.get(key) === before && this.#evictions === evictions
      if (isCurrent && (!more || rows.some(isPutOrDelete))) this.fill(key, rows)
    }
  }

  /** Call for each applied entry that this leader proposed. */
  onApplied(writes: readonly RegionWrite[]): void {
    for (const write of writes) {
      if (write.row === 'version') this.#addVersion(write.version)
    }
  }

  /** Evicts the old generation. Returns whether entries remain. */
  age(): boolean {
    this.#floor = laterTs(this.#floor, this.#old.boundTs)
    this.#evictions += 1
    this.#old = this.#young
    this.#young = new Generation()
    return this.#old.states.size > 0
  }

  close(): void {
    this.#budget.release(this)
  }

  #addVersion(version: VersionRow): void {
    const text = keyText(version.key)
    const before = this.get(text) ?? {
      newestTs: this.#floor,
      rollbackTs: this.#floor,
      live: undefined,
      wasRead: false,
    }
    this.#set(text, stateAfter(before, version))
  }

  #set(key: KeyText, state: KeyState): void {
    const young = this.#young
    const { size } = young.states
    young.states.set(key, state)
    young.boundTs = laterTs(young.boundTs, boundOf(state))
    if (young.states.size > size) this.#budget.charge(this, ENTRY_BYTES + key.length)
  }
}

const boundOf = ({ newestTs, rollbackTs }: KeyState): Timestamp => laterTs(newestTs, rollbackTs)

function stateAfter(
  before: KeyState,
  { kind, commitTs, overlapped, expiryMs }: VersionRow,
): KeyState {
  if (kind === 'rollback' || overlapped)
    return { ...before, rollbackTs: laterTs(before.rollbackTs, commitTs) }
  const newestTs = laterTs(before.newestTs, commitTs)
  if (kind === 'lock') return { ...before, newestTs }
  const live = kind === 'put' ? { version: commitTs, expiryMs } : ABSENT
  return { ...before, newestTs, live }
}

function stateOf(rows: readonly VersionRow[]): KeyState {
  let newestTs = NO_TS
  let rollbackTs = NO_TS
  for (const { kind, commitTs, overlapped, expiryMs } of rows) {
    if (kind === 'rollback' || overlapped) rollbackTs = laterTs(rollbackTs, commitTs)
    if (kind !== 'rollback') newestTs = laterTs(newestTs, commitTs)
    if (kind !== 'put' && kind !== 'delete') continue
    const live = kind === 'put' ? { version: commitTs, expiryMs } : ABSENT
    // Rollbacks below the newest put or delete were not read, so that version is their bound.
    return { newestTs, rollbackTs: laterTs(rollbackTs, newestTs), live, wasRead: true }
  }
  return { newestTs, rollbackTs, live: ABSENT, wasRead: true }
}
