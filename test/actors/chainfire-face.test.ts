/** What a door's writes are when they leave for the group. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chainfireFace } from '../../src/api/chainfire/router/router.ts'
import { groupId, nodeName } from '../../src/base/ids.ts'
import type { Command } from '../../src/core/kv/types.ts'
import type { Message } from '../../src/runtime/message.ts'
import { Outside, type OutsideGate } from '../../src/runtime/outside.ts'
import { encodeCommand } from '../../src/wire/command.ts'
import type { KvWrite } from '../../src/wire/messages/group.ts'
import { put } from '../support/requests.ts'

/** The message in which a single write leaves, if it does. */
async function sent(command: Command): Promise<KvWrite | string> {
  const asked: Message[] = []
  const gate: Partial<OutsideGate> = {
    later: () => false,
    ask: (_to, message, _timeoutMs, done) => {
      asked.push(message)
      done({ ok: false, reason: 'timeout' })
    },
  }
  const options = { node: nodeName('n1'), group: groupId('g'), shard: 0, timeoutMs: 1 }
  const outcome = await chainfireFace(new Outside(gate as OutsideGate), options).write(command)
  assert.ok(!outcome.ok && 'unavailable' in outcome)
  return (asked[0] as KvWrite | undefined) ?? outcome.unavailable
}

test('a single write is sent as its encoded command', async () => {
  const command = put('k', 'v'.repeat(5000))
  assert.deepEqual(await sent(command), { kind: 'kv.write', command: encodeCommand(command) })
})

test('what no entry could hold is refused before it reaches a log', async () => {
  const command = put('k', 'v'.repeat(4 * 1024 * 1024))
  assert.equal(await sent(command), 'too-large')
})
