/** Schemas of the values that flow from a group through its watch hub to the watch servers. */

import { count, type Infer, int, list, type Schema, struct } from '../../../base/schema.ts'
import type { WatchStatus } from '../../../core/chainfire/watch/types.ts'
import { event } from '../schemas.ts'

/** A revision is never split and may delete every key. This is the capacity of the key index. */
export const MAX_EVENTS = 1 << 24
const MAX_REVISIONS = 1 << 16

const appliedRevision = struct({ revision: count, events: list(event, MAX_EVENTS) })
export type AppliedRevision = Infer<typeof appliedRevision>

export const appliedRevisions = list(appliedRevision, MAX_REVISIONS)

export const watchStatus: Schema<WatchStatus> = struct({
  revision: count,
  compactRevision: int,
  term: count,
})
