/**
 * Identifies one version of one key. `main` is the store's revision, and `sub` numbers the changes
 * within it from 0. Versions are stored in (main, sub) order.
 */
export interface RevisionId {
  readonly main: number
  readonly sub: number
}

/** The revision of an empty store. The first write has revision 2. */
export const FIRST_REVISION = 1

/** The initial compact revision. As in etcd, compacting at 0 succeeds once. */
export const NEVER_COMPACTED = -1

export function compareRevisions(a: RevisionId, b: RevisionId): number {
  return a.main === b.main ? a.sub - b.sub : a.main - b.main
}
