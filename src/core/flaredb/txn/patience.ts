const MIN_TTL_MS = 3000
const MAX_TTL_MS = 20_000
const TTL_PER_ROOT_MIB_MS = 6000
const MIB = 1024 * 1024

/** The lock TTL grows with the square root of the transaction's size, as in TiDB. */
export const lockTtlMs = (bytes: number): number =>
  Math.round(
    Math.min(MAX_TTL_MS, Math.max(MIN_TTL_MS, TTL_PER_ROOT_MIB_MS * Math.sqrt(bytes / MIB))),
  )

const LOCK_BACKOFF_MS = 10
const MAX_LOCK_BACKOFF_MS = 400

/** Exponential backoff before checking a live lock again. */
export const lockBackoffMs = (attempts: number): number =>
  Math.min(MAX_LOCK_BACKOFF_MS, LOCK_BACKOFF_MS * 2 ** attempts)

/** About three seconds in total. Giving up breaks deadlocks between transactions. */
export const MAX_LOCK_ATTEMPTS = 12

/** Limits retries when readers push the transaction above its commit timestamp. */
export const MAX_COMMIT_ATTEMPTS = 12
