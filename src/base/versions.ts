/**
 * The *cluster version* selects the formats that members write and send: on disk, on links and in backups.
 * CONTRIBUTING.md explains how to change one.
 */

/** Both ends are included. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** That of Plasma 0.2.0. Every later release restores the backups from this version on. */
export const FIRST_VERSION = 21

/** That of Plasma 0.4. Its additions to formats are written only once the cluster has reached it. */
export const VERSION_0_4 = 23

/** The cluster versions of this build. In a release, `min` is the `max` of the previous minor release. */
export const VERSIONS: VersionRange = { min: 22, max: 23 }

export const overlaps = (a: VersionRange, b: VersionRange): boolean =>
  a.min <= b.max && b.min <= a.max

export const formatVersions = ({ min, max }: VersionRange): string =>
  min === max ? `${min}` : `${min} to ${max}`

/** Why a build with `supported` cannot use `subject`, and the fix. Undefined if it can. */
export function versionMismatch(
  subject: string,
  version: number,
  supported = VERSIONS,
): string | undefined {
  const problem = `${subject} has cluster version ${version}, but this release supports ${formatVersions(supported)}`
  if (version > supported.max) return `${problem}; install a newer release of Plasma`
  if (version >= supported.min) return undefined
  if (version < FIRST_VERSION)
    return `${problem}; it is from before Plasma 0.2.0, and cannot be upgraded`
  return `${problem}; upgrade the cluster to Plasma 0.3.0 first, and run plasma upgrade finalize with that`
}
