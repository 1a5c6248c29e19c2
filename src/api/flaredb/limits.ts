/** What one client may ask of FlareDB at once. Keys, values and bytes of a write have the regions' own limits. */

import { HOLD_MS_MAX } from '../../core/flaredb/placement/safe-point.ts'

export const BATCH_MAX = 10_240
export const GET_MAX = 1024
export const SCAN_DEFAULT = 100
export const SCAN_MAX = 10_240
export const DELETE_RANGE_MAX = 10_240
export const REGIONS_MAX = 1024
export const SPLIT_KEYS_MAX = 255
export const WATCH_PROGRESS_MS = 1000
export const WATCH_PROGRESS_MS_MIN = 100
export const WATCH_PROGRESS_MS_MAX = 10_000
export const WATCH_HOLD_MS_MAX = HOLD_MS_MAX
/** A request for more timestamps is a bulk request: it needs a permission, and each thread serves one at a time. */
export const TIMESTAMPS_BULK_ABOVE = 1024
export const TIMESTAMPS_BULK_WAITING_MAX = 64
