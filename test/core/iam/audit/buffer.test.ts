/** The audit buffer: sampling, merging of denials, and accounting for dropped records. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { AuditBuffer, type AuditBufferOptions } from '../../../../src/core/iam/audit/buffer.ts'
import { type AuditRecord, RECORD_DEFAULTS } from '../../../../src/core/iam/audit/record.ts'

const OPTIONS: AuditBufferOptions = { allowsEvery: 1, whenFull: 'deny', capacity: 10 }
const ALL = 1000

const decision = (outcome: 'allowed' | 'denied', id: string, atMs = 0): AuditRecord => ({
  ...RECORD_DEFAULTS,
  atMs,
  untilMs: atMs,
  kind: 'authz',
  action: 'kv:key:read',
  principal: { kind: 'user', id },
  outcome,
})
const createBuffer = (options: Partial<AuditBufferOptions> = {}): AuditBuffer =>
  new AuditBuffer({ ...OPTIONS, ...options })

/** Returns whether the request may proceed. */
function decide(buffer: AuditBuffer, record: AuditRecord, nowMs: number): boolean {
  if (record.outcome === 'allowed') return buffer.allowed(() => record)
  buffer.denied(record, nowMs)
  return false
}

describe('the audit buffer', () => {
  it('records all, a marked sample, or none of the allowed requests', () => {
    const record = (allowsEvery: number): readonly AuditRecord[] => {
      const buffer = createBuffer({ allowsEvery, capacity: 100 })
      for (let i = 0; i < 30; i++) assert.ok(decide(buffer, decision('allowed', 'ada', i), 0))
      return buffer.take(0, ALL)
    }
    assert.equal(record(1).length, 30)
    assert.deepEqual(record(1)[0]?.details, {})
    assert.equal(record(10).length, 3)
    assert.deepEqual(record(10)[0]?.details, { sampled: 10 })
    assert.equal(record(0).length, 0)
  })

  it('merges unsampled requests instead of sampling them, and rejects them when it is full', () => {
    const buffer = createBuffer({ allowsEvery: 0, capacity: 2 })
    const admitted = ['ada', 'ada', 'bob', 'eve'].map((id) =>
      buffer.allowedUnsampled(decision('allowed', id), 0),
    )
    assert.deepEqual(admitted, [true, true, true, false])
    assert.deepEqual(
      buffer.take(1000, ALL).map(({ count }) => count),
      [2, 1],
    )
  })

  it('merges identical denials within a second, with their count and time span', () => {
    const buffer = createBuffer({ allowsEvery: 0 })
    for (const ms of [0, 400, 999]) decide(buffer, decision('denied', 'eve', 5000 + ms), ms)
    decide(buffer, decision('denied', 'mallory', 5500), 500)
    assert.deepEqual(buffer.take(999, ALL), [])
    decide(buffer, decision('denied', 'eve', 6000), 1000)
    assert.deepEqual(
      buffer
        .take(1600, ALL)
        .map(({ principal, count, atMs, untilMs }) => [principal?.id, count, atMs, untilMs]),
      [
        ['eve', 3, 5000, 5999],
        ['mallory', 1, 5500, 5500],
      ],
    )
    assert.deepEqual(
      buffer.take(2000, ALL).map(({ count }) => count),
      [1],
    )
  })

  it('does not merge records whose details differ', () => {
    const buffer = createBuffer()
    for (const denials of [1, 900])
      buffer.denied({ ...decision('denied', 'eve'), details: { denials } }, 0)
    assert.equal(buffer.take(1000, ALL).length, 2)
  })

  it('is not filled by different denials while appends keep up', () => {
    const buffer = createBuffer({ capacity: 8192 })
    for (let nowMs = 0; nowMs < 1000; nowMs += 50) {
      for (let i = 0; i < 500; i++) buffer.denied(decision('denied', `${nowMs}-${i}`), nowMs)
      assert.ok(buffer.allowedUnsampled(decision('allowed', 'ada'), nowMs))
      buffer.acknowledge(buffer.take(nowMs, ALL))
    }
  })

  it('rejects requests when it is full, if so configured', () => {
    const buffer = createBuffer()
    for (let i = 0; i < 10; i++) assert.ok(decide(buffer, decision('allowed', `u${i}`), 0))
    assert.equal(decide(buffer, decision('allowed', 'ada'), 0), false)
    const batch = buffer.take(0, ALL)
    assert.equal(
      decide(buffer, decision('allowed', 'ada'), 0),
      false,
      'the records are not durable yet',
    )
    buffer.acknowledge(batch)
    assert.ok(decide(buffer, decision('allowed', 'ada'), 0))
  })

  it('can instead drop records of allowed requests and log their count', () => {
    const buffer = createBuffer({ whenFull: 'drop-allows' })
    for (let i = 0; i < 15; i++) assert.ok(decide(buffer, decision('allowed', `u${i}`, i), 0))
    const batch = buffer.take(0, ALL)
    const lost = batch.at(-1)
    assert.equal(batch.length, 11)
    assert.deepEqual(
      [lost?.action, lost?.outcome, lost?.count, lost?.atMs, lost?.untilMs],
      ['audit:record:lose', 'allowed', 5, 10, 14],
    )
  })

  it("admits others' records when one tenant has filled it, and stays bounded", () => {
    const buffer = createBuffer({ whenFull: 'drop-allows', capacity: 256 })
    for (let i = 0; i < 2000; i++) decide(buffer, decision('denied', `evil/p${i}/u`), 0)
    decide(buffer, decision('denied', 'ada'), 0)
    decide(buffer, decision('allowed', 'acme/shop/bob'), 0)
    for (let i = 0; i < 2000; i++) decide(buffer, decision('denied', `u${i}`), 0)
    assert.equal(buffer.size, 3 * 256)
    const ids = buffer.take(0, ALL, true).map(({ principal }) => principal?.id)
    assert.ok(ids.includes('ada') && ids.includes('acme/shop/bob'))
  })

  it('puts a requeued batch before newer records', () => {
    const buffer = createBuffer()
    decide(buffer, decision('allowed', 'first'), 0)
    const batch = buffer.take(0, ALL)
    decide(buffer, decision('allowed', 'second'), 0)
    buffer.requeue(batch)
    assert.deepEqual(
      buffer.take(0, ALL).map(({ principal }) => principal?.id),
      ['first', 'second'],
    )
  })

  it('counts every decision in some record, whichever appends fail', () => {
    const step = fc.record({
      outcome: fc.constantFrom('allowed', 'denied'),
      userId: fc.nat(40),
      afterMs: fc.nat(300),
      take: fc.constantFrom('durable', 'failed', 'nothing'),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const buffer = createBuffer({ whenFull: 'drop-allows' })
        const durable: AuditRecord[] = []
        let nowMs = 0
        const take = (appendResult: string, all = false): void => {
          const batch = buffer.take(nowMs, 7, all)
          if (appendResult === 'failed') buffer.requeue(batch)
          else {
            buffer.acknowledge(batch)
            durable.push(...batch)
          }
        }
        for (const { outcome, userId, afterMs, take: appendResult } of steps) {
          nowMs += afterMs
          decide(buffer, decision(outcome as 'denied', `u${userId}`, nowMs), nowMs)
          assert.ok(buffer.size <= 20, `${buffer.size} records are pending`)
          if (appendResult !== 'nothing') take(appendResult)
        }
        while (buffer.size > 0) take('durable', true)
        take('durable', true)
        for (const outcome of ['allowed', 'denied']) {
          const counted = durable.filter((record) => record.outcome === outcome)
          const sum = counted.reduce((all, { count }) => all + count, 0)
          assert.equal(sum, steps.filter((each) => each.outcome === outcome).length)
        }
      }),
    )
  })
})
