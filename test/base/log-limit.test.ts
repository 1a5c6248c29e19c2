import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogLimit } from '../../src/base/log-limit.ts'

test('by default, one line passes in an interval, which begins with that line', () => {
  const limit = new LogLimit(100)
  const passed = [0, 0, 99, 100, 199, 250, 349, 350].filter((nowMs) => limit.take(nowMs))
  assert.deepEqual(passed, [0, 100, 250, 350])
})

test('the last line may exceed the budget, and the next interval has all of it again', () => {
  const limit = new LogLimit(100, 10)
  const take = (nowMs: number) => [9, 50, 1].map((cost) => limit.take(nowMs, cost))
  assert.deepEqual(take(0), [true, true, false])
  assert.deepEqual([limit.isSpent(99), limit.isSpent(100)], [true, false])
  assert.deepEqual(take(100), [true, true, false])
})
