/** The entry point of worker threads in the thread tests. */

import { NOOP_LOG, NOOP_METER } from '../../../src/base/ports.ts'
import { FRAMES } from '../../../src/net/frame.ts'
import { askAsync } from '../../../src/runtime/index.ts'
import type { ShardDeps, WorkerTask } from '../../../src/runtime/threads/deps.ts'
import { runWorkerShard } from '../../../src/runtime/threads/worker-shard.ts'
import { openShardStore } from '../../../src/storage/level/open.ts'
import { add, counter, defineCounter, echo, N2, programOf, relay } from './actors.ts'

export interface TestShardConfig {
  readonly directory: string
  readonly counters: readonly string[]
}

export function testShardDeps(config: TestShardConfig, shard = 0): ShardDeps {
  return {
    program: programOf([defineCounter(config.counters), relay, echo], { local: 'plain' }),
    frames: FRAMES,
    log: NOOP_LOG,
    meter: NOOP_METER,
    openStore: () =>
      openShardStore({ directory: config.directory, sync: true, shard, log: NOOP_LOG }),
    onReady: async ({ external, serve }) => {
      serve('ask-n2', () => askAsync(external, counter.ref(N2, 'c0'), add(1), 10_000))
      return async () => {}
    },
    controlHandlers: {
      hang: (ms) => {
        const end = performance.now() + (ms as number)
        while (performance.now() < end);
      },
      'throw-outside': () => {
        setImmediate(() => {
          throw new Error('a bug outside of any actor')
        })
      },
    },
  }
}

export const runShard = (task: WorkerTask): Promise<void> =>
  runWorkerShard(task, () => testShardDeps(task.config as TestShardConfig, task.shard))
