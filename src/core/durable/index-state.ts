/**
 * What a region knows about its indexes. Its *built* row names those that are complete, and the *generation* that has their entries.
 *
 * After a split in two, the left part keeps the generation. The right part begins an empty one, and until that is built, a search
 * takes its actors' entries from the left part, as they were at the split. Meanwhile the right part stores each removal of an
 * entry. The *split* rows of both tell which indexes can be read in this way. After any other change of its range, a region
 * begins a generation, and a search waits for it.
 */

import type { Bytes, KeyText } from '../../base/bytes.ts'
import { builtRow, splitRow } from './keys.ts'
import { type Built, builtRecord, type Split, splitRecord } from './record.ts'

/** The rows that a region has at its start key. */
export interface IndexState {
  readonly built: Built | undefined
  readonly split: Split | undefined
}

export const indexStateRows = (start: KeyText): KeyText[] => [builtRow(start), splitRow(start)]

export function decodeIndexState(
  start: KeyText,
  read: (row: KeyText) => Bytes | undefined,
): IndexState {
  const [built, split] = indexStateRows(start).map(read)
  return { built: built && builtRecord.decode(built), split: split && splitRecord.decode(split) }
}

/** An empty `to` is unbounded. */
export interface RegionEnd {
  readonly version: number
  readonly to: KeyText
}

export interface HostIndexes {
  /** Those that the host will build and maintain. */
  readonly wanted: readonly string[]
  /** Whether the host's commits leave this index right. */
  isKept(id: string): boolean
  /** No other host has committed since the region began at its start key. */
  readonly isFirst: boolean
}

const isBelow = (a: KeyText, b: KeyText): boolean => a !== '' && (b === '' || a < b)

/** The rows that a new host must store with its first commit. Those that need no change are returned as they are. */
export function stateForHost(stored: IndexState, region: RegionEnd, host: HostIndexes): IndexState {
  const { built, split } = stored
  const { version, to } = region
  const kept = built?.ids.filter(host.isKept) ?? []
  // A build may be left unfinished, and its index then removed from the code.
  const isSame = kept.length === built?.ids.length && host.wanted.every((id) => kept.includes(id))
  const isSwept = isSame && built.isSwept
  if (built?.version === version) {
    const isCurrent = kept.length === built.ids.length && isSwept === built.isSwept
    const isSplitKept = split?.version === version && split.ids.every(host.isKept)
    return {
      built: isCurrent ? built : { ...built, ids: kept, isSwept },
      split: isSplitKept ? split : undefined,
    }
  }
  // With only one change of the epoch, no other region can have had any of its actors.
  if (built?.version === version - 1 && !isBelow(built.to, to)) {
    const hasSplit = built.to !== to
    return {
      built: { ...built, version, to, ids: kept, isSwept: isSwept && !hasSplit },
      split: hasSplit && kept.length > 0 ? { version, isLeft: true, ids: kept } : undefined,
    }
  }
  if (built === undefined && host.wanted.length === 0) return { built, split: undefined }
  return {
    built: { version, to, buildVersion: version, ids: [], isSwept: false },
    split: host.isFirst ? { version, isLeft: false, ids: host.wanted } : undefined,
  }
}

/** How a search can read an index in a region with this epoch version. */
export function roleOfRegion({ built, split }: IndexState, version: number, id: string) {
  const isShared = split?.version === version && split.ids.includes(id)
  if (built?.version !== version) return 'building'
  if (built.ids.includes(id)) return isShared && split.isLeft ? 'left' : 'built'
  return isShared && !split.isLeft ? 'right' : 'building'
}

/** One page of a region's rows of an index. */
export interface RegionRows extends RegionEnd {
  readonly role: ReturnType<typeof roleOfRegion>
  readonly rows: readonly { position: KeyText; actor: KeyText; isRemoved: boolean }[]
}

/** The positions of a region's entries, or undefined if they are not known. `previous` is the region below it. */
export function positionsIn(region: RegionRows, previous: RegionRows | undefined) {
  let { rows } = region
  if (region.role === 'building') return undefined
  if (region.role === 'right') {
    if (previous?.role !== 'left' || previous.version !== region.version) return undefined
    const changed = new Set(rows.map(({ position }) => position))
    const isInherited = ({ position, actor }: RegionRows['rows'][number]): boolean =>
      !isBelow(actor, previous.to) && !changed.has(position)
    rows = [...rows, ...previous.rows.filter(isInherited)]
  }
  return rows.flatMap(({ position, actor, isRemoved }) =>
    isRemoved || !isBelow(actor, region.to) ? [] : position,
  )
}
