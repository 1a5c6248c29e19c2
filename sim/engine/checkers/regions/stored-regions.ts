/**
 * Checks the durable state of regions:
 * - G1: the latest ranges cover each namespace without gaps or overlaps;
 * - G2: a peer's epoch never regresses;
 * - G3: an epoch version has the same range on every disk;
 * - replicas have the same state at the same applied index;
 * - a disk that has deleted a merge's source gets no peer of the target from before that merge;
 * - a peer is never recreated after its tombstone is durable.
 */

import type { Bytes } from '../../../../src/base/bytes.ts'
import type { GroupId } from '../../../../src/base/ids.ts'
import type {
  NamespaceMode,
  RegionDescriptor,
  RegionId,
} from '../../../../src/core/flaredb/region/types.ts'
import type { StoreOp } from '../../../../src/storage/store.ts'
import type { Violation } from '../../report.ts'
import { GroupKeys, readPeerMarker, readReplicaMeta } from '../../world/decoders.ts'
import { hashBytes } from '../../world/hash.ts'
import { sameBytes } from '../keys.ts'
import { LogObserver } from '../log-observer.ts'
import { keyText } from '../timeline.ts'
import { MergeObserver } from './merges.ts'

const GROUP_OF_REGION = 'gregion-'
const MARKER_PREFIX = 'nregion/'

/** A region's state on one disk. */
interface DiskState {
  applied: Bytes | undefined
  descriptorRow: Bytes | undefined
  descriptor: RegionDescriptor | undefined
  appliedIndex: number
  changed: boolean
  /** The region for which it was sealed when it was last written. */
  mergeTarget?: RegionDescriptor | undefined
}

interface RegionState {
  readonly keys: GroupKeys
  readonly logs: LogObserver
  readonly disks: Map<string, DiskState>
  /** The state hash at each applied index, and the first disk that stored it. */
  readonly states: Map<number, { readonly hash: number; readonly disk: string }>
  /** Descriptors by epoch version. */
  readonly ranges: Map<number, RegionDescriptor>
  /** The descriptor with the highest epoch version. */
  newest: RegionDescriptor | undefined
  /** The mode last written by an initialized peer. */
  mode: NamespaceMode | undefined
}

export class StoredRegionChecker {
  readonly violations: Violation[] = []
  readonly merges = new MergeObserver()
  /** The workload adds a namespace before it drops it. */
  readonly droppedNamespaces = new Set<number>()
  readonly #regions = new Map<number, RegionState>()
  #ids: readonly number[] = []
  /** The highest destroyed peer id by disk and region. */
  readonly #destroyed = new Map<string, number>()

  /** Returns all regions that ever existed. */
  ids(): readonly number[] {
    return this.#ids
  }

  /** Returns the regions that have been neither merged into another nor dropped. */
  activeIds(): readonly number[] {
    return this.ids().filter((id) => !this.merges.isMerged(id) && !this.isDropped(id))
  }

  isDropped(id: number): boolean {
    return this.droppedNamespaces.has(this.newest(id)?.namespace ?? 0)
  }

  modeOf(id: number): NamespaceMode | undefined {
    return this.#regions.get(id)?.mode
  }

  newest(id: number): RegionDescriptor | undefined {
    return this.#regions.get(id)?.newest
  }

  /** Returns one descriptor per observed epoch version, oldest first. */
  versionsOf(id: number): readonly RegionDescriptor[] {
    const ranges = [...(this.#regions.get(id)?.ranges.values() ?? [])]
    return ranges.sort((a, b) => a.epoch.version - b.epoch.version)
  }

  /** Returns the region's descriptor on a disk, if the disk has its complete metadata. */
  peerOn(disk: string, id: number): RegionDescriptor | undefined {
    return this.#regions.get(id)?.disks.get(disk)?.descriptor
  }

  appliedOn(disk: string, id: number): number {
    return this.#regions.get(id)?.disks.get(disk)?.appliedIndex ?? 0
  }

  lastEntryOn(disk: string, id: number): number {
    return this.#regions.get(id)?.logs.lastEntryOn(disk) ?? 0
  }

  /** Returns the region's highest peer id with a tombstone on this disk, or 0. */
  destroyedPeerOn(disk: string, id: number): number {
    return this.#destroyed.get(`${disk} ${id}`) ?? 0
  }

  /** Returns the highest destroyed peer of each disk and region. */
  destroyedPeers(): readonly {
    readonly disk: string
    readonly region: number
    readonly peer: number
  }[] {
    return [...this.#destroyed].map(([name, peer]) => {
      const [disk = '', region] = name.split(' ')
      return { disk, region: Number(region), peer }
    })
  }

  /** Returns a store's incarnation according to the latest descriptors. */
  incarnationOf(store: string): string | undefined {
    for (const { newest } of this.#regions.values()) {
      const peer = newest?.peers.find((candidate) => candidate.store === store)
      if (peer !== undefined) return peer.incarnation
    }
    return undefined
  }

  onDurable(disk: string, ops: readonly StoreOp[], atUs: number): void {
    let rangesChanged = false
    const touched = new Set<RegionState>()
    for (const op of ops) {
      const first = op.key[0]
      if (first === 0x6e) this.#onMarker(disk, op, atUs)
      else if (first === 0x67) {
        const region = this.#onRow(disk, op, atUs)
        if (region !== undefined) touched.add(region)
      }
    }
    for (const region of touched)
      rangesChanged = this.#checkState(disk, region, atUs) || rangesChanged
    if (rangesChanged) this.#checkCoverage(atUs)
  }

  /** Undefined if the group is not a region. */
  logsOf(group: string): LogObserver | undefined {
    const id = /^region-(\d+)$/.exec(group)?.[1]
    return id === undefined ? undefined : this.#region(Number(id)).logs
  }

  #onMarker(disk: string, op: StoreOp, atUs: number): void {
    if (op.type !== 'put' || !keyText(op.key).startsWith(MARKER_PREFIX)) return
    const { region, peer, alive } = readPeerMarker([op.key, op.value])
    const name = `${disk} ${region}`
    const destroyed = this.#destroyed.get(name) ?? 0
    if (!alive) this.#destroyed.set(name, Math.max(destroyed, peer))
    else if (destroyed >= peer) {
      this.#report(
        'tombstone',
        `${disk} recreated destroyed peer ${peer} of region ${region}`,
        atUs,
      )
    }
  }

  #onRow(disk: string, op: StoreOp, atUs: number): RegionState | undefined {
    const name = keyText(op.key.subarray(0, op.key.indexOf(0)))
    const id = name.startsWith(GROUP_OF_REGION)
      ? Number(name.slice(GROUP_OF_REGION.length))
      : Number.NaN
    // Snapshots are staged under a different group name.
    if (!Number.isSafeInteger(id)) return undefined
    const region = this.#region(id)
    region.logs.onDurable(disk, op, atUs)
    const rowType = String.fromCharCode(op.key[region.keys.suffixOffset - 1] as number)
    const diskState = this.#diskState(region, disk)
    const value = op.type === 'put' ? op.value : undefined
    if (rowType === 'a') diskState.applied = value
    else if (rowType === 'd') diskState.descriptorRow = value
    else return region
    diskState.changed = true
    return region
  }

  /** Checks a region's changed metadata. Returns whether the region has a new latest range. */
  #checkState(disk: string, region: RegionState, atUs: number): boolean {
    const diskState = this.#diskState(region, disk)
    if (!diskState.changed) return false
    diskState.changed = false
    const { applied, descriptorRow } = diskState
    if (applied === undefined || descriptorRow === undefined) {
      if (diskState.descriptor !== undefined) this.merges.onDeleted(diskState.descriptor.id, atUs)
      diskState.descriptor = undefined
      return false
    }
    const meta = readReplicaMeta(region.keys, applied, descriptorRow)
    const { descriptor, appliedIndex } = meta
    if (appliedIndex > 0) region.mode = meta.mode.mode
    const problem = this.merges.observe(meta, atUs)
    if (problem !== undefined) this.violations.push(problem)
    this.#checkEpoch(disk, diskState.descriptor, descriptor, atUs)
    if (diskState.descriptor === undefined) this.#checkMergeSources(disk, descriptor, atUs)
    diskState.mergeTarget = meta.mergeTarget
    diskState.descriptor = descriptor
    diskState.appliedIndex = appliedIndex
    this.#checkHash(disk, region, appliedIndex, hashBytes(applied), descriptor.id, atUs)
    return this.#checkRange(disk, region, descriptor, atUs)
  }

  #checkMergeSources(disk: string, { id, epoch }: RegionDescriptor, atUs: number): void {
    for (const [source, { disks }] of this.#regions) {
      const { descriptor, mergeTarget } = disks.get(disk) ?? {}
      const isNeeded = mergeTarget?.id === id && epoch.version <= mergeTarget.epoch.version
      if (!isNeeded || descriptor !== undefined || !this.merges.isMerged(source)) continue
      const message = `${disk} has deleted region ${source}, which its new peer of region ${id} has yet to merge`
      this.#report('merge-source', message, atUs)
    }
  }

  #checkEpoch(
    disk: string,
    before: RegionDescriptor | undefined,
    { epoch, id }: RegionDescriptor,
    atUs: number,
  ): void {
    if (before === undefined) return
    const { version, confVer } = before.epoch
    if (epoch.version >= version && epoch.confVer >= confVer) return
    const message = `the epoch of region ${id} on ${disk} regressed from ${version}/${confVer} to ${epoch.version}/${epoch.confVer}`
    this.#report('G2', message, atUs)
  }

  #checkHash(
    disk: string,
    region: RegionState,
    index: number,
    hash: number,
    id: RegionId,
    atUs: number,
  ): void {
    // An uninitialized peer has no replicated state to compare.
    if (index === 0) return
    const seen = region.states.get(index)
    if (seen === undefined) region.states.set(index, { hash, disk })
    else if (seen.hash !== hash) {
      const message = `the state of region ${id} at index ${index} differs between ${disk} and ${seen.disk}`
      this.#report('replicas', message, atUs)
    }
  }

  #checkRange(
    disk: string,
    region: RegionState,
    descriptor: RegionDescriptor,
    atUs: number,
  ): boolean {
    const { version } = descriptor.epoch
    const seen = region.ranges.get(version)
    if (seen === undefined) region.ranges.set(version, descriptor)
    else if (!sameBytes(seen.from, descriptor.from) || !sameBytes(seen.to, descriptor.to)) {
      const message = `${disk} has ${formatRegion(descriptor)}, but another disk has ${formatRegion(seen)}`
      this.#report('G1', message, atUs)
    }
    const newestVersion = region.newest?.epoch.version ?? 0
    if (version <= newestVersion) return false
    region.newest = descriptor
    return true
  }

  #checkCoverage(atUs: number): void {
    const all = this.activeIds().flatMap((id) => this.newest(id) ?? [])
    for (const regions of Map.groupBy(all, ({ namespace }) => namespace).values()) {
      const sorted = regions.sort((a, b) => Buffer.compare(a.from, b.from))
      let end: Bytes | undefined
      let before: RegionDescriptor | undefined
      for (const each of sorted) {
        const isContiguous =
          before === undefined ? each.from.length === 0 : end && isAdjacent(end, each.from)
        if (!isContiguous) {
          const message = `gap or overlap between ${before && formatRegion(before)} and ${formatRegion(each)}`
          this.#report('G1', message, atUs)
        }
        end = each.to
        before = each
      }
      if (end === undefined || end.length === 0) continue
      this.#report('G1', `no region covers the keys after ${before && formatRegion(before)}`, atUs)
    }
  }

  #region(id: number): RegionState {
    let region = this.#regions.get(id)
    if (region === undefined) {
      const keys = new GroupKeys(`region-${id}` as GroupId)
      const logs = new LogObserver(keys, this.violations)
      region = {
        keys,
        logs,
        disks: new Map(),
        states: new Map(),
        ranges: new Map(),
        newest: undefined,
        mode: undefined,
      }
      this.#regions.set(id, region)
      this.#ids = [...this.#regions.keys()]
    }
    return region
  }

  #diskState({ disks }: RegionState, disk: string): DiskState {
    let state = disks.get(disk)
    if (state === undefined) {
      state = {
        applied: undefined,
        descriptorRow: undefined,
        descriptor: undefined,
        appliedIndex: 0,
        changed: false,
      }
      disks.set(disk, state)
    }
    return state
  }

  #report(invariant: string, message: string, atUs: number): void {
    this.violations.push({ invariant: `region.${invariant}`, message, atUs })
  }
}

/** Whether a range that ends at `end` is directly followed by one that starts at `from`. */
const isAdjacent = (end: Bytes, from: Bytes): boolean => end.length > 0 && sameBytes(end, from)

export const formatRegion = ({ id, from, to, epoch }: RegionDescriptor): string =>
  `region ${id} [${keyText(from)}, ${keyText(to)}) at ${epoch.version}/${epoch.confVer}`
