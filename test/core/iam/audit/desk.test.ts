/** What a door notes: allows by their share, each refusal, equal ones together, and nothing lost without a word. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { Desk, type DeskOptions } from '../../../../src/core/iam/audit/desk.ts'
import { type AuditRecord, PLAIN_RECORD } from '../../../../src/core/iam/audit/record.ts'

const OPTIONS: DeskOptions = { allowsEvery: 1, whenFull: 'deny', room: 10 }
const ALL = 1000

const decision = (outcome: 'allowed' | 'denied', id: string, atMs = 0): AuditRecord => ({
  ...PLAIN_RECORD,
  atMs,
  untilMs: atMs,
  kind: 'authz',
  action: 'kv:key:read',
  principal: { kind: 'user', id },
  outcome,
})
const deskOf = (options: Partial<DeskOptions> = {}): Desk => new Desk({ ...OPTIONS, ...options })

/** Whether the call may go on. */
function decide(desk: Desk, record: AuditRecord, nowMs: number): boolean {
  if (record.outcome === 'allowed') return desk.allowed(() => record)
  desk.denied(record, nowMs)
  return false
}

describe('what a door notes', () => {
  it('every allowed decision, one of so many with that said, or none', () => {
    const note = (allowsEvery: number): readonly AuditRecord[] => {
      const desk = deskOf({ allowsEvery, room: 100 })
      for (let i = 0; i < 30; i++) assert.ok(decide(desk, decision('allowed', 'ada', i), 0))
      return desk.take(0, ALL)
    }
    assert.equal(note(1).length, 30)
    assert.deepEqual(note(1)[0]?.details, {})
    assert.equal(note(10).length, 3)
    assert.deepEqual(note(10)[0]?.details, { sampled: 10 })
    assert.equal(note(0).length, 0)
  })

  it('equal refusals of a second as one, with their count and from when to when', () => {
    const desk = deskOf({ allowsEvery: 0 })
    for (const ms of [0, 400, 999]) decide(desk, decision('denied', 'eve', 5000 + ms), ms)
    decide(desk, decision('denied', 'mallory', 5500), 500)
    assert.deepEqual(desk.take(999, ALL), [])
    decide(desk, decision('denied', 'eve', 6000), 1000)
    assert.deepEqual(
      desk
        .take(1600, ALL)
        .map(({ principal, count, atMs, untilMs }) => [principal?.id, count, atMs, untilMs]),
      [
        ['eve', 3, 5000, 5999],
        ['mallory', 1, 5500, 5500],
      ],
    )
    assert.deepEqual(
      desk.take(2000, ALL).map(({ count }) => count),
      [1],
    )
  })

  it('security 27: without room nothing may go on, if the config says so', () => {
    const desk = deskOf()
    for (let i = 0; i < 10; i++) assert.ok(decide(desk, decision('allowed', `u${i}`), 0))
    assert.equal(decide(desk, decision('allowed', 'ada'), 0), false)
    const taken = desk.take(0, ALL)
    assert.equal(decide(desk, decision('allowed', 'ada'), 0), false, 'not on disk yet')
    desk.noted(taken)
    assert.ok(decide(desk, decision('allowed', 'ada'), 0))
  })

  it('or allows go without a record, and their number gets one', () => {
    const desk = deskOf({ whenFull: 'drop-allows' })
    for (let i = 0; i < 15; i++) assert.ok(decide(desk, decision('allowed', `u${i}`, i), 0))
    const taken = desk.take(0, ALL)
    const lost = taken.at(-1)
    assert.equal(taken.length, 11)
    assert.deepEqual(
      [lost?.action, lost?.outcome, lost?.count, lost?.atMs, lost?.untilMs],
      ['audit:record:lose', 'allowed', 5, 10, 14],
    )
  })

  it('what was not taken comes again, before all others', () => {
    const desk = deskOf()
    decide(desk, decision('allowed', 'first'), 0)
    const taken = desk.take(0, ALL)
    decide(desk, decision('allowed', 'second'), 0)
    desk.notTaken(taken)
    assert.deepEqual(
      desk.take(0, ALL).map(({ principal }) => principal?.id),
      ['first', 'second'],
    )
  })

  it('security 27: no refusal is ever without a record that counts it, whatever happens to the disk', () => {
    const step = fc.record({
      outcome: fc.constantFrom('allowed', 'denied'),
      who: fc.nat(40),
      afterMs: fc.nat(300),
      take: fc.constantFrom('noted', 'refused', 'nothing'),
    })
    fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const desk = deskOf({ whenFull: 'drop-allows' })
        const noted: AuditRecord[] = []
        let nowMs = 0
        const take = (how: string, all = false): void => {
          const taken = desk.take(nowMs, 7, all)
          if (how === 'refused') desk.notTaken(taken)
          else {
            desk.noted(taken)
            noted.push(...taken)
          }
        }
        for (const { outcome, who, afterMs, take: how } of steps) {
          nowMs += afterMs
          decide(desk, decision(outcome as 'denied', `u${who}`, nowMs), nowMs)
          assert.ok(desk.waiting <= 20, `${desk.waiting} wait`)
          if (how !== 'nothing') take(how)
        }
        while (desk.waiting > 0) take('noted', true)
        take('noted', true)
        for (const outcome of ['allowed', 'denied']) {
          const counted = noted.filter((record) => record.outcome === outcome)
          const sum = counted.reduce((all, { count }) => all + count, 0)
          assert.equal(sum, steps.filter((each) => each.outcome === outcome).length)
        }
      }),
    )
  })
})
