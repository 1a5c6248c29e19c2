/** The timestamp oracle's window in a cluster that succeeds another. */

import { type WindowRecord, windowRecord } from '../../actors/flaredb/system-records.ts'
import type { Bytes } from '../../base/bytes.ts'

export interface TimestampBump {
  /** Unix time. */
  readonly nowMs: number
  /** Timestamps resume this long after `nowMs`, or after the latest one that is known. */
  readonly bumpMs: number
}

/**
 * The old oracle ran at most one window ahead of the clock. The floor of cluster time stays as it is,
 * because raising it would expire keys early.
 *
 * @param latestMs The physical time of the latest timestamp in the data.
 */
export function windowAfter(
  stored: Bytes | undefined,
  latestMs: number,
  { nowMs, bumpMs }: TimestampBump,
): WindowRecord {
  const { endMs = 0, timeMs = 0 } = stored === undefined ? {} : windowRecord.decode(stored)
  return { endMs: Math.max(endMs, nowMs, latestMs + 1) + bumpMs, timeMs }
}
