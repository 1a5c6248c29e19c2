/**
 * The replicated state machine of a region. Applying an entry only checks its epoch, because the
 * leader has already decided the writes. Replicas that applied the same entries are identical, and
 * a stale entry changes only the applied index. Versions are on disk and are never read here.
 */

import { assert, must } from '../../../base/assert.ts'
import type { Configuration } from '../../raft/types.ts'
import {
  announce,
  applyConfiguration,
  checkEpoch,
  configurationOf,
  epochAfterMergeAbort,
  epochAfterSeal,
  sameEpoch,
} from './descriptor.ts'
import type { CommitMergeEntry, DataEntry, ModeEntry, RegionEntry, SplitEntry } from './entry.ts'
import { LockTable } from './lock-table.ts'
import { mergedMeta, validateMerge } from './merge.ts'
import { modeAfter } from './mode.ts'
import type {
  AppliedEntry,
  ChildState,
  MergeSourceState,
  ReplicaChanges,
  ReplicaMeta,
  SessionRecord,
} from './replica-state.ts'
import { type LockRow, type RegionWrite, versionBytes } from './rows.ts'
import { SessionTable } from './sessions.ts'
import { INITIAL_LOG_INDEX, sizeAfterSplit, splitDescriptors, validateSplit } from './split.ts'
import { composeTs, laterTs, previousTs } from './timestamps.ts'
import type { RegionDescriptor, Size, Timestamp } from './types.ts'

interface EntryId {
  readonly index: number
  readonly term: number
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Entries that are rejected during a mode change. */
const BLOCKED_BY_MODE_CHANGE = new Set<RegionEntry['type']>(['split', 'announce', 'prepare-merge'])

const NO_CHANGE: AppliedEntry = { outcome: 'done', writes: [], adminResult: undefined }
const STALE_EPOCH: AppliedEntry = { outcome: 'epoch', writes: [], adminResult: undefined }
const STALE_DRIVER: AppliedEntry = { outcome: 'driver', writes: [], adminResult: undefined }

export class RegionReplica {
  readonly locks = new LockTable()
  readonly sessions: SessionTable
  readonly #meta: Mutable<ReplicaMeta>
  #descriptorChanged = false
  #collections = 0
  #writtenRows = 0

  constructor(
    meta: ReplicaMeta,
    sessions: readonly SessionRecord[],
    locks: Iterable<LockRow>,
    maxSessions?: number,
  ) {
    this.#meta = { ...meta }
    this.sessions = new SessionTable(sessions, meta.evictedSession, maxSessions)
    for (const lock of locks) this.locks.put(lock)
  }

  get descriptor(): RegionDescriptor {
    return this.#meta.descriptor
  }

  get appliedIndex(): number {
    return this.#meta.appliedIndex
  }

  /** The versions that entries have added. It is not persisted. */
  get writtenRows(): number {
    return this.#writtenRows
  }

  /** Grows with every applied entry, except those of GC. It is not persisted. */
  get changeCount(): number {
    return this.#meta.appliedIndex - this.#collections
  }

  get appliedTerm(): number {
    return this.#meta.appliedTerm
  }

  get size(): Size {
    return this.#meta.size
  }

  get driverEpoch(): number {
    return this.#meta.driverEpoch
  }

  get safePoint(): Timestamp {
    return this.#meta.safePoint
  }

  /**
   * The oldest timestamp at which the region can be read. It is the safe point, unless the region's
   * history begins later: a reader from before a recovery, or from before its namespace was
   * created, would silently miss changes.
   */
  get oldestTs(): Timestamp {
    const { recoveredMs } = this.descriptor
    if (recoveredMs === undefined) return this.safePoint
    return laterTs(this.safePoint, previousTs(composeTs(recoveredMs, 0)))
  }

  get maxCommitTs(): Timestamp {
    return this.#meta.maxCommitTs
  }

  get watermarks(): ReplicaMeta['watermarks'] {
    return this.#meta.watermarks
  }

  get mode(): ReplicaMeta['mode'] {
    return this.#meta.mode
  }

  get conversionTs(): Timestamp | undefined {
    return this.#meta.conversionTs
  }

  get announced(): ReplicaMeta['announced'] {
    return this.#meta.announced
  }

  /** The merge target, while this region is a sealed merge source. */
  get mergeTarget(): RegionDescriptor | undefined {
    return this.#meta.mergeTarget
  }

  get mergedSource(): RegionDescriptor | undefined {
    return this.#meta.mergedSource
  }

  /** Returns the state to write in the same batch as the rows applied since the last call. */
  takeChanges(): ReplicaChanges {
    const descriptorChanged = this.#descriptorChanged
    this.#descriptorChanged = false
    return { meta: this.meta(), descriptorChanged, sessions: this.sessions.takeChanges() }
  }

  meta(): ReplicaMeta {
    return { ...this.#meta, evictedSession: this.sessions.evicted }
  }

  /** Advances past an entry that has no effect on the region. */
  skip(entryId: EntryId): void {
    this.#advance(entryId)
  }

  /** Whether the entry passes its checks, in which case `apply` needs the source's state. */
  canCommitMerge(entry: CommitMergeEntry): boolean {
    const { descriptor, driverEpoch, mergeTarget, mode } = this.#meta
    if (mergeTarget !== undefined || mode.sealed || !sameEpoch(descriptor.epoch, entry.epoch))
      return false
    if (entry.driverEpoch !== 0 && entry.driverEpoch < driverEpoch) return false
    return validateMerge(entry.source, descriptor) === undefined
  }

  apply(entryId: EntryId, entry: RegionEntry, source?: MergeSourceState): AppliedEntry {
    this.#advance(entryId)
    const { driverEpoch } = this.#meta
    const applied = this.#apply(entry, source)
    // The driver's epoch is recorded before the entry's other checks; a rejected entry must leave
    // no trace.
    if (applied.outcome !== 'done') this.#meta.driverEpoch = driverEpoch
    return applied
  }

  #apply(entry: RegionEntry, source: MergeSourceState | undefined): AppliedEntry {
    if (this.mergeTarget !== undefined && entry.type !== 'rollback-merge') return STALE_EPOCH
    if (this.mode.sealed && BLOCKED_BY_MODE_CHANGE.has(entry.type)) return STALE_EPOCH
    switch (entry.type) {
      case 'data':
        return this.#applyData(entry)
      case 'split':
        return this.#checkDriverEpoch(entry) ?? this.#split(entry)
      case 'announce': {
        const stale = this.#checkDriverEpoch(entry)
        if (stale !== undefined) return stale
        if (!this.#epochMatches(entry.epoch, 'peers')) return STALE_EPOCH
        this.#meta.announced = announce(this.announced, entry.peer)
        this.#descriptorChanged = true
        return NO_CHANGE
      }
      case 'prepare-merge':
        return this.#checkDriverEpoch(entry) ?? this.#prepareMerge(entry.epoch, entry.target)
      case 'commit-merge':
        return this.canCommitMerge(entry) ? this.#commitMerge(entry, source) : STALE_EPOCH
      case 'refuse-merge':
        return this.#checkDriverEpoch(entry) ?? this.#rejectMerge(entry.epoch)
      case 'rollback-merge':
        return this.#checkDriverEpoch(entry) ?? this.#rollbackMerge(entry.epoch)
      case 'mode':
        return this.#checkDriverEpoch(entry) ?? this.#applyModeStep(entry)
      case 'driver':
        return this.#checkDriverEpoch(entry) ?? NO_CHANGE
      case 'digest':
        return entry.version === this.descriptor.epoch.version ? NO_CHANGE : STALE_EPOCH
    }
  }

  /** Applies a Raft configuration change. */
  applyConfChange(entryId: EntryId, configuration: Configuration): AppliedEntry {
    this.#advance(entryId)
    const membership = applyConfiguration(this.#meta, configuration)
    if (membership.descriptor === this.descriptor) return NO_CHANGE
    this.#meta.descriptor = membership.descriptor
    this.#meta.announced = membership.announced
    this.#descriptorChanged = true
    return { outcome: 'done', writes: [], adminResult: { type: 'peers' } }
  }

  #applyData(entry: DataEntry): AppliedEntry {
    const meta = this.#meta
    if (entry.version !== meta.descriptor.epoch.version) return STALE_EPOCH
    let { rows, bytes } = meta.size
    for (const write of entry.writes) {
      this.#write(write)
      if (write.row !== 'version') continue
      rows++
      bytes += versionBytes(write.version)
    }
    this.#writtenRows += rows - meta.size.rows
    meta.size = {
      rows: Math.max(0, rows + (entry.found?.rows ?? 0) - entry.freed.rows),
      bytes: Math.max(0, bytes + (entry.found?.bytes ?? 0) - entry.freed.bytes),
    }
    if (entry.safePoint !== undefined) {
      meta.safePoint = laterTs(meta.safePoint, entry.safePoint)
      this.#collections += 1
    }
    if (entry.watermarks !== undefined) this.#updateMeta({ watermarks: entry.watermarks })
    for (const result of entry.sessionResults) this.sessions.add(result)
    return { outcome: 'done', writes: entry.writes, adminResult: undefined }
  }

  /** Updates the in-memory state for one write. */
  #write(write: RegionWrite): void {
    switch (write.row) {
      case 'version':
        this.#meta.maxCommitTs = laterTs(this.#meta.maxCommitTs, write.version.commitTs)
        break
      case 'lock':
        this.locks.put(write.lock)
        break
      case 'unlock':
        this.locks.remove(write.key)
        break
      case 'drop':
      case 'converted':
        break
    }
  }

  #applyModeStep(entry: ModeEntry): AppliedEntry {
    const before = { mode: this.mode, conversionTs: this.conversionTs }
    const after =
      entry.version === this.descriptor.epoch.version ? modeAfter(before, entry) : undefined
    if (after === undefined) return STALE_EPOCH
    this.#updateMeta(after)
    if (entry.step === 'switch') this.#finishModeSwitch(entry.size, before.conversionTs)
    const adminResult = { type: 'mode', before, step: entry.step } as const
    return { outcome: 'done', writes: [], adminResult }
  }

  /** A region that becomes strong has no history before the conversion. */
  #finishModeSwitch(size: Size, conversionTs: Timestamp | undefined): void {
    this.#meta.size = size
    if (this.mode.mode === 'eventual' || conversionTs === undefined) return
    this.#meta.safePoint = laterTs(this.safePoint, conversionTs)
    this.#meta.maxCommitTs = laterTs(this.maxCommitTs, conversionTs)
  }

  #split(entry: SplitEntry): AppliedEntry {
    if (!this.#epochMatches(entry.epoch, 'split')) return STALE_EPOCH
    if (validateSplit(this.descriptor, entry) !== undefined) return STALE_EPOCH
    const parts = splitDescriptors(this.descriptor, entry)
    const children = parts.children.map((child, i) => this.#childState(child, entry.sizes[i]))
    for (const child of parts.children) this.locks.removeRange(child)
    this.#meta.descriptor = parts.parent
    this.#descriptorChanged = true
    this.#meta.size = sizeAfterSplit(this.size, entry.sizes)
    return { outcome: 'done', writes: [], adminResult: { type: 'split', children } }
  }

  #prepareMerge(epoch: RegionDescriptor['epoch'], target: RegionDescriptor): AppliedEntry {
    const { descriptor } = this
    if (!this.#epochMatches(epoch, 'split')) return STALE_EPOCH
    if (validateMerge(descriptor, target) !== undefined) return STALE_EPOCH
    this.#updateMeta({
      descriptor: { ...descriptor, epoch: epochAfterSeal(descriptor.epoch) },
      mergeTarget: target,
    })
    return { outcome: 'done', writes: [], adminResult: { type: 'sealed' } }
  }

  #rollbackMerge(epoch: RegionDescriptor['epoch']): AppliedEntry {
    const { descriptor } = this
    if (this.mergeTarget === undefined || !this.#epochMatches(epoch, 'split')) return STALE_EPOCH
    this.#updateMeta({
      descriptor: { ...descriptor, epoch: epochAfterMergeAbort(descriptor.epoch) },
      mergeTarget: undefined,
    })
    return { outcome: 'done', writes: [], adminResult: { type: 'unsealed' } }
  }

  #rejectMerge(epoch: RegionDescriptor['epoch']): AppliedEntry {
    const { descriptor } = this
    if (!this.#epochMatches(epoch, 'split')) return STALE_EPOCH
    this.#updateMeta({
      descriptor: { ...descriptor, epoch: epochAfterMergeAbort(descriptor.epoch) },
    })
    return { outcome: 'done', writes: [], adminResult: { type: 'merge-refused' } }
  }

  #commitMerge({ source, driverEpoch }: CommitMergeEntry, sealed: MergeSourceState | undefined) {
    const { meta, sessions, locks } = must(
      sealed,
      'the source state must be loaded before CommitMerge',
    )
    const same = meta.descriptor.id === source.id && sameEpoch(meta.descriptor.epoch, source.epoch)
    assert(
      same && meta.mergeTarget !== undefined,
      `the local replica of region ${source.id} must be sealed at the merge's epoch`,
    )
    // The source was sealed for another epoch of this region, so it may already be rolled back.
    if (!sameEpoch(meta.mergeTarget.epoch, this.descriptor.epoch)) return STALE_EPOCH
    if (meta.mode.mode !== this.mode.mode) return STALE_EPOCH
    this.#checkDriverEpoch({ driverEpoch })
    this.#updateMeta(mergedMeta(this.#meta, meta))
    this.sessions.merge(sessions, meta.evictedSession)
    for (const lock of locks) this.locks.put(lock)
    const adminResult = { type: 'merged', source } as const
    return { outcome: 'done', writes: [], adminResult: adminResult } as const
  }

  #updateMeta(changed: Partial<ReplicaMeta>): void {
    Object.assign(this.#meta, changed)
    this.#descriptorChanged = true
  }

  #childState(descriptor: RegionDescriptor, size: Size = { rows: 0, bytes: 0 }): ChildState {
    const state: ReplicaMeta = {
      ...this.meta(),
      descriptor,
      announced: [],
      mergedSource: undefined,
      appliedIndex: INITIAL_LOG_INDEX,
      appliedTerm: INITIAL_LOG_INDEX,
      size,
    }
    const configuration = configurationOf(descriptor.peers)
    return { state, sessions: this.sessions.records(), configuration }
  }

  /** Rejects entries from a deposed placement driver, and records the newest driver epoch. */
  #checkDriverEpoch({ driverEpoch }: { readonly driverEpoch: number }): AppliedEntry | undefined {
    if (driverEpoch === 0) return undefined
    if (driverEpoch < this.#meta.driverEpoch) return STALE_DRIVER
    this.#meta.driverEpoch = driverEpoch
    return undefined
  }

  #epochMatches(epoch: RegionDescriptor['epoch'], use: 'peers' | 'split'): boolean {
    return checkEpoch(this.descriptor.epoch, epoch, use) === 'ok'
  }

  #advance({ index, term }: EntryId): void {
    const expected = this.#meta.appliedIndex + 1
    assert(
      index === expected,
      `entries must be applied in order: got ${index}, expected ${expected}`,
    )
    this.#meta.appliedIndex = index
    this.#meta.appliedTerm = term
  }
}
