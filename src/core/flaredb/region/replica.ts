/**
 * One replica of one region: what its log has made of it. Applying an entry asks only whether its epoch still
 * holds; what it writes was decided by the leader that proposed it.
 *
 * Promises: replicas that applied the same entries are equal, and an entry that came too late changes nothing
 * but the applied index. Leaves to others: versions (they lie on disk and are never read here), when to write.
 */

import { assert, must } from '../../../base/assert.ts'
import type { Configuration } from '../../raft/types.ts'
import type {
  AppliedEntry,
  ChildStart,
  ReplicaChanges,
  ReplicaMeta,
  SealedState,
  SessionRecord,
} from './applied.ts'
import type { CommitMergeEntry, DataEntry, RegionEntry, Size, SplitEntry } from './entry.ts'
import { checkEpoch, epochAfterRefusal, epochAfterSeal, sameEpoch } from './epoch.ts'
import { LockTable } from './lock-table.ts'
import { mergedMeta, mergeProblem } from './merge.ts'
import { type ModeEntry, modeAfter } from './mode.ts'
import { announce, configurationOf, reconfigured } from './peers.ts'
import { type LockRow, type RegionWrite, versionBytes } from './rows.ts'
import { Sessions } from './sessions.ts'
import { CHILD_BASE, sizeAfterSplit, splitDescriptors, splitProblem } from './split.ts'
import { later } from './timestamps.ts'
import type { RegionDescriptor, Timestamp } from './types.ts'

export interface EntryAt {
  readonly index: number
  readonly term: number
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** What a region that is on its way to another mode does not do. */
const SHAPING = new Set<RegionEntry['type']>(['split', 'announce', 'prepare-merge'])

const NOTHING: AppliedEntry = { outcome: 'done', writes: [], structure: undefined }
const TOO_LATE: AppliedEntry = { outcome: 'epoch', writes: [], structure: undefined }
const OLD_DRIVER: AppliedEntry = { outcome: 'driver', writes: [], structure: undefined }

export class RegionReplica {
  readonly locks = new LockTable()
  readonly sessions: Sessions
  readonly #meta: Mutable<ReplicaMeta>
  #shapeChanged = false

  constructor(meta: ReplicaMeta, sessions: readonly SessionRecord[], locks: Iterable<LockRow>) {
    this.#meta = { ...meta }
    this.sessions = new Sessions(sessions, meta.forgottenSession)
    for (const lock of locks) this.locks.put(lock)
  }

  get descriptor(): RegionDescriptor {
    return this.#meta.descriptor
  }

  get appliedIndex(): number {
    return this.#meta.appliedIndex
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

  get highestCommit(): Timestamp {
    return this.#meta.highestCommit
  }

  get mode(): ReplicaMeta['mode'] {
    return this.#meta.mode
  }

  get carriedAt(): Timestamp | undefined {
    return this.#meta.carriedAt
  }

  get announced(): ReplicaMeta['announced'] {
    return this.#meta.announced
  }

  /** It is a source: nothing of it changes until its target took it in, or never will. */
  get sealedFor(): RegionDescriptor | undefined {
    return this.#meta.sealedFor
  }

  get absorbed(): RegionDescriptor | undefined {
    return this.#meta.absorbed
  }

  /** What must be on disk in one batch with the rows of all that was applied since the last time. */
  takeChanges(): ReplicaChanges {
    const shape = this.#shapeChanged
    this.#shapeChanged = false
    return { meta: this.meta(), shape, sessions: this.sessions.takeChanges() }
  }

  meta(): ReplicaMeta {
    return { ...this.#meta, forgottenSession: this.sessions.forgotten }
  }

  /** An entry that says nothing to the region. */
  skip(at: EntryAt): void {
    this.#advance(at)
  }

  /** Whether applying this takes a source in, whose state has then to be given with it. */
  absorbs(entry: CommitMergeEntry): boolean {
    const { descriptor, driverEpoch, sealedFor, mode } = this.#meta
    if (sealedFor !== undefined || mode.sealed || !sameEpoch(descriptor.epoch, entry.epoch))
      return false
    if (entry.driverEpoch !== 0 && entry.driverEpoch < driverEpoch) return false
    return mergeProblem(entry.source, descriptor) === undefined
  }

  apply(at: EntryAt, entry: RegionEntry, source?: SealedState): AppliedEntry {
    this.#advance(at)
    const { driverEpoch } = this.#meta
    const applied = this.#apply(entry, source)
    // The driver's epoch is recorded before the entry's other checks; a rejected entry must leave no trace.
    if (applied.outcome !== 'done') this.#meta.driverEpoch = driverEpoch
    return applied
  }

  #apply(entry: RegionEntry, source: SealedState | undefined): AppliedEntry {
    if (this.sealedFor !== undefined && entry.type !== 'rollback-merge') return TOO_LATE
    if (this.mode.sealed && SHAPING.has(entry.type)) return TOO_LATE
    switch (entry.type) {
      case 'data':
        return this.#data(entry)
      case 'split':
        return this.#ordered(entry) ?? this.#split(entry)
      case 'announce': {
        const late = this.#ordered(entry)
        if (late !== undefined) return late
        if (!this.#current(entry.epoch, 'peers')) return TOO_LATE
        this.#meta.announced = announce(this.announced, entry.peer)
        this.#shapeChanged = true
        return NOTHING
      }
      case 'prepare-merge':
        return this.#ordered(entry) ?? this.#seal(entry.epoch, entry.target)
      case 'commit-merge':
        return this.absorbs(entry) ? this.#absorb(entry, source) : TOO_LATE
      case 'refuse-merge':
        return this.#ordered(entry) ?? this.#refuseMerge(entry.epoch)
      case 'rollback-merge':
        return this.#ordered(entry) ?? this.#unseal(entry.epoch)
      case 'mode':
        return this.#ordered(entry) ?? this.#turn(entry)
      case 'driver':
        return this.#ordered(entry) ?? NOTHING
      case 'digest':
        return entry.version === this.descriptor.epoch.version ? NOTHING : TOO_LATE
    }
  }

  /** An entry of the log that changed the Raft configuration to this. */
  configured(at: EntryAt, configuration: Configuration): AppliedEntry {
    this.#advance(at)
    const membership = reconfigured(this.#meta, configuration)
    if (membership.descriptor === this.descriptor) return NOTHING
    this.#meta.descriptor = membership.descriptor
    this.#meta.announced = membership.announced
    this.#shapeChanged = true
    return { outcome: 'done', writes: [], structure: { type: 'peers' } }
  }

  #data(entry: DataEntry): AppliedEntry {
    const meta = this.#meta
    if (entry.version !== meta.descriptor.epoch.version) return TOO_LATE
    let { rows, bytes } = meta.size
    for (const write of entry.writes) {
      this.#write(write)
      if (write.row !== 'version') continue
      rows++
      bytes += versionBytes(write.version)
    }
    meta.size = {
      rows: Math.max(0, rows - entry.freed.rows),
      bytes: Math.max(0, bytes - entry.freed.bytes),
    }
    if (entry.safePoint !== undefined) meta.safePoint = later(meta.safePoint, entry.safePoint)
    for (const answer of entry.answers) this.sessions.remember(answer)
    return { outcome: 'done', writes: entry.writes, structure: undefined }
  }

  /** What is known in memory of what the disk gets. */
  #write(write: RegionWrite): void {
    switch (write.row) {
      case 'version':
        this.#meta.highestCommit = later(this.#meta.highestCommit, write.version.commit)
        break
      case 'lock':
        this.locks.put(write.lock)
        break
      case 'unlock':
        this.locks.remove(write.key)
        break
      case 'drop':
      case 'carried':
        break
    }
  }

  #turn(entry: ModeEntry): AppliedEntry {
    const before = { mode: this.mode, carriedAt: this.carriedAt }
    const after =
      entry.version === this.descriptor.epoch.version ? modeAfter(before, entry) : undefined
    if (after === undefined) return TOO_LATE
    this.#reshape(after)
    if (entry.step === 'switch') this.#switched(entry.size, before.carriedAt)
    const structure = { type: 'mode', before, step: entry.step } as const
    return { outcome: 'done', writes: [], structure }
  }

  /** Of a strong region that was an eventual one, nothing is known from before. */
  #switched(size: Size, carriedAt: Timestamp | undefined): void {
    this.#meta.size = size
    if (this.mode.mode === 'eventual' || carriedAt === undefined) return
    this.#meta.safePoint = later(this.safePoint, carriedAt)
    this.#meta.highestCommit = later(this.highestCommit, carriedAt)
  }

  #split(entry: SplitEntry): AppliedEntry {
    if (!this.#current(entry.epoch, 'split')) return TOO_LATE
    if (splitProblem(this.descriptor, entry) !== undefined) return TOO_LATE
    const parts = splitDescriptors(this.descriptor, entry)
    const children = parts.children.map((child, i) => this.#childStart(child, entry.sizes[i]))
    for (const child of parts.children) this.locks.takeOut(child)
    this.#meta.descriptor = parts.parent
    this.#shapeChanged = true
    this.#meta.size = sizeAfterSplit(this.size, entry.sizes)
    return { outcome: 'done', writes: [], structure: { type: 'split', children } }
  }

  #seal(epoch: RegionDescriptor['epoch'], target: RegionDescriptor): AppliedEntry {
    const { descriptor } = this
    if (!this.#current(epoch, 'split')) return TOO_LATE
    if (mergeProblem(descriptor, target) !== undefined) return TOO_LATE
    this.#reshape({
      descriptor: { ...descriptor, epoch: epochAfterSeal(descriptor.epoch) },
      sealedFor: target,
    })
    return { outcome: 'done', writes: [], structure: { type: 'sealed' } }
  }

  #unseal(epoch: RegionDescriptor['epoch']): AppliedEntry {
    const { descriptor } = this
    if (this.sealedFor === undefined || !this.#current(epoch, 'split')) return TOO_LATE
    this.#reshape({
      descriptor: { ...descriptor, epoch: epochAfterRefusal(descriptor.epoch) },
      sealedFor: undefined,
    })
    return { outcome: 'done', writes: [], structure: { type: 'unsealed' } }
  }

  #refuseMerge(epoch: RegionDescriptor['epoch']): AppliedEntry {
    const { descriptor } = this
    if (!this.#current(epoch, 'split')) return TOO_LATE
    this.#reshape({ descriptor: { ...descriptor, epoch: epochAfterRefusal(descriptor.epoch) } })
    return { outcome: 'done', writes: [], structure: { type: 'merge-refused' } }
  }

  #absorb({ source, driverEpoch }: CommitMergeEntry, sealed: SealedState | undefined) {
    const { meta, sessions, locks } = must(sealed, 'the state of a source is read before')
    const same = meta.descriptor.id === source.id && sameEpoch(meta.descriptor.epoch, source.epoch)
    assert(same && meta.sealedFor !== undefined, `region ${source.id} lies here as it was sealed`)
    // It may be taken back already, for it was sealed for this region as that was at another time.
    if (!sameEpoch(meta.sealedFor.epoch, this.descriptor.epoch)) return TOO_LATE
    if (meta.mode.mode !== this.mode.mode) return TOO_LATE
    this.#ordered({ driverEpoch })
    this.#reshape(mergedMeta(this.#meta, meta))
    this.sessions.join(sessions, meta.forgottenSession)
    for (const lock of locks) this.locks.put(lock)
    const structure = { type: 'merged', source } as const
    return { outcome: 'done', writes: [], structure } as const
  }

  #reshape(changed: Partial<ReplicaMeta>): void {
    Object.assign(this.#meta, changed)
    this.#shapeChanged = true
  }

  #childStart(descriptor: RegionDescriptor, size: Size = { rows: 0, bytes: 0 }): ChildStart {
    const state: ReplicaMeta = {
      ...this.meta(),
      descriptor,
      announced: [],
      absorbed: undefined,
      appliedIndex: CHILD_BASE,
      appliedTerm: CHILD_BASE,
      size,
    }
    const configuration = configurationOf(descriptor.peers)
    return { state, sessions: this.sessions.records(), configuration }
  }

  /** Refuses what an old driver ordered, and remembers the newest. */
  #ordered({ driverEpoch }: { readonly driverEpoch: number }): AppliedEntry | undefined {
    if (driverEpoch === 0) return undefined
    if (driverEpoch < this.#meta.driverEpoch) return OLD_DRIVER
    this.#meta.driverEpoch = driverEpoch
    return undefined
  }

  #current(epoch: RegionDescriptor['epoch'], use: 'peers' | 'split'): boolean {
    return checkEpoch(this.descriptor.epoch, epoch, use) === 'ok'
  }

  #advance({ index, term }: EntryAt): void {
    const expected = this.#meta.appliedIndex + 1
    assert(
      index === expected,
      `entries are applied in order: ${index} came where ${expected} was due`,
    )
    this.#meta.appliedIndex = index
    this.#meta.appliedTerm = term
  }
}
