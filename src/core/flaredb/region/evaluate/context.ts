/**
 * The inputs and outputs of command evaluation. Evaluation is a pure function from a command and an
 * `EvalContext` to a `Decision`. Versions come from the leader's cache, or are loaded on demand.
 */

import { type Bytes, EMPTY, type KeyText } from '../../../../base/bytes.ts'
import { keyAfter } from '../descriptor.ts'
import type { SessionResult } from '../entry.ts'
import type { LockTable } from '../lock-table.ts'
import { isPutOrDelete, type RegionWrite, type VersionRow, type VersionSpan } from '../rows.ts'
import type { SessionTable } from '../sessions.ts'
import { MAX_TS, NO_TS } from '../timestamps.ts'
import type { Size } from '../types.ts'
import { type CommandResult, type RegionError, type Timestamp, timestamp } from '../types.ts'
import type { Watermarks } from '../watermarks.ts'
import type { LiveVersion, VersionCache } from './version-cache.ts'

export interface EvalContext {
  readonly locks: LockTable
  readonly sessions: SessionTable
  readonly loader: VersionLoader
  /** Allocated after the command arrived. `NO_TS` if the command needs none. */
  readonly ts: Timestamp
  /** Transactions that started at or below this can no longer lock or commit. */
  readonly safePoint: Timestamp
  /** New locks must commit above this, because earlier reads did not see them. */
  readonly maxReadTs: Timestamp
  /**
   * Returns the lowest valid commit timestamp for these keys, or undefined if a newer timestamp is
   * needed.
   */
  chooseCommitTs(keyTexts: readonly KeyText[], atLeast: Timestamp): Timestamp | undefined
  /**
   * Call this if the command's answer reveals the state of a key at `ts`, as a failed condition
   * does. Later reads are then at or above `ts`, and later commits above it, so none of them
   * contradicts the answer.
   */
  observeRead(ts: Timestamp): void
  /** Whether a reservation or a waiter comes before this command on an unlocked key. */
  mustYield(keyText: KeyText): boolean
}

export type Decision =
  /** Evaluate again after loading the missing versions. */
  | { readonly type: 'read' }
  | { readonly type: 'timestamp' }
  | { readonly type: 'reply'; readonly result: CommandResult }
  | { readonly type: 'reject'; readonly error: RegionError }
  | Proposal

export interface Proposal {
  readonly type: 'propose'
  readonly writes: readonly RegionWrite[]
  /** The reply to send once the entry is applied. */
  readonly result: CommandResult
  /** Set if the region chose the commit timestamp. Reads at or above it must wait for the entry. */
  readonly commitTs?: Timestamp
  readonly sessionResults?: readonly SessionResult[]
  readonly freed?: Size
  readonly found?: Size | undefined
  readonly safePoint?: Timestamp
  readonly watermarks?: Watermarks | undefined
  /** Set if the command does not fit in one entry: it resumes at this key index. */
  readonly resumeIndex?: number
}

export const NEEDS_READ: Decision = { type: 'read' }
export const NEEDS_TIMESTAMP: Decision = { type: 'timestamp' }
export const reply = (result: CommandResult): Decision => ({ type: 'reply', result })

interface VersionRequest {
  readonly text: KeyText
  readonly span: VersionSpan
}

interface LoadedVersions {
  readonly rows: VersionRow[]
  /** `rows` holds all versions at or above this timestamp. */
  oldestTs: Timestamp
}

/** The pages of a long history double in size between these limits. */
const MIN_PAGE_ROWS = 16
const MAX_PAGE_ROWS = 1024
const UNREAD: LoadedVersions = { rows: [], oldestTs: MAX_TS }

/**
 * The versions that one command has loaded. Looking up a version that is not loaded records a read
 * request, and the command is evaluated again when the rows arrive. The command's latches keep the
 * versions from changing.
 */
export class VersionLoader {
  readonly #cache: VersionCache
  /** Allocated lazily, because most commands read nothing. */
  #loadedByKey: Map<KeyText, LoadedVersions> | undefined
  readonly #startTs: Timestamp | undefined
  readonly #requests: VersionRequest[] = []
  /** The keys whose request is queued or in flight. */
  #requested: Set<KeyText> | undefined

  /**
   * Values are dropped, because a command may load thousands. Only a version at the transaction's
   * `startTs` keeps its value, since a rollback rewrites it.
   */
  constructor(cache: VersionCache, startTs: Timestamp | undefined) {
    this.#cache = cache
    this.#startTs = startTs
  }

  /** Whether a lookup needed rows that are not loaded. */
  get needsRead(): boolean {
    return this.#requests.length > 0
  }

  takeRequests(max: number): readonly VersionRequest[] {
    return this.#requests.splice(Math.max(0, this.#requests.length - max))
  }

  /** An upper bound on the timestamps of the key's versions and rollbacks. Needs no read. */
  bound(text: KeyText): Timestamp {
    return this.#cache.bound(text)
  }

  /**
   * Returns the newest value's version, even if it has expired, or undefined if it is not loaded.
   */
  live(key: Bytes, text: KeyText): LiveVersion | undefined {
    const cached = this.#cache.get(text)?.live
    if (cached !== undefined) return cached
    const loaded = this.#loadedByKey?.get(text) ?? UNREAD
    const complete = loaded.oldestTs === NO_TS || loaded.rows.some(isPutOrDelete)
    if (complete) return this.#cache.fill(text, loaded.rows).live
    this.#request(key, text, loaded)
    return undefined
  }

  /**
   * Returns the versions at or above `startTs`, newest first, or undefined if they are not loaded.
   */
  versionsSince(key: Bytes, text: KeyText, startTs: Timestamp): readonly VersionRow[] | undefined {
    if (this.bound(text) < startTs) return []
    const loaded = this.#loadedByKey?.get(text) ?? UNREAD
    if (loaded.oldestTs <= startTs) return loaded.rows.filter(({ commitTs }) => commitTs >= startTs)
    this.#request(key, text, loaded)
    return undefined
  }

  add(key: KeyText, rows: readonly VersionRow[], more: boolean): void {
    this.#loadedByKey ??= new Map()
    let loaded = this.#loadedByKey.get(key)
    if (loaded === undefined) {
      loaded = { rows: [], oldestTs: MAX_TS }
      this.#loadedByKey.set(key, loaded)
    }
    this.#requested?.delete(key)
    for (const row of rows) {
      loaded.rows.push(row.commitTs === this.#startTs ? row : { ...row, value: EMPTY })
    }
    loaded.oldestTs = more ? (rows.at(-1)?.commitTs ?? loaded.oldestTs) : NO_TS
  }

  #request(key: Bytes, text: KeyText, { oldestTs, rows: loaded }: LoadedVersions): void {
    this.#requested ??= new Set()
    if (this.#requested.has(text)) return
    this.#requested.add(text)
    const rows = Math.min(MAX_PAGE_ROWS, Math.max(MIN_PAGE_ROWS, loaded.length))
    const commitTs = oldestTs === MAX_TS ? MAX_TS : timestamp(oldestTs - 1n)
    const to = { key: keyAfter(key), commitTs: MAX_TS }
    this.#requests.push({
      text,
      span: {
        from: { key, commitTs },
        to,
        reverse: false,
        rows,
        omitsValues: this.#startTs === undefined,
      },
    })
  }
}
