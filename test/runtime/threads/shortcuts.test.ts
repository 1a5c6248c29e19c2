/** Both ends of a shortcut in one thread, with a relay that the test holds. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { Socket } from 'node:net'
import { dirname } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ShortcutMessage } from '../../../src/runtime/threads/protocol.ts'
import { Shortcuts } from '../../../src/runtime/threads/shortcuts.ts'

const [WORKER, USER] = [1, 2]

async function until(isDone: () => boolean): Promise<void> {
  while (!isDone()) await sleep(1)
}

function endOf(shard: number, onRelay: (message: ShortcutMessage) => void = () => {}) {
  const relayed: ShortcutMessage[] = []
  const received: number[] = []
  const relay = (message: ShortcutMessage): void => {
    relayed.push(message)
    onRelay(message)
  }
  const shortcuts = new Shortcuts(shard, relay, (batch) => received.push(...batch))
  const post = (byte: number) =>
    shortcuts.post({ type: 'batch', shard: WORKER + USER - shard, batch: Uint8Array.of(byte) })
  return { shortcuts, relayed, received, post }
}

/** Returns a function that closes all sockets of the test. */
function trackSockets(t: TestContext): () => void {
  const connects = t.mock.method(Socket.prototype, 'connect')
  const close = (): void => {
    for (const call of connects.mock.calls) (call.this as Socket).destroy()
  }
  t.after(close)
  return close
}

async function offerTo(worker: ReturnType<typeof endOf>) {
  const user = endOf(USER, (message) => worker.shortcuts.onMessage(message))
  await user.shortcuts.offer(1)
  await until(() => worker.relayed.at(-1)?.path === user.relayed[0]?.path)
  return user
}

test("a worker's batches wait for its last relayed message, and no file is left", async (t) => {
  trackSockets(t)
  const worker = endOf(WORKER)
  assert.equal(worker.post(0), false)
  const user = await offerTo(worker)
  const [taken = assert.fail()] = worker.relayed
  assert.ok(worker.post(1) && user.post(2) && !existsSync(dirname(taken.path)))
  user.shortcuts.onMessage({ ...taken, path: 'that of an earlier process' })
  await until(() => worker.received.length > 0)
  await sleep(20)
  assert.deepEqual([worker.received, user.received], [[2], []])
  user.shortcuts.onMessage(taken)
  await until(() => user.received.length > 0)
})

test('a worker sends to the newest process, hears a retired one, and relays after its end', async (t) => {
  const closeAll = trackSockets(t)
  const worker = endOf(WORKER)
  const [old, next] = [await offerTo(worker), await offerTo(worker)]
  for (const message of worker.relayed)
    for (const user of [old, next]) user.shortcuts.onMessage(message)
  assert.ok(old.post(1) && worker.post(2))
  await until(() => worker.received.length + next.received.length === 2)
  assert.deepEqual([worker.received, old.received, next.received], [[1], [], [2]])
  worker.shortcuts.onMessage({
    type: 'shortcut',
    shard: WORKER,
    from: USER,
    path: '',
    isTaken: false,
  })
  assert.equal(worker.post(3), false)
  closeAll()
  await until(() => !next.post(4))
})

test('a user thread starts without a worker that does not answer', async () => {
  const user = endOf(USER)
  await user.shortcuts.offer(1)
  assert.deepEqual(
    [user.post(1), existsSync(dirname(user.relayed[0]?.path ?? '/'))],
    [false, false],
  )
})
