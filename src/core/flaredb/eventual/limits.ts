/** Size limits and intervals of eventual replication. */

/** Timestamps further ahead of cluster time than this are rejected. */
export const MAX_CLOCK_SKEW_MS = 500
/** How far ahead of the hybrid logical clock its persisted bound is set. */
export const BOUND_AHEAD_MS = 250

/** Operations per write request. All those of one call may be in one region. */
export const MAX_EVENTUAL_OPS = 10_240

/** The size of each of the two generations of `RecentTimestamps`. */
export const RECENT_GENERATION_SIZE = 4096

/** Unacknowledged rows. A replica that falls further behind is repaired by anti-entropy. */
export const MAX_OUTBOX_BYTES = 4 * 1024 * 1024
/** The size of one push or fetch. */
export const MAX_BLOCK_BYTES = 256 * 1024
export const MAX_BLOCK_ROWS = 4096

/** Rows per range hash. */
export const RANGE_ROWS = 128
/** The initiator's page size. The responder reads up to twice as much. */
export const COMPARE_ROWS = 1024
export const COMPARE_BYTES = 512 * 1024
export const MAX_FETCH_KEYS = 1024

/** Between anti-entropy sessions with a replica that is not known to be behind. */
export const REPAIR_INTERVAL_MS = 600_000
/** The initial and maximum backoff after a failed session. */
export const REPAIR_BACKOFF_MS = 500
export const MAX_REPAIR_BACKOFF_MS = 15_000
/** Spreads out the sessions of many regions that need repair at once. */
export const REPAIR_JITTER_MS = 1000
