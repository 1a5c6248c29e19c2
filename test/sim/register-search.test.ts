import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import {
  type RegisterCall,
  searchLinearization,
} from '../../sim/engine/checkers/register-search.ts'

describe('the linearizability search', () => {
  const call = (from: number, to: number | undefined, action: RegisterCall['action']) => ({
    invokeUs: from,
    returnUs: to,
    action,
  })
  const write = (from: number, to: number | undefined, value: string): RegisterCall =>
    call(from, to, { type: 'write', value })
  const read = (from: number, to: number, value: string | undefined): RegisterCall =>
    call(from, to, { type: 'read', value })
  const search = (...calls: RegisterCall[]): string => searchLinearization(calls).verdict

  it('accepts concurrent calls and indeterminate writes', () => {
    assert.equal(search(write(0, 10, 'x'), read(1, 2, undefined), read(3, 4, 'x')), 'linearizable')
    assert.equal(
      search(write(0, undefined, 'x'), read(5, 6, undefined), read(7, 8, 'x')),
      'linearizable',
    )
  })

  it('flags a stale read, a lost update and a reverted value', () => {
    assert.equal(search(write(0, 1, 'x'), write(2, 3, 'y'), read(4, 5, 'x')), 'not linearizable')
    const cas = (from: number, to: number, value: string): RegisterCall =>
      call(from, to, { type: 'cas', from: undefined, to: value, done: true })
    assert.equal(search(cas(0, 5, 'x'), cas(1, 6, 'y')), 'not linearizable')
    assert.equal(
      search(write(0, 9, 'x'), read(1, 2, 'x'), read(3, 4, undefined)),
      'not linearizable',
    )
  })

  it('returns unknown when it exceeds its budget', () => {
    const calls = Array.from({ length: 12 }, (_, i) => write(0, 100, `v${i}`))
    assert.equal(searchLinearization([...calls, read(101, 102, 'none')], 1000).verdict, 'unknown')
  })

  it('names the first call that no order explains, after many indeterminate writes', () => {
    const calls = Array.from({ length: 10_000 }, (_, i) => [
      write(4 * i, 4 * i + 1, `v${i}`),
      read(4 * i + 2, 4 * i + 3, `v${i}`),
      ...(i % 250 === 0 ? [write(4 * i, undefined, `lost${i}`)] : []),
    ]).flat()
    assert.equal(searchLinearization(calls).verdict, 'linearizable')
    const stale = read(4002, 4003, 'v998')
    assert.deepEqual(searchLinearization([...calls, stale]), {
      verdict: 'not linearizable',
      call: stale,
    })
  })

  it('agrees with trying every order', () => {
    const value = fc.constantFrom('x', 'y', undefined)
    const action = fc.oneof(
      fc.record({ type: fc.constantFrom('read', 'write'), value }),
      fc.record({
        type: fc.constant('cas'),
        from: value,
        to: fc.constantFrom('x', 'y'),
        done: fc.boolean(),
      }),
    )
    const anyCall = fc
      .tuple(fc.nat(8), fc.nat(4), action)
      .map(([from, length, action]) =>
        length < 3 || action.type === 'read'
          ? call(from, from + length, action)
          : call(from, undefined, action.type === 'cas' ? { ...action, done: undefined } : action),
      )
    const property = fc.property(fc.array(anyCall, { maxLength: 7 }), (calls) => {
      assert.equal(search(...calls) === 'linearizable', hasOrder(calls, undefined))
    })
    fc.assert(property, { numRuns: 5000 })
  })
})

function hasOrder(calls: readonly RegisterCall[], state: string | undefined): boolean {
  if (calls.every(({ returnUs }) => returnUs === undefined)) return true
  return calls.some(({ invokeUs, action }, i) => {
    if (calls.some(({ returnUs }) => returnUs !== undefined && returnUs < invokeUs)) return false
    const rest = calls.toSpliced(i, 1)
    if (action.type === 'read') return action.value === state && hasOrder(rest, state)
    if (action.type === 'write') return hasOrder(rest, action.value)
    const matches = action.from === state
    return action.done !== !matches && hasOrder(rest, matches ? action.to : state)
  })
}
