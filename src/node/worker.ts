/** The entry points of a worker thread, which runs one shard. */

import type { WorkerTask } from '../runtime/threads/deps.ts'
import { runWorkerShard } from '../runtime/threads/worker-shard.ts'
import { followLinks } from './cluster/link-channel.ts'
import { followRoster } from './cluster/roster-channel.ts'
import { setUpListenerThread } from './listener-thread.ts'
import type { NodeSpec } from './spec.ts'
import { setUpThread } from './thread.ts'

export const runShard = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, ({ config, shard }) => {
    const spec = config as NodeSpec
    return setUpThread(spec, shard, followRoster(spec), followLinks(spec))
  })

export const runListener = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, ({ config, shard }) => {
    const spec = config as NodeSpec
    return setUpListenerThread(spec, shard, followRoster(spec))
  })
