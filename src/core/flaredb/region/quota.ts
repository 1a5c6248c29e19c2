/**
 * What a namespace may hold, as its regions know it: the limits, and what the driver last counted. A region
 * refuses what would grow it once either the whole namespace, or the region alone, holds that much. So several
 * regions together may go beyond by what they take until the driver's next word; one region alone by one write.
 */

import type { Size } from './entry.ts'
import type { NamespaceId, RegionCommand, RegionRefusal } from './types.ts'

/** Of one measure; `max` 0: no limit. */
export interface Measure {
  readonly max: number
  readonly used: number
}

export interface Allowance {
  readonly namespace: NamespaceId
  readonly name: string
  readonly bytes: Measure
  /** Counts versions: what was overwritten or deleted counts until it is collected. */
  readonly keys: Measure
}

/** Why a region of this size may not grow; undefined: it may. */
export function overQuota(allowance: Allowance, size: Size): RegionRefusal | undefined {
  const { name, bytes, keys } = allowance
  if (isFull(bytes, size.bytes)) return refused(name, 'bytes', bytes)
  return isFull(keys, size.rows) ? refused(name, 'keys', keys) : undefined
}

/** Whether a command puts something: deletes go on, and transactions end, however full it is. */
export function puts(command: RegionCommand): boolean {
  if (command.op === 'write') return command.ops.some(({ action }) => action === 'put')
  if (command.op !== 'prewrite') return false
  return command.mutations.some(({ action }) => action === 'put' || action === 'insert')
}

const isFull = ({ max, used }: Measure, own: number): boolean =>
  max > 0 && Math.max(used, own) >= max

const refused = (namespace: string, limit: 'bytes' | 'keys', { max }: Measure): RegionRefusal => ({
  reason: 'quota',
  namespace,
  limit,
  max,
})
