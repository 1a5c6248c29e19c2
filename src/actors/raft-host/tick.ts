/** The tick that an actor gives its Raft machine. */

import type { RaftInput } from '../../core/raft/types.ts'
import type { Context } from '../../runtime/actor.ts'

/** Carries the age of the shard's write in flight: a leader whose disk stalls steps down. */
export const raftTick = ({ diskWaitMs }: Context, tickMs: number): RaftInput => ({
  type: 'tick',
  diskWaitTicks: Math.floor(diskWaitMs / tickMs),
})
