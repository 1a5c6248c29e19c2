/**
 * Consistency checks between the peers of a region, like TiKV's ComputeHash.
 *
 * The leader proposes a digest entry. Each peer that applies it hashes its rows in the background
 * and verifies their checksums. `core/flaredb/region/digest.ts` explains why the hashes agree
 * although writes continue. A new check replaces the previous one.
 */

import { Digest, type DigestSum } from '../../../core/flaredb/region/digest.ts'
import type { RegionError, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { Caller } from '../../../runtime/index.ts'
import { CorruptRecord } from '../../../storage/record.ts'
import { BACKGROUND_PAGE_LIMIT, type KeyRange, type Row } from '../../../storage/store.ts'
import { scanRanges } from '../../raft-peer/io.ts'
import { readLockRow, readVersionRow } from '../rows/region.ts'
import type { Commands } from './commands.ts'
import type { EventualReplica } from './eventual/replica.ts'
import { EventualDigest } from './eventual/row-store.ts'
import type { Leadership } from './leadership.ts'
import type { DigestResult, RegionMessage } from './protocol.ts'
import type { Replica } from './replica.ts'

interface Hasher {
  readonly ranges: readonly KeyRange[]
  readonly digest: { readonly sum: DigestSum }
  add(row: Row, rangeIndex: number): void
  /** The rows have changed in a way that affects the hash. */
  isInvalid(): boolean
}

interface Check {
  readonly index: number
  readonly version: number
  readonly hasher: Hasher
  started: boolean
  rowsRead: number
  result: DigestResult | undefined
}

const MAX_WAITERS = 16
const MAX_ERROR_LENGTH = 1000
const INVALIDATED: DigestResult = { status: 'invalidated' }

export class ConsistencyCheck {
  readonly #replica: Replica
  readonly #leadership: Leadership
  readonly #commands: Commands
  #check: Check | undefined
  #waiters: { readonly index: number; readonly caller: Caller<DigestResult> }[] = []

  constructor(replica: Replica, leadership: Leadership, commands: Commands) {
    this.#replica = replica
    this.#leadership = leadership
    this.#commands = commands
  }

  /** Shows a caller of `awaitResult` that the check is still making progress. */
  get rowsRead(): number {
    return this.#check?.rowsRead ?? 0
  }

  /** Proposes a digest entry after all commands that are in flight. */
  propose({ epoch }: RegionMessage<'compute-digest'>, caller: Caller<number, RegionError>): void {
    const { evaluator } = this.#leadership
    const error = this.#leadership.checkServing() ?? this.#replica.checkEpoch(epoch, 'data')
    if (error !== undefined || evaluator === undefined) {
      caller.rejectNow(error ?? { reason: 'not-ready' })
      return
    }
    this.#commands.evaluate()
    const { from, to } = this.#replica.descriptor
    const { readTs } = evaluator.beginRead({
      op: 'checksum',
      from,
      to,
      readTs: undefined,
      bypassTxns: [],
    })
    const outcome = this.#replica.propose({ type: 'digest', version: epoch.version, ts: readTs })
    if (outcome.ok) caller.reply(outcome.index)
    else caller.rejectNow({ reason: 'not-ready' })
    this.#replica.raftPeer.scheduleProcess()
  }

  /** Replies once the entry at `index` is applied and the rows are hashed, which may be never. */
  awaitResult(index: number, caller: Caller<DigestResult>): void {
    if (this.#waiters.length >= MAX_WAITERS) this.#waiters.shift()
    this.#waiters.push({ index, caller })
    this.#replyToWaiters()
  }

  /** Captures the locks and the safe point as of the digest entry. */
  onDigestEntry(index: number, digestTs: Timestamp, eventual: EventualReplica | undefined): void {
    const { version } = this.#replica.descriptor.epoch
    const hasher = eventual
      ? eventualHasher(this.#replica, eventual)
      : mvccHasher(this.#replica, digestTs)
    this.#check = { index, version, hasher, started: false, rowsRead: 0, result: undefined }
  }

  /** Call it once the writes of the applied entries are visible to reads. */
  onApplied(): void {
    const check = this.#check
    if (check !== undefined && !check.started && check.result === undefined) this.#start(check)
    if (this.#waiters.length > 0) this.#replyToWaiters()
  }

  /** Call it before a snapshot replaces the rows. */
  invalidate(): void {
    if (this.#check !== undefined) this.#finish(this.#check, INVALIDATED)
    else this.#replyToWaiters()
  }

  #start(check: Check): void {
    check.started = true
    const { hasher } = check
    scanRanges(this.#replica.context, hasher.ranges, {
      limit: BACKGROUND_PAGE_LIMIT,
      isCancelled: () => check !== this.#check || check.result !== undefined,
      onRows: (rows, rangeIndex) => {
        check.rowsRead += rows.length
        const resized = this.#replica.descriptor.epoch.version !== check.version
        const failure =
          resized || hasher.isInvalid() ? INVALIDATED : hashRows(hasher, rows, rangeIndex)
        if (failure !== undefined) this.#finish(check, failure)
      },
      onEnd: () => this.#finish(check, check.result ?? { status: 'hashed', ...hasher.digest.sum }),
    })
  }

  #finish(check: Check, result: DigestResult): void {
    check.result = result
    this.#replyToWaiters()
  }

  #replyToWaiters(): void {
    this.#waiters = this.#waiters.filter(({ index, caller }) => {
      const result = this.#resultAt(index)
      if (result !== undefined) caller.reply(result)
      return result === undefined
    })
  }

  #resultAt(index: number): DigestResult | undefined {
    if (index === this.#check?.index) return this.#check.result
    return index <= this.#replica.state.appliedIndex ? INVALIDATED : undefined
  }
}

/** Returns a result only if a record is corrupt. */
function hashRows(
  hasher: Hasher,
  rows: readonly Row[],
  rangeIndex: number,
): DigestResult | undefined {
  try {
    for (const row of rows) hasher.add(row, rangeIndex)
    return undefined
  } catch (error) {
    if (!(error instanceof CorruptRecord)) throw error
    return { status: 'corrupt', text: error.message.slice(0, MAX_ERROR_LENGTH) }
  }
}

/** Hashes versions. Lock rows are only verified. */
function mvccHasher(replica: Replica, digestTs: Timestamp): Hasher {
  const { data, descriptor, state } = replica
  const digest = new Digest(digestTs, state)
  return {
    ranges: [data.versions(descriptor), data.locks(descriptor)],
    digest,
    add: (row, rangeIndex) =>
      rangeIndex === 0 ? digest.add(readVersionRow(row)) : readLockRow(row),
    isInvalid: () => replica.state.safePoint !== digest.safePoint,
  }
}

/** Eventual replicas agree only while there are no writes and all earlier ones have replicated. */
function eventualHasher({ descriptor }: Replica, eventual: EventualReplica): Hasher {
  const digest = new EventualDigest()
  const { rows } = eventual
  const { writes } = rows
  return {
    ranges: [rows.keys.range(descriptor)],
    digest,
    add: (row) => digest.add(row),
    isInvalid: () => rows.writes !== writes || !eventual.settled,
  }
}
