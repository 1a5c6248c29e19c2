import type { Size } from './entry.ts'
import type { NamespaceId, RegionCommand, RegionError } from './types.ts'

/** A `max` of 0 means unlimited. */
export interface QuotaUsage {
  readonly max: number
  readonly used: number
}

/**
 * A namespace's limits, and its usage as last counted by the placement driver. A region rejects
 * puts once the namespace or the region alone reaches a limit. A namespace can overshoot by what
 * its regions accept before the next update, and a single region by one write.
 */
export interface Quota {
  readonly namespace: NamespaceId
  readonly name: string
  readonly bytes: QuotaUsage
  /** Counts versions, so overwritten and deleted keys count until GC. */
  readonly keys: QuotaUsage
}

/** Returns a quota error if a region of this size may not grow. */
export function checkQuota(quota: Quota, size: Size): RegionError | undefined {
  const { name, bytes, keys } = quota
  if (isFull(bytes, size.bytes)) return quotaError(name, 'bytes', bytes)
  return isFull(keys, size.rows) ? quotaError(name, 'keys', keys) : undefined
}

/** Only puts are subject to quotas. Deletes, commits and rollbacks always proceed. */
export function containsPut(command: RegionCommand): boolean {
  if (command.op === 'write') return command.ops.some(({ action }) => action === 'put')
  if (command.op !== 'prewrite') return false
  return command.mutations.some(({ action }) => action === 'put' || action === 'insert')
}

const isFull = ({ max, used }: QuotaUsage, regionUsage: number): boolean =>
  max > 0 && Math.max(used, regionUsage) >= max

const quotaError = (namespace: string, limit: 'bytes' | 'keys', { max }: QuotaUsage): RegionError => ({
  reason: 'quota',
  namespace,
  limit,
  max,
})
