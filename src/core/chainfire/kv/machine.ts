/**
 * Chainfire's replicated state machine: the MVCC key index, leases and compaction. The same entries
 * produce the same state and results on every member. Values are on disk: the machine reads them
 * through a `ValueReader` and returns the writes to make.
 *
 * - KV-I1: entries are applied in order, exactly once.
 * - KV-I2: a rejected command changes no key, lease or revision.
 * - KV-I3: finishedCompactRevision <= compactRevision <= revision, and a command increases the
 *   revision by at most one.
 */

import { assert } from '../../../base/assert.ts'
import { type Bytes, EMPTY } from '../../../base/bytes.ts'
import { Lessor } from '../lease/lessor.ts'
import { KeyIndex } from '../mvcc/key-index.ts'
import { keyBytes, keyText } from '../mvcc/key-text.ts'
import { Pins } from '../mvcc/pins.ts'
import { FIRST_REVISION, NEVER_COMPACTED, type RevisionId } from '../mvcc/revision.ts'
import { Scrub } from '../mvcc/scrub.ts'
import type {
  Applied,
  EntryPosition,
  KvMeta,
  KvWrite,
  LeaseRecord,
  ValueReader,
} from './applied.ts'
import { hashApplied } from './applied-hash.ts'
import { decide } from './decide.ts'
import { RangeScan } from './range-scan.ts'
import { RollingHash } from '../../../base/rolling-hash.ts'
import type { SnapshotImage } from './snapshot.ts'
import { chooseTxn, refuseTxn } from './txn-run.ts'
import { TxnScan } from './txn-scan.ts'
import type { Command, Event, KeyValue, KvError, RangeRequest, TxnRequest } from './types.ts'

/** Keeps physical compaction from removing versions that are visible at `revision` or later. */
export interface Pin {
  readonly revision: number
  /** Idempotent. */
  release(): void
}

/** A stored version of a key. `kv` is undefined for a tombstone. */
export interface HistoryRow {
  readonly at: RevisionId
  readonly key: Bytes
  readonly kv: KeyValue | undefined
}

export interface KvState {
  readonly index: KeyIndex
  readonly lessor: Lessor
  readonly meta: KvMeta
}

const NOTHING: readonly never[] = []

export class KvMachine {
  readonly #index: KeyIndex
  readonly #lessor: Lessor
  readonly #pins = new Pins()
  readonly #hash: RollingHash
  #appliedIndex: number
  #appliedTerm: number
  #revision: number
  #compactRevision: number
  #scrubbedRevision: number
  #scrub: Scrub | undefined
  /** Pins of the snapshots that are reading the rows. */
  readonly #images = new Set<Pin>()

  /** `KvRestore` supplies the state of a store that is not empty. */
  constructor(state: KvState = emptyState()) {
    const { meta } = state
    this.#index = state.index
    this.#lessor = state.lessor
    this.#hash = new RollingHash(meta.hash)
    this.#appliedIndex = meta.appliedIndex
    this.#appliedTerm = meta.appliedTerm
    this.#revision = meta.revision
    this.#compactRevision = meta.compactRevision
    this.#scrubbedRevision = meta.scrubbedRevision
  }

  get revision(): number {
    return this.#revision
  }

  get compactRevision(): number {
    return this.#compactRevision
  }

  /** Revision of the last finished physical compaction, or -1. */
  get scrubbedRevision(): number {
    return this.#scrubbedRevision
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get appliedTerm(): number {
    return this.#appliedTerm
  }

  get keyCount(): number {
    return this.#index.live
  }

  get leaseCount(): number {
    return this.#lessor.size
  }

  /**
   * Applies the first command of the next entry. Use `skip` for an entry without a command.
   *
   * With `respond` false the changes are the same, but the result has no previous values and no
   * range contents. A response too large for memory then affects only the member that the client
   * called, and not its restart.
   */
  apply(at: EntryPosition, command: Command, read: ValueReader, respond = true): Applied {
    this.#advance(at)
    return this.applyMore(at, command, read, respond)
  }

  /** Applies a further command of the last applied entry, which is a batch. */
  applyMore(at: EntryPosition, command: Command, read: ValueReader, respond = true): Applied {
    assert(at.index === this.#appliedIndex, 'KV-I1: the command must belong to the last applied entry')
    const outcome = decide(command, {
      at,
      index: this.#index,
      lessor: this.#lessor,
      read,
      respond,
      revision: this.#revision,
      compactRevision: this.#compactRevision,
    })
    const { result, writing, rows, leaseEvents } = outcome
    const events = writing?.events ?? NOTHING
    if (writing !== undefined) this.#revision = writing.revision
    if (outcome.compactTo !== undefined) this.#compactRevision = outcome.compactTo
    const writes = joined(writing?.writes ?? NOTHING, rows ?? NOTHING)
    hashApplied(this.#hash, at, { result, compactRevision: this.#compactRevision, writes })
    const revision = this.#revision
    return { result, revision, writes, events, leaseEvents: leaseEvents ?? NOTHING }
  }

  /** Advances past an entry without a command, such as a new leader's no-op. */
  skip(at: EntryPosition): void {
    this.#advance(at)
  }

  /** Must be stored atomically with the writes of the last applied entry. */
  meta(): KvMeta {
    return {
      appliedIndex: this.#appliedIndex,
      appliedTerm: this.#appliedTerm,
      revision: this.#revision,
      compactRevision: this.#compactRevision,
      scrubbedRevision: this.#scrubbedRevision,
      hash: this.#hash.value,
    }
  }

  /** Equal on all members at the same `appliedIndex`. */
  stateHash(): number {
    return this.#hash.value
  }

  /** Starts a range read outside the log. The scan pins its revision until it is released. */
  beginRange(request: RangeRequest): RangeScan | KvError {
    if (request.revision > this.#revision) return 'future-revision'
    const revision = request.revision > 0 ? request.revision : this.#revision
    if (revision < this.#compactRevision) return 'compacted'
    return new RangeScan(this.#index, request, revision, this.#pins)
  }

  /**
   * Starts a transaction for which `isReadOnly` holds. The scan pins its revisions until it is
   * released.
   */
  beginView(request: TxnRequest, read: ValueReader): TxnScan | KvError {
    const state = {
      index: this.#index,
      lessor: this.#lessor,
      read,
      revision: this.#revision,
      compactRevision: this.#compactRevision,
    }
    const chosen = chooseTxn(request, state)
    const error = refuseTxn(chosen, state)
    return error ?? new TxnScan(chosen, this.#index, this.#revision, this.#pins)
  }

  /**
   * Finds the version of `key` that is visible at `revision`, unless there is none or it is
   * compacted.
   */
  locate(key: Bytes, revision: number): RevisionId | undefined {
    if (revision < this.#compactRevision) return undefined
    const history = this.#index.get(keyText(key))
    const slot = history?.slotAt(revision) ?? -1
    if (history === undefined || slot < 0 || history.versionAt(slot) === 0) return undefined
    return { main: history.mainAt(slot), sub: history.subAt(slot) }
  }

  pin(revision: number): Pin {
    assert(revision >= this.#compactRevision, 'a compacted revision cannot be pinned')
    this.#pins.add(revision)
    let held = true
    const release = () => {
      if (held) this.#pins.remove(revision)
      held = false
    }
    return { revision, release }
  }

  /** Whether a physical compaction is running, or is due and not blocked by a pin. */
  get scrubbing(): boolean {
    return this.#scrub !== undefined || this.#scrubbedRevision < this.#scrubFloor()
  }

  /**
   * First phase of physical compaction: removes up to `maxVersions` superseded versions from the
   * index and returns them. Call it until `canDeleteRows`.
   */
  scrubStep(maxVersions: number): readonly RevisionId[] {
    if (!this.scrubbing) return NOTHING
    this.#scrub ??= new Scrub(this.#index, this.#scrubFloor())
    return this.#scrub.done ? NOTHING : this.#scrub.step(maxVersions)
  }

  /**
   * Whether the second phase may run, which deletes the removed versions from disk. It must delete
   * the oldest first, or a restart could find a version without the tombstone that follows it. For
   * the same reason it pauses while a snapshot reads the rows.
   */
  get clearing(): boolean {
    return this.#scrub?.done === true && this.#images.size === 0
  }

  /** Call when the second phase has deleted all removed versions. */
  scrubbed(): void {
    assert(this.#scrub?.done === true, 'the index must be compacted first')
    this.#scrubbedRevision = this.#scrub.floor
    this.#scrub = undefined
  }

  /** Whether the index still contains a version. */
  holds({ at, key }: HistoryRow): boolean {
    return this.#index.get(keyText(key))?.has(at) ?? false
  }

  /** Captures the current state for a snapshot, and pins it until it is released. */
  image(): SnapshotImage {
    const pin = this.pin(this.#compactRevision)
    this.#images.add(pin)
    const release = () => {
      pin.release()
      this.#images.delete(pin)
    }
    return { meta: this.meta(), leases: [...this.#lessor.records()], release }
  }

  lease(id: bigint): LeaseRecord | undefined {
    return this.#lessor.get(id)
  }

  /** Returns the keys attached to a lease, sorted. */
  leaseKeys(id: bigint): readonly Bytes[] {
    return this.#lessor.keysOf(id).map(keyBytes)
  }

  leases(): Iterable<LeaseRecord> {
    return this.#lessor.records()
  }

  /** Converts stored versions to watch events. */
  eventsOf(rows: readonly HistoryRow[]): readonly Event[] {
    return rows.map(({ at, key, kv }) => {
      const previousRevision =
        kv?.version === 1 ? 0 : (this.#index.get(keyText(key))?.replacedBy(at) ?? 0)
      if (kv !== undefined) return { type: 'put', kv, previousRevision }
      return { type: 'delete', kv: deletedKv(key, at.main), previousRevision }
    })
  }

  /** Throws if an invariant is violated. Visits every key, so it is meant for tests. */
  audit(): void {
    assert(this.#scrubbedRevision <= this.#compactRevision, 'KV-I3: physical compaction is ahead of the compact revision')
    assert(this.#compactRevision <= this.#revision, 'KV-I3: the compact revision is ahead of the revision')
    this.#index.audit(this.#revision)
    this.#lessor.audit()
  }

  #advance(at: EntryPosition): void {
    assert(at.index === this.#appliedIndex + 1, 'KV-I1: entries must be applied in order')
    assert(at.term >= this.#appliedTerm, 'KV-I1: terms must not decrease')
    this.#appliedIndex = at.index
    this.#appliedTerm = at.term
  }

  #scrubFloor(): number {
    return this.#pins.floor(this.#compactRevision)
  }
}

function joined(a: readonly KvWrite[], b: readonly KvWrite[]): readonly KvWrite[] {
  if (b.length === 0) return a
  return a.length === 0 ? b : [...a, ...b]
}

function deletedKv(key: Bytes, revision: number): KeyValue {
  return {
    key,
    value: EMPTY,
    createRevision: 0,
    modRevision: revision,
    version: 0,
    lease: 0n,
  }
}

function emptyState(): KvState {
  const meta: KvMeta = {
    appliedIndex: 0,
    appliedTerm: 0,
    revision: FIRST_REVISION,
    compactRevision: NEVER_COMPACTED,
    scrubbedRevision: NEVER_COMPACTED,
    hash: 0,
  }
  return { index: new KeyIndex(), lessor: new Lessor(), meta }
}
