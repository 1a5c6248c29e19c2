/**
 * Decides when the garbage in value files is collected, and in which files. `collector.ts` does the
 * work, in *passes*.
 *
 * A pass has two costs. It reads every pointer of the area, however little garbage there is. So it
 * waits until there is much garbage, or until much time has passed. And it moves the live values of
 * each file that it removes. So it chooses the files by their *live share*:
 *
 *     below 1/3     The file is always removed.
 *     below 3/4     It is *deferred* while values are dying quickly, because fewer will have to move
 *                   later. It is removed once they have stopped, or if the disk is filling up.
 *     below 15/16   It is *costly*, and is removed only if the garbage exceeds the disk's room.
 *     above         It stays.
 *
 * The disk's *room* is the free space that clients' writes may still use.
 */

import type { CollectorProgress } from './progress.ts'

export interface CollectionLimits {
  readonly segmentBytes: number
  /** Less garbage than this is not worth a pass. */
  readonly reclaimBytes: number
  /** A small amount of garbage is collected only after at least this long without a pass. */
  readonly quietMs: number
}

/** The garbage that the last pass has left. */
type Leftovers = Pick<CollectorProgress, 'deferredBytes' | 'costlyBytes'>

export interface Situation extends Leftovers {
  /** About how many bytes of values were freed since the last pass began. */
  readonly newBytes: number
  /** The size of the area in LevelDB, all of which a pass reads. */
  readonly rowBytes: number
  /** The free space that clients' writes may still use, which is negative on a full disk. */
  readonly roomBytes: number
  /** The time since the last pass, or since the shard started. */
  readonly elapsedMs: number
  /** Whether the shard has yet to run a pass since it started. */
  readonly isFirst: boolean
}

export interface FileUse {
  readonly segment: number
  readonly size: number
  readonly liveBytes: number
}

/** A pass is due once the new garbage is this many times the bytes that the pass would read. */
const GARBAGE_PER_ROW_BYTE = 4
/**
 * With less garbage, a pass waits one millisecond for this many bytes that it would read. If it
 * would read more than it can free, it waits longer in proportion, so that a trickle of overwrites
 * does not keep a large node scanning.
 */
const ROW_BYTES_PER_MS = 512
/** The disk counts as filling up once the garbage exceeds this share of its room. */
const TOLERATED_ROOM_SHARE = 1 / 8

/** The upper limits of the live shares in the table above. */
const LIVE_SHARE = { removed: 1 / 3, deferred: 3 / 4, costly: 15 / 16 }
/**
 * Whatever its live share, a file is merged if its live bytes are below this share of a full one.
 */
const MIN_SIZE_SHARE = 1 / 8

/** Returns the kind of pass that is due, if any. */
export function duePass(
  situation: Situation,
  { reclaimBytes, quietMs }: CollectionLimits,
): { readonly mayDefer: boolean } | undefined {
  const { newBytes, deferredBytes, costlyBytes, rowBytes, roomBytes, elapsedMs } = situation
  const exceeds = (bytes: number, limit: number): boolean => bytes >= Math.max(reclaimBytes, limit)
  const toleratedBytes = roomBytes * TOLERATED_ROOM_SHARE
  if (exceeds(newBytes, Math.min(GARBAGE_PER_ROW_BYTE * rowBytes, toleratedBytes)))
    return { mayDefer: true }
  const hasWaited = elapsedMs >= Math.max(quietMs, waitMsOf(situation))
  const isDue =
    (hasWaited && exceeds(newBytes + deferredBytes, 0)) ||
    exceeds(deferredBytes, toleratedBytes) ||
    // A pass leaves as much costly garbage as there is room, so a lower limit would repeat it.
    exceeds(costlyBytes, 2 * roomBytes)
  return isDue ? { mayDefer: false } : undefined
}

/** Returns how long the size of the area makes a pass wait. */
function waitMsOf({ newBytes, deferredBytes, rowBytes, isFirst }: Situation): number {
  const periods = Math.max(1, rowBytes / Math.max(1, newBytes + deferredBytes))
  // The last pass of an earlier run may be long ago. If each start began the wait again, a large
  // node that often restarts would never collect a small share of garbage.
  return ((periods - Number(isFirst)) * rowBytes) / ROW_BYTES_PER_MS
}

/** Returns the files to remove, with the emptiest first, and the garbage that the others keep. */
export function chooseFiles(
  files: readonly FileUse[],
  { mayDefer, roomBytes }: { readonly mayDefer: boolean; readonly roomBytes: number },
  { segmentBytes }: Pick<CollectionLimits, 'segmentBytes'>,
): Leftovers & { readonly chosen: FileUse[] } {
  const result = { chosen: [] as FileUse[], deferredBytes: 0, costlyBytes: 0 }
  let remainingBytes = files.reduce((sum, file) => sum + garbageOf(file), 0)
  const maxLiveShare = (): number => {
    if (remainingBytes > roomBytes) return LIVE_SHARE.costly
    const isDeferring = mayDefer && remainingBytes <= roomBytes * TOLERATED_ROOM_SHARE
    return isDeferring ? LIVE_SHARE.removed : LIVE_SHARE.deferred
  }
  for (const file of files.toSorted((a, b) => liveShareOf(a) - liveShareOf(b))) {
    const share = liveShareOf(file)
    if (share < maxLiveShare() || file.liveBytes < segmentBytes * MIN_SIZE_SHARE) {
      result.chosen.push(file)
      remainingBytes -= garbageOf(file)
    } else if (share < LIVE_SHARE.deferred) result.deferredBytes += garbageOf(file)
    else if (share < LIVE_SHARE.costly) result.costlyBytes += garbageOf(file)
  }
  return result
}

/** A file that has lost its end can be shorter than its live values. */
const garbageOf = ({ size, liveBytes }: FileUse): number => Math.max(0, size - liveBytes)

const liveShareOf = ({ size, liveBytes }: FileUse): number => liveBytes / Math.max(1, size)
