/** The entry point of a worker thread, which runs one shard. */

import { freezeSharedObjects } from '../actors/durable/prototypes.ts'
import { ActivitySlot } from '../runtime/threads/activity-slot.ts'
import type { WorkerTask } from '../runtime/threads/deps.ts'
import { runWorkerShard } from '../runtime/threads/worker-shard.ts'
import { loadActors } from './actors/load.ts'
import { followRoster } from './cluster/roster-channel.ts'
import { loadDeployed } from './deploy/load.ts'
import type { NodeSpec } from './spec.ts'
import { setUpThread } from './thread.ts'

export { beginCheck, checkPage } from './deploy/check.ts'
export { describeDeployed, warmUp } from './deploy/load.ts'

export const runShard = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, async ({ config, shard, activity }) => {
    const spec = config as NodeSpec
    const { durableActors, localActors } = await loadActors(spec.actorFiles)
    const { code } = spec.deployed
    const isUserThread = shard > spec.tree.workers
    const deployed = code && isUserThread ? await loadDeployed(code) : []
    // After the imports, which may install polyfills.
    if (isUserThread) freezeSharedObjects()
    const actors = { localActors, durableActors: [...durableActors, ...deployed] }
    const user = { actors, slot: new ActivitySlot(activity) }
    return setUpThread(spec, shard, followRoster(spec), user)
  })
