/** A client that is given more calls than it can deliver. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { SLOTS } from '../../src/client/actors/admission.ts'
import { Caller } from '../../src/client/actors/caller.ts'
import { type ActorTransport, SYSTEM_CLOCK } from '../../src/client/actors/transport.ts'

/** Starts calls to different actors, over a transport that answers only when the test says so. */
async function startCalls(t: TestContext, count: number) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const sent: (() => void)[] = []
  const refusals: string[] = []
  const request = async (name: string) => {
    if (name === 'call') await new Promise<void>((answer) => sent.push(answer))
    return { ok: true, value: '01' }
  }
  const clock = { ...SYSTEM_CLOCK, nowMs: () => Date.now() }
  const caller = new Caller({ clock, request: request as ActorTransport['request'] }, 10_000)
  for (let key = 0; key < count; key++) {
    const call = { kind: 'counter', key: `${key}`, handler: 'add', input: '1' }
    caller
      .deliver(call, { isQuery: false, retryOf: () => assert.fail() })
      .catch(({ code }) => refusals.push(code))
  }
  const advance = async (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 50) {
      t.mock.timers.tick(50)
      await nextTurn()
    }
  }
  await nextTurn()
  return { sent, refusals, advance }
}

test('calls wait for a slot, and are refused unsent when too little time is left', async (t) => {
  const { sent, refusals, advance } = await startCalls(t, 2 * SLOTS + 2)
  await advance(1000)
  assert.equal(sent.length, SLOTS)
  sent[0]?.()
  await advance(1000)
  assert.equal(sent.length, SLOTS + 1)
  await advance(4100)
  assert.deepEqual([sent.length, refusals], [2 * SLOTS + 1, ['overloaded']])
})

test('calls that are stuck do not hold back others while the node answers quickly', async (t) => {
  const { sent, advance } = await startCalls(t, SLOTS + 10)
  sent.at(-1)?.()
  await advance(600)
  assert.equal(sent.length, SLOTS + 10)
})
