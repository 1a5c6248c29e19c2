/**
 * The sizes of slices on simulated nodes. A slice is the part of a large request that an actor
 * handles in one input. This file also derives from those sizes the bound on one input's work,
 * which work.ts checks.
 */

import type { GroupLimits } from '../../../src/actors/options.ts'
import type { WorkloadSpec } from '../faults/schedule.ts'
import type { Work } from './work.ts'

/** Tiny, so that ordinary requests take several slices. */
const SLICE = { rows: 16, bytes: 4096 } as const

export const SHARD_SLICES = { page: SLICE } as const
export const REGION_SLICES = {
  pageRows: SLICE.rows,
  versionCacheBytes: SLICE.bytes,
  // The cache holds about half of the usual workload's rows, so that it evicts.
  scanCacheBytes: 8 * SLICE.bytes,
  verifiesScanCache: true,
  // Most puts of the workloads are longer, but the shortest ones and the deletes are not.
  largeValueBytes: 14,
  trimLog: { minBytes: SLICE.bytes, intervalMs: 2000 },
} as const
export const RAFT_SLICES = {
  maxReadyReads: SLICE.rows,
  maxApplyBytes: SLICE.bytes / 4,
  maxAppendBytes: SLICE.bytes / 2,
  maxInflightBytes: SLICE.bytes,
} as const

/** Automatic compaction keeps at least this many revisions. */
export const KEEP_REVISIONS = 200

/** The seed selects one. With the first, even a transaction of two puts takes two slices. */
export const KV_SLICES: readonly Partial<GroupLimits>[] = [
  { sliceWork: 16, pagePairs: 2, pageBytes: 512 },
  { sliceWork: 48, pagePairs: 4, pageBytes: 4096 },
  { sliceWork: 256, pagePairs: SLICE.rows, pageBytes: SLICE.bytes },
]

/**
 * One input may work for several parties, such as all followers, clients or watchers, and may
 * handle the same bytes more than once, for example to log and to send them.
 */
const SLICES_PER_INPUT = 32

export function workBound({ keys, valueBytes }: WorkloadSpec): Work {
  const items = SLICES_PER_INPUT * SLICE.rows
  // A slice holds at least one log entry, which may write every key of the workload.
  const bytes = SLICES_PER_INPUT * Math.max(SLICE.bytes, keys * valueBytes)
  // A visit costs one unit of `sliceWork`, and an input may run a slice of a command and one of a
  // read.
  const visited = Math.max(items, 2 * Math.max(...KV_SLICES.map(({ sliceWork = 0 }) => sliceWork)))
  return { read: items, written: items, sent: items, visited, bytes }
}
