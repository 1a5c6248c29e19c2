/**
 * The inputs and outputs of command evaluation. Evaluation is a pure function from a command and an
 * `EvalContext` to a `Decision`. Versions come from the leader's cache, or are loaded on demand.
 */

import { type KeyText, keyText } from '../../../chainfire/mvcc/key-text.ts'
import { VERSION_CACHE_KEYS } from '../limits.ts'
import type { RegionWrite, VersionRow } from '../rows.ts'
import { laterTs, NO_TS } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'

export interface KeyState {
  /** An upper bound on the key's put, delete and lock records. */
  readonly newestTs: Timestamp
  /** An upper bound on the key's rollback records. */
  readonly rollbackTs: Timestamp
  /** Undefined if it must be read from disk. */
  readonly live: LiveVersion | undefined
}

/** The newest put. `version` is 0 if the key is deleted or was never written. */
export interface LiveVersion {
  readonly version: Timestamp
  readonly expiryMs: number
}

const ABSENT: LiveVersion = { version: NO_TS, expiryMs: 0 }

/**
 * Caches the newest version of recently used keys and an upper bound for all other keys, so an
 * unconditional write at a fresh timestamp needs no read.
 *
 * NEWEST-I1: a cached key has no version above its `newestTs` and no rollback above its
 * `rollbackTs`.
 *
 * NEWEST-I2: an uncached key has neither above `#floor`.
 */
export class VersionCache {
  /**
   * Two generations approximate LRU. The old one is evicted at once, which avoids per-key deletes.
   */
  #young = new Map<KeyText, KeyState>()
  #old: ReadonlyMap<KeyText, KeyState> = new Map()
  #floor: Timestamp

  /** `floor` must be at or above every version on disk. */
  constructor(floor: Timestamp) {
    this.#floor = floor
  }

  get(key: KeyText): KeyState | undefined {
    return this.#young.get(key) ?? this.#old.get(key)
  }

  bound(key: KeyText): Timestamp {
    const state = this.get(key)
    return state === undefined ? this.#floor : laterTs(state.newestTs, state.rollbackTs)
  }

  /**
   * Caches a key's state. `rows` runs from the newest version to at least the newest put or delete,
   * if there is one.
   */
  fill(key: KeyText, rows: readonly VersionRow[]): KeyState {
    const state = stateOf(rows)
    this.#insert(key, state)
    return state
  }

  /** Call for each applied entry that this leader proposed. */
  onApplied(writes: readonly RegionWrite[]): void {
    for (const write of writes) {
      if (write.row === 'version') this.#version(write.version)
    }
  }

  #version(version: VersionRow): void {
    const text = keyText(version.key)
    const before = this.get(text) ?? {
      newestTs: this.#floor,
      rollbackTs: this.#floor,
      live: undefined,
    }
    this.#insert(text, stateAfter(before, version))
  }

  #insert(key: KeyText, state: KeyState): void {
    this.#young.set(key, state)
    if (this.#young.size < VERSION_CACHE_KEYS / 2) return
    for (const { newestTs, rollbackTs } of this.#old.values()) {
      this.#floor = laterTs(this.#floor, laterTs(newestTs, rollbackTs))
    }
    this.#old = this.#young
    this.#young = new Map()
  }
}

function stateAfter(
  before: KeyState,
  { kind, commitTs, overlapped, expiryMs }: VersionRow,
): KeyState {
  if (kind === 'rollback' || overlapped)
    return { ...before, rollbackTs: laterTs(before.rollbackTs, commitTs) }
  const newestTs = laterTs(before.newestTs, commitTs)
  if (kind === 'lock') return { ...before, newestTs }
  const live = kind === 'put' ? { version: commitTs, expiryMs } : ABSENT
  return { newestTs, rollbackTs: before.rollbackTs, live }
}

function stateOf(rows: readonly VersionRow[]): KeyState {
  let newestTs = NO_TS
  let rollbackTs = NO_TS
  for (const { kind, commitTs, overlapped, expiryMs } of rows) {
    if (kind === 'rollback' || overlapped) rollbackTs = laterTs(rollbackTs, commitTs)
    if (kind !== 'rollback') newestTs = laterTs(newestTs, commitTs)
    if (kind === 'put') return boundRollbacks({ newestTs, rollbackTs, live: { version: commitTs, expiryMs } })
    if (kind === 'delete') return boundRollbacks({ newestTs, rollbackTs, live: ABSENT })
  }
  return { newestTs, rollbackTs, live: ABSENT }
}

/** Rollbacks below the newest put or delete were not read, so that version is their bound. */
const boundRollbacks = (state: KeyState): KeyState => ({
  ...state,
  rollbackTs: laterTs(state.rollbackTs, state.newestTs),
})
