import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_TRACE_BYTES } from '../../../src/base/tracer.ts'
import { Batch, type LoadedActor } from '../../../src/core/durable/batch.ts'
import { wakeRow } from '../../../src/core/durable/keys.ts'
import * as limits from '../../../src/core/durable/limits.ts'
import { enqueue, newSend } from '../../../src/core/durable/outbox.ts'
import {
  type ActorRecord,
  actorRecord,
  NEW_RECORD,
  overflowRecord,
} from '../../../src/core/durable/record.ts'
import { addResult, evict } from '../../../src/core/durable/sessions.ts'
import { MAX_TRACED } from '../../../src/core/durable/traces.ts'
import {
  MAX_RESERVED_WRITE_BYTES,
  MAX_VALUE_BYTES,
} from '../../../src/core/flaredb/region/limits.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'

const NOW = 2 ** 41
const fill = <T>(length: number, item: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => item(index))

const loaded = (row: string, record = NEW_RECORD): LoadedActor => ({
  row,
  record,
  state: undefined,
})

function largestRecord(): ActorRecord {
  const name = 'n'.repeat(limits.MAX_NAME_LENGTH)
  const error = '€'.repeat(limits.MAX_ERROR_LENGTH)
  const id = 'i'.repeat(limits.MAX_TIMER_ID_BYTES)
  let record: ActorRecord = {
    ...NEW_RECORD,
    state: 's'.repeat(limits.MAX_STATE_BYTES),
    timers: fill(limits.MAX_TIMERS, () => ({
      name,
      id,
      dueMs: NOW,
      repeat: 'r'.repeat(limits.MAX_REPEAT_BYTES),
      attempts: NOW,
    })),
    failures: fill(limits.MAX_FAILURES, () => ({
      handler: name,
      input: error,
      message: error,
      stack: 's'.repeat(limits.MAX_STACK_BYTES),
      atMs: NOW,
    })),
    lastSequence: NOW,
    queues: fill(limits.MAX_QUEUES, () => ({
      name,
      count: NOW,
      firstMs: NOW,
      firstId: NOW,
      wakeMs: NOW,
    })),
    collections: fill(limits.MAX_COLLECTIONS, () => ({ name, id: NOW, count: NOW })),
    sweepFrom: '\xff'.repeat(1200),
  }
  const empty = newSend({ kind: 'k', key: 'k' }, 'h', '')
  const input = 'x'.repeat(limits.MAX_SEND_BYTES / limits.MAX_SENDS - empty.bytes)
  record = enqueue(
    record,
    fill(2 * limits.MAX_SENDS, () => newSend(empty.to, 'h', input)),
    NOW,
  )
  for (let i = 0; i < 2 * limits.MAX_RESULTS; i++) {
    const key = { session: timestamp(BigInt(1 + (i >> 3))), sequence: NOW + i, ackedBelow: NOW }
    const result = { type: 'returned', reply: 'r'.repeat(100) } as const
    record = {
      ...record,
      ...evict(addResult(record, key, result, limits.DURABLE_LIMITS, 4096), 256),
    }
  }
  return record
}

test("the largest record and the largest batch are within FlareDB's limits", () => {
  const largest = largestRecord()
  assert.ok(actorRecord.encode(largest).length <= MAX_VALUE_BYTES)
  const batch = new Batch('s'.repeat(1024))
  const dense = { ...NEW_RECORD, state: '€'.repeat(10_000), timers: largest.timers.slice(0, 1) }
  const last = loaded('a/last')
  for (let i = 0; i < 5; i++) batch.setRecord(loaded(`a/${i}`), dense)
  for (let i = 0; batch.hasSpaceFor(last); i++) batch.write(`a/0\0c${i}`, new Uint8Array(1000))
  batch.setRecord(last, largest)
  batch.write('a/last\0r', new Uint8Array(limits.ROW_LIMITS.write.bytes))
  // The trace contexts of a handler's tasks do not count towards that limit.
  batch.write('a/last\0t', new Uint8Array(MAX_TRACED * MAX_TRACE_BYTES))
  batch.write('a/0\0o0', overflowRecord.encode(largest.outbox.slice(limits.MAX_SENDS)))
  let bytes = 0
  for (const [row, value] of batch.finish(NOW, 1000)) bytes += row.length + (value?.length ?? 0)
  assert.ok(bytes > 3 * MAX_VALUE_BYTES && bytes <= MAX_RESERVED_WRITE_BYTES, `${bytes} bytes`)
})

test('an index entry moves only to an earlier time or when it is used up, and never into the past', () => {
  const entries = (dueMs: number, wake?: { isStalled: boolean }, wakeMs = 50) => {
    const actor = loaded('a/k', { ...NEW_RECORD, wakeMs })
    const batch = new Batch('')
    batch.setRecord(actor, {
      ...actor.record,
      timers: [{ name: 't', id: '', dueMs, repeat: '', attempts: 0 }],
    })
    if (wake) batch.wake(actor, 50, wake.isStalled)
    const writes = [...batch.finish(60, 1000)].filter(([row]) => row !== 'a/k')
    return writes.map(([row, value]) => [row, value !== undefined])
  }
  const moved = (dueMs: number) => [
    [wakeRow('', 50, 'a/k'), false],
    [wakeRow('', dueMs, 'a/k'), true],
  ]
  assert.deepEqual(entries(70), [])
  assert.deepEqual(entries(40), [])
  assert.deepEqual(entries(70, { isStalled: false }), moved(70))
  assert.deepEqual(entries(40, { isStalled: false }), moved(60))
  assert.deepEqual(entries(70, undefined, 80), [
    [wakeRow('', 80, 'a/k'), false],
    [wakeRow('', 70, 'a/k'), true],
  ])
  assert.deepEqual(entries(50, { isStalled: true }), moved(1060))
})
