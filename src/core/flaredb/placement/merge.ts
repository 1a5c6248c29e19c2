/** Region merges: their preconditions, their records, and the steps that execute them. */

import { isNewerEpoch } from '../region/descriptor.ts'
import { areAdjacent, peersOnOtherStores, validateMerge } from '../region/merge.ts'
import type {
  OperatorStep,
  RegionDescriptor,
  RegionEpoch,
  RegionId,
  RegionPeer,
} from '../region/types.ts'
import type { ClusterState } from './cluster-state.ts'
import type { ClusterView } from './cluster-view.ts'
import type { MergeRecord } from './records.ts'
import type { RegionInfo } from './region-index.ts'

/** The number of merged source regions that are remembered. */
const MAX_MERGED_RECORDS = 100_000

/** Returns the reason why two regions cannot be merged, if there is one. */
export function mergeObstacle(
  source: RegionInfo,
  target: RegionInfo,
  view: ClusterView,
): string | undefined {
  const { id, namespace } = source.descriptor
  if (id === target.descriptor.id) return 'a region cannot be merged with itself'
  if (!areAdjacent(source.descriptor, target.descriptor)) {
    return `regions ${id} and ${target.descriptor.id} are not adjacent in one namespace`
  }
  const record = view.cluster.namespaceOf(namespace)
  if (record?.namespace.mode !== 'strong')
    return 'regions of an eventual namespace cannot be merged'
  if (record.change !== undefined) return 'the namespace is changing its mode'
  return describeConflict(source, view) ?? describeConflict(target, view)
}

/** Records a new merge. */
export function beginMerge(
  source: RegionId,
  target: RegionId,
  origin: Pick<MergeRecord, 'rule' | 'reason' | 'sinceMs'>,
  view: ClusterView,
): MergeRecord {
  const record: MergeRecord = { source, target, ...origin, cleanup: undefined }
  view.cluster.put({ type: 'merge', id: source, value: record })
  return record
}

/**
 * Deletes a merge's record. The source of a committed merge is remembered, so that a peer that
 * missed its removal can still be destroyed.
 */
export function endMerge({ source, cleanup }: MergeRecord, cluster: ClusterState): void {
  cluster.put({ type: 'merge', id: source, value: undefined })
  if (cleanup === undefined) return
  const { namespace } = cleanup.source
  cluster.put({ type: 'merged', id: source, value: { namespace } })
  const [oldest] = cluster.merged.keys()
  if (oldest === undefined || cluster.merged.size <= MAX_MERGED_RECORDS) return
  cluster.put({ type: 'merged', id: oldest, value: undefined })
}

function describeConflict({ descriptor }: RegionInfo, view: ClusterView): string | undefined {
  const { id } = descriptor
  const merging = view.cluster.mergeOf(id)
  if (merging !== undefined) {
    return `region ${merging.source} is already being merged into region ${merging.target}`
  }
  const move = view.cluster.moves.get(id)
  return move && `region ${id} is being moved: ${move.rule}, ${move.reason}`
}

/** The status of one region of a merge, as its leader reports it. */
export interface MergeRegionStatus {
  readonly descriptor: RegionDescriptor
  /** It has a joint configuration, or a move is in progress. */
  readonly changing: boolean
  readonly allLive: boolean
  /** A replica is on a store that is lost, or that is draining and does not respond. */
  readonly needsRepair: boolean
  readonly mergeTarget: RegionDescriptor | undefined
  readonly sealedEverywhere: boolean
  readonly mergedSource: RegionDescriptor | undefined
}

export interface MergeStatus {
  /** Undefined if the region has no known leader or no longer exists. */
  readonly source: MergeRegionStatus | undefined
  readonly target: MergeRegionStatus | undefined
  /** The source has been sealed for too long. The merge is aborted unless it can commit now. */
  readonly timedOut: boolean
  /** The namespace is changing its mode, so the merge must be aborted. */
  readonly modeChanging: boolean
}

export type MergeStep =
  | {
      readonly step: 'send'
      readonly recipient: 'source' | 'target'
      readonly epoch: RegionEpoch
      readonly operatorStep: OperatorStep
    }
  /** Moves a replica of the source to a store of the target. */
  | {
      readonly step: 'move'
      readonly to: RegionPeer | undefined
      readonly remove: RegionPeer | undefined
    }
  /** The target has absorbed the source. */
  | { readonly step: 'committed'; readonly source: RegionDescriptor }
  | { readonly step: 'wait'; readonly reason: string }
  /** The merge cannot proceed, and has changed nothing. */
  | { readonly step: 'cancel'; readonly reason: string }

/**
 * Derives the next step from the record and both regions' status alone, so that a new leader can
 * continue a merge. The target's Raft log decides whether it commits.
 */
export function nextMergeStep(record: MergeRecord, status: MergeStatus): MergeStep {
  const { source, target } = status
  if (target === undefined) return wait('the leader of the target is unknown')
  if (target.mergedSource?.id === record.source)
    return { step: 'committed', source: target.mergedSource }
  if (source === undefined) return wait('the leader of the source is unknown')
  const { mergeTarget, sealedEverywhere } = source
  if (mergeTarget === undefined) {
    if (status.modeChanging) return { step: 'cancel', reason: 'the namespace is changing its mode' }
    return stepBeforeSeal(source, target)
  }
  if (isNewerEpoch(target.descriptor.epoch, mergeTarget.epoch)) {
    const { epoch } = source.descriptor
    return { step: 'send', recipient: 'source', epoch, operatorStep: { type: 'rollback-merge' } }
  }
  const toTarget = { step: 'send', recipient: 'target', epoch: mergeTarget.epoch } as const
  if (sealedEverywhere && !status.modeChanging) {
    return { ...toTarget, operatorStep: { type: 'commit-merge', source: source.descriptor } }
  }
  if (status.timedOut || status.modeChanging)
    return { ...toTarget, operatorStep: { type: 'refuse-merge' } }
  return wait('not every replica of the source is sealed')
}

function stepBeforeSeal(source: MergeRegionStatus, target: MergeRegionStatus): MergeStep {
  // A merge blocks all moves, so it must not wait for a replica that only a move can replace.
  if (source.needsRepair || target.needsRepair) {
    return { step: 'cancel', reason: 'a replica must be replaced first' }
  }
  if (source.changing || target.changing) return wait('a membership change is in progress')
  if (!source.allLive || !target.allLive) return wait('not all replicas are live')
  const [to] = peersOnOtherStores(target.descriptor, source.descriptor)
  const [remove] = peersOnOtherStores(source.descriptor, target.descriptor)
  if (to !== undefined || remove !== undefined) return { step: 'move', to, remove }
  const problem = validateMerge(source.descriptor, target.descriptor)
  if (problem !== undefined) return { step: 'cancel', reason: problem }
  const { epoch } = source.descriptor
  const operatorStep = { type: 'prepare-merge', target: target.descriptor } as const
  return { step: 'send', recipient: 'source', epoch, operatorStep }
}

const wait = (reason: string): MergeStep => ({ step: 'wait', reason })
