import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { DURABLE_LIMITS, MAX_SESSION_RESULTS } from '../../../src/core/durable/limits.ts'
import { NEW_RECORD, type SessionTable, sumBytes } from '../../../src/core/durable/record.ts'
import { addResult, evict, lookUpResult } from '../../../src/core/durable/sessions.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'

const keyOf = (session: number, sequence: number, ackedBelow = 0) => ({
  session: timestamp(BigInt(session)),
  sequence,
  ackedBelow: Math.min(ackedBelow, sequence),
})
const resultOf = (reply: string) => ({ type: 'returned', reply }) as const

test('no order of attempts runs a call twice, returns the wrong result or exceeds a limit', () => {
  const limits = { ...DURABLE_LIMITS, sessions: 3, sessionBytes: 12 }
  const attempt = fc.tuple(fc.integer({ min: 1, max: 5 }), fc.nat(6), fc.nat(3))
  fc.assert(
    fc.property(fc.array(attempt, { minLength: 30, maxLength: 80 }), (attempts) => {
      let table: SessionTable = NEW_RECORD
      const applied = new Set<string>()
      for (const [session, sequence, ackedBelow] of attempts) {
        const key = keyOf(session, sequence, ackedBelow)
        const name = `${session}.${sequence}`
        const known = lookUpResult(table, key)
        if (known === 'expired') continue
        assert.deepEqual(known, applied.has(name) ? resultOf(name) : 'new')
        if (known !== 'new') continue
        applied.add(name)
        table = evict(addResult(table, key, resultOf(name), limits), limits.sessions)
        assert.deepEqual(lookUpResult(table, key), resultOf(name))
        assert.ok(table.sessions.length <= limits.sessions)
        assert.ok(sumBytes(table.sessions.flatMap(({ results }) => results)) <= limits.sessionBytes)
      }
    }),
  )
})

test('a dropped reply does not expire a delayed call, but a full window does', () => {
  const limits = { ...DURABLE_LIMITS, sessionBytes: 1 }
  let table: SessionTable = NEW_RECORD
  for (let sequence = 2; sequence < 2 + MAX_SESSION_RESULTS; sequence++) {
    table = addResult(table, keyOf(1, sequence), resultOf('1'), limits)
  }
  assert.equal(lookUpResult(table, keyOf(1, 1)), 'new')
  table = addResult(table, keyOf(1, 1000), resultOf('1'), limits)
  assert.equal(table.sessions[0]?.results.length, MAX_SESSION_RESULTS)
  assert.equal(lookUpResult(table, keyOf(1, 2)), 'expired')
})
