/** The entry point of a worker thread, which runs one shard. */

import type { WorkerTask } from '../runtime/threads/deps.ts'
import { runWorkerShard } from '../runtime/threads/worker-shard.ts'
import { followRoster } from './cluster/roster-channel.ts'
import type { NodeSpec } from './spec.ts'
import { setUpThread } from './thread.ts'

export const runShard = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, ({ config, shard }) => {
    const spec = config as NodeSpec
    return setUpThread(spec, shard, followRoster(spec))
  })
