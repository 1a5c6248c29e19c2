import assert from 'node:assert/strict'
import { beforeEach, test } from 'node:test'
import { applyMessages, applyTimers } from '../../../src/core/durable/apply.ts'
import { applyCall } from '../../../src/core/durable/apply-call.ts'
import type { Authorizer } from '../../../src/core/durable/end-users.ts'
import { DURABLE_LIMITS } from '../../../src/core/durable/limits.ts'
import { enqueue, newSend, refill } from '../../../src/core/durable/outbox.ts'
import { type ActorRecord, NEW_RECORD } from '../../../src/core/durable/record.ts'
import type { Environment, InvocationResult } from '../../../src/core/durable/run.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import { sentAt } from '../../support/send-clock.ts'

const actor = { kind: 'a', key: 'k' }

/** The text of the inputs that were kept, since the last `takeInputs`. */
let kept = ''
let running = ''
let lastError = ''

function takeInputs(): string {
  const text = kept
  kept = ''
  return text
}

beforeEach(takeInputs)

/** The handler's name selects what else happens. */
const environment: Environment & Authorizer = {
  nowMs: 100,
  promiseMs: 0,
  openedMs: 0,
  onWorkerLost() {},
  runStateOf: () => undefined,
  limits: { ...DURABLE_LIMITS, outboxMessages: 1, overflowBytes: 1000 },
  hasBudget: true,
  codeAgeMs: () => 0,
  hasClusterVersion: () => true,
  iamVersion: () => undefined,
  historyOf: () => undefined,
  effectNameOf: () => '',
  describe: () => assert.fail('no history is kept'),
  rows: {
    actor: 'a/k',
    hasMissed: false,
    get: () => undefined,
    set() {},
    scan() {},
    takeMisses: () => undefined,
    forceMiss() {},
  },
  write() {},
  keepRows() {},
  checkAudience: () => true,
  announce() {},
  onWaits() {},
  checksumOf: () => assert.fail('no call has a key'),
  checkTime: () => undefined,
  mayStore: (user) => user === undefined || assert.fail('no call is from an end user'),
  authorize: () => assert.fail('no call is from an end user'),
  retryDelayMs: () => undefined,
  nextDueMs: () => undefined,
  claim: () => 'blocked',
  observe(_, outcome) {
    if (outcome.type === 'threw') lastError = outcome.message
  },
  mark() {},
  settle(outcome) {
    if (outcome === 'kept') kept += running
  },
  invoke({ handler, input }, record): InvocationResult {
    if (handler === 'throw') return { type: 'threw', name: 'Error', message: input }
    if (handler === 'not-found' || handler === 'invalid') {
      return { type: 'rejected', code: handler, text: input }
    }
    if (handler === 'miss') return { type: 'missed' }
    running = input
    return {
      type: 'returned',
      reply: '',
      record: { ...record, stateVersion: 1, timers: handler === 'cancel' ? [] : record.timers },
      events: [],
      broadcasts: [],
      effects: [],
      sends: handler === 'send' ? [newSend(actor, 'add', input)] : [],
    }
  },
}

function call(record: ActorRecord, handler: string, sequence: number) {
  const id = { session: timestamp(1n), sequence, ackedBelow: 0 }
  return applyCall(record, { actor, handler, input: 'c', id }, false, environment)
}

function deliver(record: ActorRecord, cursor: number, handlers: readonly string[]) {
  const messages = handlers.map((handler, i) => ({
    sequence: i + 1,
    handler,
    input: `${i + 1}`,
    task: 0,
  }))
  return applyMessages(record, cursor, { from: actor, to: actor, messages }, environment)
}

test('a delayed attempt of a call that threw does not run', () => {
  const first = call(NEW_RECORD, 'throw', 1)
  assert.deepEqual(call(first.record, 'add', 1), first)
})

test('a delivery skips applied messages, sets failed ones aside, and stops at one that must wait', () => {
  const handlers = ['add', 'add', 'throw', 'invalid', 'add', 'not-found', 'add']
  const { record, cursor } = deliver(NEW_RECORD, 1, handlers)
  assert.deepEqual([takeInputs(), cursor], ['25', 5])
  assert.equal(deliver(NEW_RECORD, 0, ['add', 'miss', 'add']).cursor, 1)
  assert.deepEqual(
    record.failures.map(({ message }) => message),
    ['3', '4'],
  )
  const { failures, deadLetters } = deliver(NEW_RECORD, 0, Array(20).fill('throw')).record
  assert.deepEqual([failures.length, deadLetters], [1, 20])
})

test('a sender whose record was lost in a recovery can still send new messages', () => {
  const sendAt = (record: ActorRecord, nowMs: number) =>
    enqueue(record, [newSend(actor, 'add', 'x'), newSend(actor, 'add', 'y')], sentAt(nowMs))
  const cursor = sendAt(sendAt(NEW_RECORD, 1000), 1000).lastSequence
  const delivery = { from: actor, to: actor, messages: sendAt(NEW_RECORD, 2000).outbox }
  applyMessages(NEW_RECORD, cursor, delivery, environment)
  assert.equal(takeInputs(), 'xy')
})

test('an outbox that is full for calls still has space for the handlers of messages', () => {
  const { record } = call(NEW_RECORD, 'send', 1)
  const rejected = call(record, 'send', 2)
  assert.deepEqual([rejected.record, rejected.outcome.type], [record, 'rejected'])
  const after = deliver(record, 0, ['send', 'send'])
  assert.deepEqual([takeInputs(), after.cursor], ['c1', 1])
})

test('a stalled outbox overflows for messages, and nothing overtakes the overflow', () => {
  const sends = [newSend(actor, 'add', 'x'), newSend(actor, 'add', 'y')]
  const stalled = enqueue(NEW_RECORD, sends, sentAt(environment.nowMs - 3 * DURABLE_LIMITS.retryMs))
  assert.equal(call(stalled, 'send', 1).outcome.type, 'rejected')
  const { record, cursor, overflow } = deliver(stalled, 0, ['send', 'send'])
  assert.deepEqual([cursor, overflow], [1, [newSend(actor, 'add', '1')]])
  const drained = { ...record, outbox: [] }
  assert.equal(call(drained, 'send', 1).outcome.type, 'rejected')
  assert.equal(deliver(drained, 0, ['add', 'send']).cursor, 1)
})

test('with full overflow rows, a message waits for a minute and is then set aside', () => {
  const sends = [newSend(actor, 'add', 'x'), newSend(actor, 'add', 'y')]
  const fullFor = (ms: number) =>
    deliver(enqueue(NEW_RECORD, sends, sentAt(environment.nowMs - ms)), 0, ['send'])
  const waiting = fullFor(59_999).record
  assert.deepEqual(deliver(waiting, 0, ['send']), { record: waiting, cursor: 0 })
  takeInputs()
  const full = fullFor(60_000)
  const { record, ...rest } = deliver(full.record, 1, ['send', 'send', 'add'])
  assert.deepEqual([takeInputs(), record.overflowTo, rest], ['13', 1, { cursor: 3 }])
  assert.equal(record.deadLetters, 1)
  assert.match(lastError, /1000 bytes, and a\/k does not accept add/)
  assert.equal(refill('a/k', record, full.overflow ?? [], sentAt(0)).overflowBytes, 0)
})

test('due timers run earliest first, unless they are cancelled or unknown', () => {
  const run = (...timers: (readonly [name: string, dueMs: number])[]) => {
    const pending = timers.map(([name, dueMs]) => ({
      name,
      id: `${dueMs} `,
      dueMs,
      repeat: '',
      attempts: 0,
    }))
    const record = applyTimers({ ...NEW_RECORD, timers: pending }, actor, environment)
    return [takeInputs(), record.timers.map(({ dueMs }) => dueMs)]
  }
  const mixed = run(['add', 101], ['add', 100], ['not-found', 1], ['throw', 2], ['add', 3])
  assert.deepEqual(mixed, ['3 100 ', [101, 1]])
  assert.deepEqual(run(['add', 2], ['cancel', 1]), ['1 ', []])
  assert.deepEqual(run(['add', 3], ['miss', 2], ['add', 1]), ['1 ', [3, 2]])
})
