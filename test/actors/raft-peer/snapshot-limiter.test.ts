/** The limit on a node's concurrent snapshot transfers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineSnapshotLimiter } from '../../../src/actors/raft-peer/snapshot-limiter/actor.ts'
import type { Context, Protocol } from '../../../src/runtime/index.ts'

function createLimiter() {
  const clock = { nowMs: 0 }
  const { handlers } = defineSnapshotLimiter().create(clock as Context<Protocol>)
  const send = (kind: string, group: string, to: number): unknown => {
    const replies: unknown[] = []
    const message = { kind, group, to }
    handlers[kind]?.(message, { reply: (value: unknown) => replies.push(value) })
    return replies[0]
  }
  return { clock, send }
}

test('a node sends at most two snapshots at a time, over all groups', () => {
  const { send } = createLimiter()
  assert.equal(send('acquire', 'a', 2), true)
  assert.equal(send('acquire', 'b', 2), true)
  assert.equal(send('acquire', 'c', 2), false)
  assert.equal(send('acquire', 'a', 3), false)
  send('release', 'a', 2)
  assert.equal(send('acquire', 'c', 2), true)
  assert.equal(send('acquire', 'a', 2), false)
})

test('a permit expires unless it is renewed', () => {
  const { send, clock } = createLimiter()
  send('acquire', 'a', 2)
  send('acquire', 'b', 2)
  clock.nowMs += 6000
  send('renew', 'a', 2)
  clock.nowMs += 6000
  assert.equal(send('acquire', 'c', 2), true)
  assert.equal(send('acquire', 'd', 2), false)
})

test('a restarted limiter learns the running transfers from their renewals', () => {
  const { send } = createLimiter()
  send('renew', 'a', 2)
  send('renew', 'b', 2)
  assert.equal(send('acquire', 'c', 2), false)
})
