/** Where eventual replication stops taking more, and how often it looks. */

/** Stamps may run ahead of a node's date by this much; beyond it they are refused. */
export const FUTURE_MS_MAX = 500
/** How far ahead of what was stamped the bound on disk is set. */
export const BOUND_AHEAD_MS = 250

/** Keys of one write. */
export const OPS_MAX = 4096

/** Latest stamps that a replica knows without reading: twice this. */
export const RECENT_KEPT = 4096

/** What waits for replicas that have not confirmed it; who is further back is compared with. */
export const OUTBOX_BYTES_MAX = 4 * 1024 * 1024
/** Of one push, or of rows that are fetched. */
export const BLOCK_BYTES_MAX = 256 * 1024
export const BLOCK_ROWS_MAX = 4096

/** Rows behind one hash. */
export const RANGE_ROWS = 128
/** Of one page that is compared, by the asker; the answerer looks at twice as much. */
export const COMPARE_ROWS = 4096
export const COMPARE_BYTES = 512 * 1024
/** Keys fetched at once. */
export const FETCH_KEYS_MAX = 1024

/** Between comparisons of replicas of which nothing is known to be amiss. */
export const ROUND_MS = 600_000
/** After a failed one, growing. */
export const ROUND_AGAIN_MS = 500
export const ROUND_AGAIN_MS_MAX = 15_000
/** Drawn from this much when many regions have reason to compare at once. */
export const ROUND_SPREAD_MS = 1000
