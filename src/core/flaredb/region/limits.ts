/** The fixed limits of a region, and namespace quotas. */

import { count, type Infer, struct, text } from '../../../base/schema.ts'
import type { Size } from './types.ts'
import { MAX_NAME_LENGTH, namespace, type RegionCommand, type RegionError } from './types.ts'

/** The API rejects longer keys and values. */
export const MAX_KEY_BYTES = 8 * 1024
export const MAX_VALUE_BYTES = 1024 * 1024
/** Total key and value bytes of one atomic write or one prewrite. */
export const MAX_WRITE_BYTES = 1536 * 1024
/**
 * The same in the reserved namespace. With its rows' headers, such a write still fits in a log
 * entry.
 */
export const MAX_RESERVED_WRITE_BYTES = 3840 * 1024

/** Commands waiting for latches, reads or the log. */
export const MAX_TASKS = 8192
export const MAX_TASK_BYTES = 32 * 1024 * 1024
export const MAX_WAITERS_PER_KEY = 512
/**
 * Commands that wait for locks, and reserved keys. Well below the limits above, so commits get in.
 */
export const MAX_WAIT_BYTES = 8 * 1024 * 1024
export const MAX_LOCK_WAIT_MS = 1000
export const MAX_RESERVATION_MS = 5000
/** Locks are held in memory together with their values. */
export const MAX_LOCK_BYTES = 16 * 1024 * 1024
export const MAX_LOCKS_PER_REPLY = 128
/**
 * How long GC keeps a primary's commit record below the safe point. This is only a margin for
 * reports of locks that arrive late: a region that is unreachable holds back the safe point itself
 * (`placement/safe-point.ts`).
 */
export const COMMIT_RECORD_RETENTION_MS = 60 * 60 * 1000
export const MAX_LOCK_TTL_MS = 60 * 60 * 1000

/** Limits of one page of results. */
export const MAX_PAGE_ROWS = 10_240
export const MAX_PAGE_BYTES = 1024 * 1024
/**
 * A page ends at the next key boundary after skipping this many versions. That must take much less
 * time than the router allows for one attempt.
 */
export const MAX_PAGE_VERSIONS = 8192

/** Limits of the change buffer and of one page of changes. */
export const MAX_BUFFERED_CHANGES = 4096
export const MAX_BUFFERED_CHANGE_BYTES = 2 * 1024 * 1024
export const MAX_FEED_ROWS = 4096
export const MAX_FEED_BYTES = 256 * 1024
/** Change feed long polls that one region holds. */
export const MAX_FEED_POLLS = 256

/** Sessions per region, and results per session. */
export const MAX_SESSIONS = 1024
export const SESSION_WINDOW = 128
/**
 * A session's results of batches. A batch has one for each region that it wrote, and those regions
 * may have merged.
 */
export const MAX_BATCH_RESULTS = 4 * SESSION_WINDOW

/** Peers that are announced but not yet in the configuration. */
export const MAX_ANNOUNCED_PEERS = 8

/** A `max` of 0 means unlimited. */
export interface QuotaUsage extends Infer<typeof quotaUsage> {}
const quotaUsage = struct({ max: count, used: count })

/**
 * A namespace's limits, and its usage as last counted by the placement driver. A region rejects
 * puts once the namespace or the region alone reaches a limit. A namespace can overshoot by what
 * its regions accept before the next update, and a single region by one write.
 */
export interface Quota extends Infer<typeof quota> {}
export const quota = struct({
  namespace,
  name: text(MAX_NAME_LENGTH),
  bytes: quotaUsage,
  /** Counts versions, so overwritten and deleted keys count until GC. */
  keys: quotaUsage,
})

/** Returns a quota error if a region of this size may not grow. */
export function checkQuota(quota: Quota, size: Size): RegionError | undefined {
  const { name, bytes, keys } = quota
  if (isFull(bytes, size.bytes)) return quotaError(name, 'bytes', bytes)
  return isFull(keys, size.rows) ? quotaError(name, 'keys', keys) : undefined
}

/** Returns the part of a region's size that counts towards its quota. Both sizes are estimates. */
export const withoutTombstones = (size: Size, tombstones: Size | undefined): Size => ({
  rows: Math.max(0, size.rows - (tombstones?.rows ?? 0)),
  bytes: Math.max(0, size.bytes - (tombstones?.bytes ?? 0)),
})

/** Only puts are subject to quotas. Deletes, commits and rollbacks always proceed. */
export function containsPut(command: RegionCommand): boolean {
  if (command.op === 'write') return command.ops.some(({ action }) => action === 'put')
  if (command.op !== 'prewrite') return false
  return command.mutations.some(({ action }) => action === 'put' || action === 'insert')
}

const isFull = ({ max, used }: QuotaUsage, regionUsage: number): boolean =>
  max > 0 && Math.max(used, regionUsage) >= max

const quotaError = (
  namespace: string,
  limit: 'bytes' | 'keys',
  { max }: QuotaUsage,
): RegionError => ({
  reason: 'quota',
  namespace,
  limit,
  max,
})
