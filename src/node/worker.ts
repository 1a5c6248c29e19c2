/** The entry point of a worker thread, which runs one shard. */

import { ActivitySlot } from '../runtime/threads/activity-slot.ts'
import type { WorkerTask } from '../runtime/threads/deps.ts'
import { runWorkerShard } from '../runtime/threads/worker-shard.ts'
import { loadActors } from './actors/load.ts'
import { followRoster } from './cluster/roster-channel.ts'
import type { NodeSpec } from './spec.ts'
import { setUpThread } from './thread.ts'

export const runShard = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, async ({ config, shard, activity }) => {
    const spec = config as NodeSpec
    const user = { actors: await loadActors(spec.actorFiles), slot: new ActivitySlot(activity) }
    return setUpThread(spec, shard, followRoster(spec), user)
  })
