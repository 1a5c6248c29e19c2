import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EVERY_MS, GATHERED_BYTES, LONGEST_MS, Thrift } from '../../src/actors/consensus/thrift.ts'
import { nodeName, peerId } from '../../src/base/ids.ts'
import type { RaftMessage } from '../../src/core/raft/messages.ts'
import { address } from '../../src/runtime/address.ts'
import type { Message } from '../../src/runtime/message.ts'
import type { RaftCarrier } from '../../src/wire/messages/raft.ts'

const WAY = { from: peerId(1), to: peerId(2), term: 1 }

/** A spare follower that has just been sent entry 1. */
function begin() {
  const sent: string[] = []
  const waits: number[] = []
  const follower = { isSpare: true }
  const thrift = new Thrift({
    raft: { isSpare: () => follower.isSpare },
    actorOf: (peer) => address(nodeName(`n${peer}`), 'raft-group', 'g'),
    carry: (message) => ({ kind: 'raft', incarnation: 'i', message }),
  })
  const context = {
    nowMs: 1000,
    sendNow: (_: unknown, carrier: Message) =>
      void sent.push(told((carrier as RaftCarrier).message)),
    setTimer: (_: string, afterMs: number) => void waits.push(afterMs),
  }
  const append = (index: number, { bytes = 1, term = 1 } = {}): void => {
    const entries = [{ term, index, kind: 'data', data: new Uint8Array(bytes) } as const]
    const place = { prevIndex: index - 1, prevTerm: 1, commit: index - 1 }
    assert.ok(thrift.takes({ kind: 'append', ...WAY, term, ...place, entries }, context))
  }
  append(1)
  assert.deepEqual(sent.splice(0), ['1 after 0, commit 0'], 'one that comes alone does not wait')
  return { thrift, context, follower, append, sent, waits }
}

function told(message: RaftMessage): string {
  assert.ok(message.kind === 'append')
  const indexes = message.entries.map(({ index }) => index)
  return `${indexes} after ${message.prevIndex}, commit ${message.commit}`
}

test('appends for a spare follower leave as one, with the newest word of the commit', () => {
  const { context, append, sent } = begin()
  append(2)
  append(3)
  context.nowMs += EVERY_MS
  append(4)
  assert.deepEqual(sent, ['2,3,4 after 1, commit 3'])
})

test('they leave by themselves when no other comes, and later ones do not put that off', () => {
  const { thrift, context, append, sent, waits } = begin()
  append(2)
  append(3)
  assert.deepEqual(waits, [LONGEST_MS])
  thrift.release(context)
  thrift.release(context)
  assert.deepEqual(sent, ['2,3 after 1, commit 2'])
})

test('a follower that is needed gets all at once', () => {
  const { follower, append, sent } = begin()
  append(2)
  follower.isSpare = false
  append(3)
  append(4)
  assert.deepEqual(sent, ['2,3 after 1, commit 2', '4 after 3, commit 3'])
})

test('they leave before whatever else the follower is told', () => {
  const { thrift, context, append, sent } = begin()
  append(2)
  assert.ok(!thrift.takes({ kind: 'read-index-answer', ...WAY, id: 1, index: 2 }, context))
  assert.deepEqual(sent, ['2 after 1, commit 1'])
})

test('a long one does not wait, and does not grow', () => {
  const { append, sent } = begin()
  append(2)
  append(3, { bytes: GATHERED_BYTES })
  assert.deepEqual(sent, ['2 after 1, commit 1', '3 after 2, commit 2'])
})

test('what does not follow the last one in log and term is not joined to it', () => {
  const { thrift, context, append, sent } = begin()
  append(2)
  append(2)
  append(3, { term: 2 })
  thrift.release(context)
  assert.deepEqual(sent, ['2 after 1, commit 1', '2 after 1, commit 1', '3 after 2, commit 2'])
})
