/** The flow control of a snapshot transfer, against a scripted follower. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  MAX_WINDOW_BYTES,
  raftEnvelope,
  snapshotProtocol,
} from '../../../src/actors/raft-peer/protocol.ts'
import { snapshotLimiterActor } from '../../../src/actors/raft-peer/snapshot-limiter/protocol.ts'
import { SnapshotSender } from '../../../src/actors/raft-peer/snapshot-sender.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { groupId, nodeName, peerId } from '../../../src/base/ids.ts'
import { nothing } from '../../../src/base/schema.ts'
import { RaftMachine } from '../../../src/core/raft/machine.ts'
import { RAFT_DEFAULTS } from '../../../src/core/raft/types.ts'
import { declareActor } from '../../../src/runtime/index.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import { isMessage } from '../../support/messages.ts'
import { ScriptedContext } from '../../support/scripted-context.ts'
import { UNUSED_SNAPSHOTS } from '../../support/unused.ts'

const CHUNK_BYTES = 128 * 1024
const value = new Uint8Array(CHUNK_BYTES)

const peerActor = declareActor('peer', { ...snapshotProtocol(nothing), raft: raftEnvelope({}) })
const { protocol } = peerActor
const [self, follower] = [peerId(1), peerId(2)]

function createLeader(): RaftMachine {
  const configuration = { voters: [self], outgoing: [], learners: [], autoLeave: false }
  const raft = new RaftMachine(
    { ...RAFT_DEFAULTS, self, seed: 1 },
    {
      hardState: { term: 1, vote: undefined, commit: 9 },
      base: { index: 9, term: 1, configuration },
      entries: [],
      applied: 9,
    },
  )
  raft.core.role = 'leader'
  return raft
}

/** Starts a transfer whose head fills `chunks` chunks. */
function startTransfer(chunks: number) {
  const context = new ScriptedContext(peerActor.ref(nodeName('n1'), 'one'))
  const { requests, tasks, timers } = context
  const state = { encoded: 0, outcomes: [] as string[] }
  const raft = createLeader()
  raft.step = ({ type }) => state.outcomes.push(type)
  context.scan = (_range, _limit, onPage) => tasks.push(() => onPage({ rows: [], more: false }))
  function* head(): Iterable<StoreOp> {
    while (state.encoded < chunks) yield { type: 'put', key: Uint8Array.of(state.encoded++), value }
  }
  new SnapshotSender<void>({
    context,
    group: groupId('one'),
    raft,
    peers: { refOf: () => peerActor.ref(nodeName('n2'), 'one') },
    snapshots: {
      ...UNUSED_SNAPSHOTS,
      create: () => ({ header: undefined, head: head(), ranges: [{ from: EMPTY, to: EMPTY }] }),
    },
    chunkBytes: CHUNK_BYTES,
  }).send(follower, 0)
  context.takeRequest(snapshotLimiterActor.protocol, 'acquire').onResult({ ok: true, value: true })
  /** Of the oldest request. Undefined for an offer. */
  function nextSequence(): number | undefined {
    const { message } = requests[0] ?? assert.fail('no request is in flight')
    return isMessage(message, protocol, 'snapshot-chunk') ? message.sequence : undefined
  }
  /** Replies to the oldest request. By default it is acknowledged. */
  function reply(next = (nextSequence() ?? -1) + 1): void {
    const kind = nextSequence() === undefined ? 'snapshot-offer' : 'snapshot-chunk'
    context.takeRequest(protocol, kind).onResult({ ok: true, value: next })
    while (tasks.length > 0) tasks.shift()?.()
    for (const timer of timers) if (timer.pending) timer.fire()
  }
  return { context, requests, state, nextSequence, reply }
}

test('the window grows to its limit, and the head is encoded only as it is sent', () => {
  const { requests, state, reply } = startTransfer(100)
  reply()
  assert.deepEqual([requests.length, state.encoded], [1, 1])
  let largest = 0
  while (requests.length > 0) {
    if (state.encoded < 100) largest = Math.max(largest, requests.length)
    reply()
  }
  assert.equal(largest, MAX_WINDOW_BYTES / CHUNK_BYTES)
  assert.deepEqual(state.outcomes, ['snapshot-sent'])
})

test('the window shrinks to one chunk on a slow link', () => {
  const { context, requests, reply } = startTransfer(100)
  for (let i = 0; i < 20; i++) reply()
  for (let i = 0; i < 20; i++) {
    context.nowMs += 300
    reply()
  }
  assert.equal(requests.length, 1)
})

test('the window grows on a long link, but not if every reply is very late', () => {
  const windowAfter = (roundTripMs: number): number => {
    const { context, requests, reply } = startTransfer(100)
    for (let round = 0; round < 6; round++) {
      context.nowMs += roundTripMs
      for (let left = requests.length; left > 0; left--) reply()
    }
    return requests.length
  }
  assert.deepEqual([windowAfter(300), windowAfter(700)], [MAX_WINDOW_BYTES / CHUNK_BYTES, 1])
})

test('after a lost chunk, the transfer continues from the one that the follower names', () => {
  const { requests, state, nextSequence, reply } = startTransfer(30)
  for (let i = 0; i < 11; i++) reply()
  assert.equal(nextSequence(), 10)
  requests.shift()
  while (requests[0]?.message.kind === 'snapshot-chunk') reply(10)
  assert.equal(requests.length, 1, 'the offer is repeated once')
  reply(10)
  assert.equal(nextSequence(), 10)
  while (requests.length > 0) reply()
  assert.deepEqual(state.outcomes, ['snapshot-sent'])
})
