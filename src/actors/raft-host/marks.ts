/** Raft's marks count for the simulator. Those that an operator must know of are logged too. */

import type { RaftMark } from '../../core/raft/types.ts'
import type { Context } from '../../runtime/actor.ts'

const WARNINGS: Partial<Record<RaftMark, string>> = {
  'raft.disk-stalled': 'leader steps down because its disk has stalled',
  'raft.log-lost': 'acknowledged entries are missing from the log; fetching them from the leader',
}

export function reportMark(name: RaftMark, context: Context): void {
  context.mark(name)
  const warning = WARNINGS[name]
  if (warning !== undefined) context.log.warn({}, warning)
}
