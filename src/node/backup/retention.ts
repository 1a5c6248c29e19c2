/**
 * Decides which of a cluster's files in a destination a node deletes after it has taken a backup.
 *
 * `earlier` always has the files that the destination listed *before* that backup began, oldest
 * first. If two nodes take backups at the same time, neither therefore deletes the other's.
 */

import type { BackupFile } from './names.ts'

/**
 * Returns what a new good backup has made unnecessary, whichever node has taken it. The new backup
 * is one of the `keep`. Files with later names are from a clock that was wrong. They are counted
 * separately, or they would displace all backups of the present.
 */
export function outdatedByGood(
  earlier: readonly BackupFile[],
  startedMs: number,
  keep: number,
): BackupFile[] {
  const good = earlier.filter(({ state }) => state === 'good')
  const past = good.filter((file) => file.startedMs <= startedMs)
  const surplus = (files: BackupFile[]) => files.slice(0, Math.max(0, files.length - (keep - 1)))
  const old = surplus(past)
  const oldestKeptMs = past[old.length]?.startedMs ?? startedMs
  const others = earlier.filter((file) => file.state !== 'good' && file.startedMs < oldestKeptMs)
  return [...old, ...surplus(good.slice(past.length)), ...others]
}

/**
 * Returns the files of `node` in one state that its next such file makes unnecessary. The node's
 * first one since the last good backup stays: an incomplete one, because more nodes may have been
 * up then, and an unchecked one, because it may be the last before the loss of the majority. The
 * files of other nodes stay too, because those may have reached other replicas.
 */
export function outdatedByAttempt(
  earlier: readonly BackupFile[],
  { node, state }: Pick<BackupFile, 'node' | 'state'>,
  lastGoodMs: number,
): BackupFile[] {
  const own = earlier.filter((file) => file.state === state && file.node === node)
  const first = own.find(({ startedMs }) => startedMs > lastGoodMs)
  return own.filter((file) => file !== first)
}
