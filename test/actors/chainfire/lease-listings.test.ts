/** LeaseLeases with many concurrent callers. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Listings } from '../../../src/actors/chainfire/lease-expirer/listings.ts'
import type { ListCursor } from '../../../src/actors/chainfire/lease-expirer/protocol.ts'
import {
  type LeaseExpirerProtocol,
  leaseExpirerActor,
} from '../../../src/actors/chainfire/lease-expirer/protocol.ts'
import { GROUP_LIMITS } from '../../../src/actors/options.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { LeaseClock } from '../../../src/core/chainfire/lease/clock.ts'
import type { ReplyOf } from '../../../src/runtime/index.ts'
import { ScriptedContext } from '../../support/scripted-context.ts'
import { UNUSED_CALLER } from '../../support/unused.ts'

const LIMITS = { ...GROUP_LIMITS, sliceRecords: 4, maxWaiting: 100, requestTimeoutMs: 5000 }

function withLeases(count: number) {
  const clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: LIMITS.sliceRecords })
  for (let i = 1; i <= count; i++) {
    clock.onGranted({ id: BigInt(i), grantIndex: i, ttl: 60, remaining: 0, owner: '' }, 0)
  }
  const context = new ScriptedContext(leaseExpirerActor.ref(nodeName('n1'), 'g'))
  const steps = context.tasks
  const listings = new Listings(context, clock, LIMITS)
  listings.setPaused(false)
  let sent = 0
  /** Runs the scheduled steps, and returns the most leases that one of them sent. */
  function run(): number {
    let most = 0
    while (steps.length > 0) {
      sent = 0
      steps.shift()?.()
      most = Math.max(most, sent)
    }
    return most
  }
  function call() {
    const caller = {
      ...UNUSED_CALLER,
      received: 0,
      next: undefined as ListCursor | undefined,
      reply(page: ReplyOf<LeaseExpirerProtocol, 'list'>) {
        sent += page.leases.length
        caller.received += page.leases.length
        caller.next = page.next
      },
      rejectNow: (reason: string) => assert.fail(reason),
      fetchRest() {
        while (caller.next !== undefined) listings.sendPage(caller, caller.next)
      },
    }
    listings.start(caller, { revision: 1, term: 1 })
    return caller
  }
  return { context, listings, run, call }
}

test('one step sends at most a page, however many callers wait', () => {
  const { run, call } = withLeases(4)
  const callers = Array.from({ length: 50 }, call)
  assert.equal(run(), 4)
  for (const { received } of callers) assert.equal(received, 4)
})

test('later callers do not take a listing from a caller that is reading it', () => {
  const { run, call } = withLeases(10)
  const callers = Array.from({ length: 10 }, () => {
    const caller = call()
    run()
    return caller
  })
  for (const caller of callers) {
    caller.fetchRest()
    assert.equal(caller.received, 10)
    run()
  }
})

test('abandoned listings make room after the request timeout', () => {
  const { context, listings, run, call } = withLeases(10)
  for (let i = 0; i < 4; i++) {
    call()
    run()
  }
  const caller = call()
  run()
  assert.equal(caller.received, 0)
  context.nowMs += LIMITS.requestTimeoutMs + 1
  listings.expire()
  run()
  caller.fetchRest()
  assert.equal(caller.received, 10)
})
