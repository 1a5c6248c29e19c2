/**
 * The contents of a region's snapshots. The Raft peer transfers and installs them.
 *
 * Metadata and sessions are exactly those of the snapshot's index. Data rows may be newer. That is
 * safe because entries contain the resulting rows, and the receiver applies them before it can
 * lead.
 *
 * A peer that has data must keep it until a snapshot is complete, so it stages the incoming rows,
 * and then copies them to their keys. An *empty* peer, which a move has just created, writes the
 * versions straight to their keys. That saves most of a move's work, and is safe because nothing
 * reads the range of an empty peer. Its versions are deleted before each transfer, like staged
 * rows.
 */

import { uncovered } from '../../../core/flaredb/placement/recovery.ts'
import type { ReplicaMeta } from '../../../core/flaredb/region/replica-state.ts'
import type { RegionDescriptor, RegionId } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import {
  contains,
  type KeyRange,
  type PutOp,
  type Row,
  type StoreOp,
} from '../../../storage/store.ts'
import type { NodeActorOptions } from '../../options.ts'
import { readStaged, stagingForCopy } from '../../raft-peer/snapshot-install.ts'
import type {
  InstallPlan,
  OutgoingSnapshot,
  SnapshotLoader,
  Snapshots,
  Staging,
} from '../../raft-peer/state-machine.ts'
import { regionGroup, regionKeys, stateOps } from '../peer-bootstrap.ts'
import { NamespaceKeys } from '../rows/keyspace.ts'
import type { EventualReplica } from './eventual/replica.ts'
import { unsyncedStateOp } from './eventual/row-store.ts'
import { readSealedSource, sourceTombstoneOp } from './merge-source.ts'
import type { Replica } from './replica.ts'
import { loadAppliedState, readMeta, requireMeta } from './storage.ts'

export interface SnapshotOwner {
  readonly replica: Replica
  readonly eventual: EventualReplica | undefined
  /** Must stop everything that reads the rows. */
  beforeInstall(): void
  afterInstall(): void
}

export class RegionSnapshots implements Snapshots<RegionDescriptor> {
  readonly #owner: SnapshotOwner
  readonly #isUpgraded: () => boolean

  /**
   * `isUpgraded` says whether the data directory has the version of Plasma 0.6. If Plasma 0.5
   * resumed an installation, it would delete the versions that are already in place.
   */
  constructor(owner: SnapshotOwner, isUpgraded: () => boolean) {
    this.#owner = owner
    this.#isUpgraded = isUpgraded
  }

  create(): OutgoingSnapshot<RegionDescriptor> {
    const { state, descriptor, keys } = this.#owner.replica
    return {
      header: descriptor,
      head: stateOps(keys, state.meta(), state.sessions.records()),
      ranges: dataRanges(descriptor),
    }
  }

  /** After a split, the children's rows may leave this store at any time. */
  isCurrent({ epoch }: RegionDescriptor): boolean {
    return epoch.version === this.#owner.replica.descriptor.epoch.version
  }

  /**
   * A new leader may be behind the one that had this peer created. Its snapshot could cover another
   * region's rows, or be followed by a merge whose source has left this store.
   *
   * The rows of a sealed merge source may already belong to its target. It accepts only a snapshot
   * with a newer version, which proves that the merge was rolled back.
   */
  accepts({ epoch }: RegionDescriptor): boolean {
    const { mergeTarget, descriptor } = this.#owner.replica.state
    return epoch.version >= descriptor.epoch.version + (mergeTarget === undefined ? 0 : 1)
  }

  rangesOf(descriptor: RegionDescriptor): readonly KeyRange[] {
    const { keys } = this.#owner.replica
    return [...dataRanges(descriptor), keys.section('a'), keys.section('d'), keys.section('s')]
  }

  staging(): Staging {
    const { id, data, descriptor, isEmpty } = this.#owner.replica
    const forCopy = stagingForCopy(regionGroup(id))
    if (!isEmpty) return forCopy
    const versions = data.versions(descriptor)
    const isUpgraded = this.#isUpgraded()
    const put = (row: Row): PutOp[] => {
      const [key, value] = row
      if (!isUpgraded || !contains(versions, key)) return forCopy.puts([row])
      return [{ type: 'put', key, value }]
    }
    return { ranges: [...forCopy.ranges, versions], puts: (rows) => rows.flatMap(put) }
  }

  /** Eventual rows outside the new range are handed off first, unless the region is now strong. */
  prepareInstall(descriptor: RegionDescriptor, proceed: () => void): void {
    const { context, id } = this.#owner.replica
    this.#owner.beforeInstall()
    const isStrong = readStagedMeta(context, id)?.mode.mode === 'strong'
    if (isStrong || !this.#owner.eventual?.handOffOutside(descriptor, proceed)) proceed()
  }

  planInstall(): InstallPlan {
    const { context, id, options } = this.#owner.replica
    return planInstall(context, id, options)
  }

  createLoader(): SnapshotLoader {
    return { finish: (resume) => this.#reload(resume) }
  }

  #reload(resume: () => void): void {
    const { replica } = this.#owner
    replica.context.meter.count('plasma_region_snapshots_total')
    loadAppliedState(replica.context, replica.id, replica.flare.region.maxSessions, (state) => {
      replica.state = state
      resume()
      if (replica.intact) this.#owner.afterInstall()
    })
  }
}

/**
 * Clears the peer's current range, which may be wider than the snapshot's. If the snapshot includes
 * a merge whose source peer is still here, it replaces that peer too. The versions in the range of
 * an empty peer stay, because they are the snapshot's.
 */
export function planInstall(
  context: Pick<Context, 'read' | 'mark'>,
  region: RegionId,
  options: NodeActorOptions,
): InstallPlan {
  const keys = regionKeys(region)
  const staged = readStagedMeta(context, region)
  const source = staged?.mergedSource && readSealedSource(context, staged.mergedSource)
  const { descriptor, appliedIndex } = requireMeta(context, region)
  const isEmpty = appliedIndex === 0
  const data = new NamespaceKeys(descriptor.namespace)
  const clear = isEmpty ? [data.locks(descriptor)] : dataRanges(descriptor)
  if (isEmpty) context.mark('region.installed-in-place')
  const finalOps: StoreOp[] = []
  if (source !== undefined) {
    // If this plan is being repeated, the descriptor may already be that of the merged region.
    const others = isEmpty ? uncovered([descriptor], source.descriptor) : [source.descriptor]
    clear.push(...others.flatMap((range) => [data.versions(range), data.locks(range)]))
    finalOps.push(sourceTombstoneOp(source.descriptor, options))
  }
  // During a change to eventual mode, this peer has missed the rows that were converted so far.
  if (staged?.conversionTs !== undefined && staged.mode.mode === 'strong') {
    finalOps.push(unsyncedStateOp(keys))
  }
  return { clear: [...clear, keys.section('s')], copy: true, finalOps }
}

function dataRanges(descriptor: RegionDescriptor): KeyRange[] {
  const data = new NamespaceKeys(descriptor.namespace)
  return [data.versions(descriptor), data.locks(descriptor)]
}

const readStagedMeta = (
  context: Pick<Context, 'read'>,
  region: RegionId,
): ReplicaMeta | undefined =>
  readMeta(region, (key) => readStaged(context, regionGroup(region), key))
