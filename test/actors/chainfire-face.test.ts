/** What a door's writes are when they leave for the group. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chainfireFace } from '../../src/actors/chainfire-face.ts'
import { groupId, nodeName } from '../../src/base/ids.ts'
import type { Command } from '../../src/core/kv/types.ts'
import type { Message } from '../../src/runtime/message.ts'
import { Outside, type OutsideGate } from '../../src/runtime/outside.ts'
import { encodeCommand } from '../../src/wire/command.ts'
import { commandsOf, type Packer, packShort, packWhole } from '../../src/wire/command-bundle.ts'
import type { KvWrite } from '../../src/wire/messages/group.ts'
import { bytes, put } from '../support/requests.ts'

/** The message in which a single write leaves, if it does. */
async function sent(command: Command, pack: Packer): Promise<KvWrite | string> {
  const asked: Message[] = []
  const gate: Partial<OutsideGate> = {
    later: () => false,
    ask: (_to, message, _timeoutMs, done) => {
      asked.push(message)
      done({ ok: false, reason: 'timeout' })
    },
  }
  const options = { node: nodeName('n1'), group: groupId('g'), shard: 0, timeoutMs: 1, pack }
  const outcome = await chainfireFace(new Outside(gate as OutsideGate), options).write(command)
  assert.ok(!outcome.ok && 'unavailable' in outcome)
  return (asked[0] as KvWrite | undefined) ?? outcome.unavailable
}

test('a long write leaves compressed, unless nobody wants that', async () => {
  const command = put('k', 'v'.repeat(5000))
  const short = (await sent(command, packShort)) as KvWrite
  assert.ok(short.command.length < 500)
  const [told] = commandsOf(short.command)
  assert.deepEqual(told?.op === 'put' && told.request.value, bytes('v'.repeat(5000)))
  const whole = (await sent(command, packWhole)) as KvWrite
  assert.deepEqual(whole.command, encodeCommand(command))
})

test('what no entry could hold is refused before it reaches a log', async () => {
  const command = put('k', 'v'.repeat(4 * 1024 * 1024))
  for (const pack of [packShort, packWhole]) assert.equal(await sent(command, pack), 'too-large')
})
