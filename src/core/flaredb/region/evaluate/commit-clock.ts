import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import { nextTs, laterTs } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import type { VersionCache } from './newest.ts'

/**
 * Chooses commit timestamps for one-phase writes. A commit timestamp is above max ts and above
 * every version of the written keys. It is at most one above a timestamp that the oracle has
 * issued, so reads at all later timestamps see the write.
 */
export class CommitClock {
  readonly #newest: VersionCache
  #maxRead: Timestamp
  #issued: Timestamp

  /** `initialTs` must have been allocated after the leader was elected. */
  constructor(initialTs: Timestamp, cache: VersionCache) {
    this.#newest = cache
    this.#maxRead = initialTs
    this.#issued = initialTs
  }

  /** The highest read timestamp (TiKV's max ts). New commits must be above it. */
  get maxReadTs(): Timestamp {
    return this.#maxRead
  }

  /** The highest timestamp that the oracle is known to have issued. */
  get maxIssuedTs(): Timestamp {
    return this.#issued
  }

  issued(ts: Timestamp): void {
    this.#issued = laterTs(this.#issued, ts)
  }

  observeRead(readTs: Timestamp): void {
    this.#maxRead = laterTs(this.#maxRead, readTs)
  }

  /** Returns undefined if the command needs a newer timestamp from the oracle. */
  chooseCommitTs(ts: Timestamp, keyTexts: readonly KeyText[], atLeast: Timestamp): Timestamp | undefined {
    let commitTs = laterTs(ts, atLeast)
    if (commitTs <= this.#maxRead) commitTs = nextTs(this.#maxRead)
    for (const text of keyTexts) {
      const bound = this.#newest.bound(text)
      if (commitTs <= bound) commitTs = nextTs(bound)
    }
    return commitTs > nextTs(this.#issued) ? undefined : commitTs
  }
}
