/** The flow control of a snapshot transfer, against a scripted follower. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_WINDOW_BYTES } from '../../../src/actors/raft-peer/protocol.ts'
import { SnapshotSender } from '../../../src/actors/raft-peer/snapshot-sender.ts'
import { peerId } from '../../../src/base/ids.ts'
import type { Page, StoreOp } from '../../../src/storage/store.ts'

const CHUNK_BYTES = 128 * 1024
const value = new Uint8Array(CHUNK_BYTES)

interface Request {
  readonly message: { readonly kind: string; readonly sequence?: number }
  respond(result: object): void
}

/** Starts a transfer whose head fills `chunks` chunks. */
function startTransfer(chunks: number) {
  const requests: Request[] = []
  const continuations: (() => void)[] = []
  const state = { encoded: 0, outcomes: [] as string[] }
  const later = (callback: () => void) => () => continuations.push(callback)
  const context = {
    self: { node: 'n1' },
    nowMs: 0,
    mark() {},
    send() {},
    ask(_to: unknown, message: Request['message'], _options: unknown, respond: Request['respond']) {
      if (message.kind === 'acquire') respond({ ok: true, value: true })
      else requests.push({ message, respond })
    },
    createTask: (_lane: string, callback: () => void) => ({ schedule: later(callback) }),
    createTimer: (callback: () => void) => ({ start: later(callback) }),
    scan: (_range: unknown, _limit: unknown, onPage: (page: Page) => void) =>
      continuations.push(() => onPage({ rows: [], more: false })),
  }
  function* head(): Iterable<StoreOp> {
    while (state.encoded < chunks) yield { type: 'put', key: Uint8Array.of(state.encoded++), value }
  }
  new SnapshotSender({
    context,
    raft: {
      core: { role: 'leader', term: 1, applied: 9, configuration: { learners: [] } },
      snapshotAt: () => ({ index: 9, term: 1 }),
      step: ({ type }: { type: string }) => state.outcomes.push(type),
    },
    peers: { refOf: () => ({}) },
    snapshots: { create: () => ({ head: head(), ranges: [{}] }) },
    chunkBytes: CHUNK_BYTES,
  } as never).send(peerId(2), 0)
  /** Replies to the oldest request. By default it is acknowledged. */
  function reply(next?: number): void {
    const { message, respond } = requests.shift() as Request
    respond({ ok: true, value: next ?? (message.sequence ?? -1) + 1 })
    while (continuations.length > 0) continuations.shift()?.()
  }
  return { context, requests, state, reply }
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
  const { requests, state, reply } = startTransfer(30)
  for (let i = 0; i < 11; i++) reply()
  assert.equal(requests.shift()?.message.sequence, 10)
  while (requests[0]?.message.kind === 'snapshot-chunk') reply(10)
  assert.equal(requests.length, 1, 'the offer is repeated once')
  reply(10)
  assert.equal(requests[0]?.message.sequence, 10)
  while (requests.length > 0) reply()
  assert.deepEqual(state.outcomes, ['snapshot-sent'])
})
