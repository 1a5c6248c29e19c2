import type { RegionEpoch } from './types.ts'

/**
 * Which epoch numbers a request must match: `version` for `data`, `confVer` for `peers`, both for
 * `split` (and merges), and neither for `none` (log compaction, leader transfer).
 */
export type EpochUse = 'data' | 'peers' | 'split' | 'none'

/** `ahead`: the caller has seen a change that this replica has not applied yet. */
export type EpochCheck = 'ok' | 'stale' | 'ahead'

const CHECKS: Readonly<Record<EpochUse, { readonly version: boolean; readonly confVer: boolean }>> =
  {
    data: { version: true, confVer: false },
    peers: { version: false, confVer: true },
    split: { version: true, confVer: true },
    none: { version: false, confVer: false },
  }

export function checkEpoch(current: RegionEpoch, requested: RegionEpoch, use: EpochUse): EpochCheck {
  const { version, confVer } = CHECKS[use]
  const stale =
    (version && requested.version < current.version) || (confVer && requested.confVer < current.confVer)
  if (stale) return 'stale'
  const ahead =
    (version && requested.version > current.version) || (confVer && requested.confVer > current.confVer)
  return ahead ? 'ahead' : 'ok'
}

/** All resulting regions get this epoch, so each supersedes the parent. */
export const epochAfterSplit = (epoch: RegionEpoch, newRegions: number): RegionEpoch => ({
  version: epoch.version + newRegions,
  confVer: epoch.confVer,
})

/**
 * Raises both numbers, which invalidates pending writes and configuration changes of a merge
 * source.
 */
export const epochAfterSeal = (epoch: RegionEpoch): RegionEpoch => ({
  version: epoch.version + 1,
  confVer: epoch.confVer + 1,
})

/** Supersedes the epochs of both regions in every cache. */
export const epochAfterMerge = (target: RegionEpoch, source: RegionEpoch): RegionEpoch => ({
  version: Math.max(target.version, source.version) + 1,
  confVer: target.confVer,
})

/** Ensures that a merge prepared under the previous epoch can never commit. */
export const epochAfterMergeAbort = ({ version, confVer }: RegionEpoch): RegionEpoch => ({
  version: version + 1,
  confVer,
})

export const sameEpoch = (a: RegionEpoch, b: RegionEpoch): boolean =>
  a.version === b.version && a.confVer === b.confVer

export const epochAfterConfChange = (epoch: RegionEpoch): RegionEpoch => ({
  version: epoch.version,
  confVer: epoch.confVer + 1,
})

/** Whether either number of `a` is higher than that of `b`. */
export const isNewerEpoch = (a: RegionEpoch, b: RegionEpoch): boolean =>
  a.version > b.version || a.confVer > b.confVer
