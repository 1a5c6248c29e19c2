import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NOOP_LOG } from '../../src/base/ports.ts'
import type { ActorProcess } from '../../src/runtime/threads/actor-process.ts'
import type { ShardTask } from '../../src/runtime/threads/protocol.ts'
import { FINISH, UserShard } from '../../src/runtime/threads/user-shard.ts'

/** It is ready at once, and its work never finishes. */
function processOf(residentBytes: number): ActorProcess {
  const process: Partial<ActorProcess> = {
    residentBytes,
    isAlive: true,
    ended: new Promise(() => {}),
    send: () => process.onMessage?.({ type: 'ready' }),
    request: async (name) => (name === FINISH ? new Promise(() => {}) : { ok: true, data: 0 }),
  }
  return process as ActorProcess
}

test('the memory of a user shard includes the processes that it has retired', async () => {
  const shard = new UserShard({
    deps: { createProcess: () => assert.fail(), config() {}, onDeath: () => true },
    shard: 1,
    restart: { delayMs: 1, maxDelayMs: 1, intensity: 1, periodMs: 1 },
    log: NOOP_LOG,
    createTask: () => ({}) as ShardTask,
    onMessage() {},
  })
  for (const bytes of [100, 20]) await shard.replace(processOf(bytes))
  assert.deepEqual([shard.retiredProcesses, shard.residentBytes], [1, 120])
})
