/** Mutants of the handling of stalled disks, idle partitions and wall clock errors. */

import { edit, type Mutant } from './mutant.ts'

export const STALL_MUTANTS: readonly Mutant[] = [
  {
    name: 'stalled-leader-stays',
    schedule: 'sim/schedules/stalled-disk.yaml',
    breaks: 'a leader whose disk stalls steps down',
    edits: [edit('core/raft/leader.ts', 'const STALL_TIMEOUTS = 2', 'const STALL_TIMEOUTS = 200')],
  },
  {
    name: 'idle-leader-stays',
    schedule: 'sim/schedules/idle-partition.yaml',
    breaks: 'a quiescent leader wakes when it loses its quorum',
    edits: [edit('core/raft/quiescence.ts', '!reachesQuorum(core, input.peer)', 'false')],
  },
  {
    name: 'time-stands-still',
    breaks: 'cluster time keeps advancing after a wall clock that was ahead is corrected',
    edits: [
      edit(
        'core/flaredb/clock/cluster-time.ts',
        'Math.max(medianMs, this.floorMs(nowMs))',
        'medianMs',
      ),
    ],
    suite: 'flare',
  },
]
