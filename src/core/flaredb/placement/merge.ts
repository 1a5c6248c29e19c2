/**
 * Merging small neighbours: which ones the rule wants, when two may be merged at all, and what is written down of it.
 */

import { areAdjacent } from '../region/merge.ts'
import type { RegionId } from '../region/types.ts'
import type { Picture } from './picture.ts'
import type { MergeRecord } from './records.ts'
import type { RegionSeen } from './regions.ts'
import { nothing, type Rule, type Wish } from './rule.ts'
import type { RegionReport } from './types.ts'
import type { View } from './view.ts'

/** What bounds merging by rule. Nothing of it is about correctness. */
export interface MergeLimits {
  readonly enabled: boolean
  /** A region is small that has less of each. */
  readonly bytes: number
  readonly keys: number
  /** One that is asked as much in a second is busy. */
  readonly operations: number
  /**
   * Whose range changed, or who was busy, is left alone for so long: load comes again, and who cut a region by hand
   * is about to fill it.
   */
  readonly restMs: number
  /** Under way at once. */
  readonly atOnce: number
}

/** Ids of sources that are remembered. */
const MERGED_MAX = 100_000

export const merge: Rule = {
  name: 'merge',
  look(seen, view) {
    const { enabled, atOnce } = view.limits.merge
    if (!enabled) return nothing('merging by itself is off (flare.merge)')
    const own = heldBack(seen, view)
    if (own !== undefined) return nothing(own)
    const underWay = [...view.picture.merges.values()].filter(({ burial }) => burial === undefined)
    if (underWay.length >= atOnce) return nothing(`${atOnce} merges are under way already`)
    return intoNeighbour(seen, view) ?? nothing('no neighbour is small, at rest, and heavier')
  },
}

/** Why two regions cannot be merged, whoever wants it; undefined: they can. */
export function mergeObstacle(
  source: RegionSeen,
  target: RegionSeen,
  view: View,
): string | undefined {
  const { id, namespace } = source.descriptor
  if (id === target.descriptor.id) return 'a region does not merge with itself'
  if (!areAdjacent(source.descriptor, target.descriptor)) {
    return `region ${id} and region ${target.descriptor.id} are no neighbours of one namespace`
  }
  const record = view.picture.namespaceOf(namespace)
  if (record?.namespace.mode !== 'strong') return 'regions of an eventual namespace do not merge'
  if (record.change !== undefined) return 'the mode of their namespace is changing'
  return underWay(source, view) ?? underWay(target, view)
}

/** What a region's leader says of its work in the last second. */
export function takeWork(
  { regions }: Picture,
  { descriptor, writes, reads }: RegionReport,
  { operations }: MergeLimits,
  nowMs: number,
): void {
  const seen = regions.get(descriptor.id)
  if (seen !== undefined && writes + reads >= operations) regions.put({ ...seen, busyMs: nowMs })
}

/** Whoever leads next goes on from this. */
export function beginMerge(
  source: RegionId,
  target: RegionId,
  why: Pick<MergeRecord, 'rule' | 'reason' | 'sinceMs'>,
  view: View,
): MergeRecord {
  const record: MergeRecord = { source, target, ...why, burial: undefined }
  view.picture.put({ of: 'merge', id: source, now: record })
  return record
}

/** Nothing is left of any member of the source. Who was removed before, and missed the word, is told when it asks. */
export function endMerge({ source, burial }: MergeRecord, picture: Picture): void {
  picture.put({ of: 'merge', id: source, now: undefined })
  if (burial === undefined) return
  const { namespace } = burial.source
  picture.put({ of: 'merged', id: source, now: { namespace } })
  const [oldest] = picture.merged.keys()
  if (oldest === undefined || picture.merged.size <= MERGED_MAX) return
  picture.put({ of: 'merged', id: oldest, now: undefined })
}

function underWay({ descriptor }: RegionSeen, view: View): string | undefined {
  const { id } = descriptor
  const merging = view.picture.mergeOf(id)
  if (merging !== undefined) {
    return `region ${merging.source} is merged into region ${merging.target} already`
  }
  const move = view.picture.moves.get(id)
  return move && `region ${id} is being moved: ${move.rule}, ${move.reason}`
}

function intoNeighbour(seen: RegionSeen, view: View): Wish | undefined {
  for (const target of view.picture.regions.neighbours(seen.descriptor)) {
    if (!isLighter(seen, target) || heldBack(target, view) !== undefined) continue
    if (mergeObstacle(seen, target, view) !== undefined) continue
    const { id } = target.descriptor
    return { want: 'merge', into: id, reason: `it is small, and so is region ${id} beside it` }
  }
  return undefined
}

/** Of two that are alike, the newer one goes. */
const isLighter = (a: RegionSeen, b: RegionSeen): boolean =>
  a.bytes < b.bytes || (a.bytes === b.bytes && a.descriptor.id > b.descriptor.id)

function heldBack(seen: RegionSeen, view: View): string | undefined {
  const { bytes, keys, restMs } = view.limits.merge
  const { descriptor, leader, heardMs } = seen
  if (leader === undefined || heardMs === undefined) return 'its leader has not been heard of'
  if (seen.bytes >= bytes || seen.keys >= keys) return 'it is not small'
  if (view.restedFor(seen) < restMs) return 'its range changed, or it was busy, not long ago'
  if (!descriptor.peers.every((peer) => view.isLive(peer)))
    return 'not all of its replicas are live'
  return undefined
}
