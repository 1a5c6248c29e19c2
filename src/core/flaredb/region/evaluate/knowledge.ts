import type { Bytes } from '../../../../base/bytes.ts'
import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import { keyAfter } from '../descriptor.ts'
import type { VersionRow, VersionSpan } from '../rows.ts'
import { MAX_TS, NO_TS } from '../timestamps.ts'
import { type Timestamp, timestamp } from '../types.ts'
import type { LiveVersion, VersionCache } from './newest.ts'

export interface VersionRequest {
  readonly text: KeyText
  readonly span: VersionSpan
}

interface LoadedVersions {
  readonly rows: VersionRow[]
  /** `rows` holds all versions at or above this timestamp. */
  oldestTs: Timestamp
}

const PAGE_ROWS = 16
const UNREAD: LoadedVersions = { rows: [], oldestTs: MAX_TS }

/**
 * The versions that one command has loaded. Looking up a version that is not loaded records a read
 * request, and the command is evaluated again when the rows arrive. The command's latches keep the
 * versions from changing.
 */
export class VersionLoader {
  readonly #newest: VersionCache
  /** Allocated lazily, because most commands read nothing. */
  #loadedByKey: Map<KeyText, LoadedVersions> | undefined
  #wishes: VersionRequest[] = []

  constructor(cache: VersionCache) {
    this.#newest = cache
  }

  /** Whether a lookup needed rows that are not loaded. */
  get needsRead(): boolean {
    return this.#wishes.length > 0
  }

  takeRequests(): readonly VersionRequest[] {
    const requests = this.#wishes
    this.#wishes = []
    return requests
  }

  /** An upper bound on the timestamps of the key's versions and rollbacks. Needs no read. */
  bound(text: KeyText): Timestamp {
    return this.#newest.bound(text)
  }

  /**
   * Returns the newest value's version, even if it has expired, or undefined if it is not loaded.
   */
  live(key: Bytes, text: KeyText): LiveVersion | undefined {
    const cached = this.#newest.get(text)?.live
    if (cached !== undefined) return cached
    const loaded = this.#loadedByKey?.get(text) ?? UNREAD
    const complete = loaded.oldestTs === NO_TS || loaded.rows.some(isPutOrDelete)
    if (complete) return this.#newest.fill(text, loaded.rows).live
    this.#wish(key, text, loaded)
    return undefined
  }

  /**
   * Returns the versions at or above `startTs`, newest first, or undefined if they are not loaded.
   */
  since(key: Bytes, text: KeyText, startTs: Timestamp): readonly VersionRow[] | undefined {
    if (this.bound(text) < startTs) return []
    const loaded = this.#loadedByKey?.get(text) ?? UNREAD
    if (loaded.oldestTs <= startTs) return loaded.rows.filter(({ commitTs }) => commitTs >= startTs)
    this.#wish(key, text, loaded)
    return undefined
  }

  add(key: KeyText, rows: readonly VersionRow[], more: boolean): void {
    this.#loadedByKey ??= new Map()
    let loaded = this.#loadedByKey.get(key)
    if (loaded === undefined) {
      loaded = { rows: [], oldestTs: MAX_TS }
      this.#loadedByKey.set(key, loaded)
    }
    for (const row of rows) loaded.rows.push(row)
    loaded.oldestTs = more ? (rows.at(-1)?.commitTs ?? loaded.oldestTs) : NO_TS
  }

  #wish(key: Bytes, text: KeyText, { oldestTs }: LoadedVersions): void {
    if (this.#wishes.some((request) => request.text === text)) return
    const at = oldestTs === MAX_TS ? MAX_TS : timestamp(oldestTs - 1n)
    const to = { key: keyAfter(key), at: MAX_TS }
    this.#wishes.push({ text, span: { from: { key, at }, to, reverse: false, rows: PAGE_ROWS } })
  }
}

const isPutOrDelete = ({ kind }: VersionRow): boolean => kind === 'put' || kind === 'delete'
