/** Runs the lease clock on random input sequences and checks the deadlines reported to clients. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { LeaseClock, type LeaseEffect } from '../../../../src/core/chainfire/lease/clock.ts'

const id = fc.integer({ min: 1, max: 6 }).map(BigInt)
const step = fc.oneof(
  fc.record({ do: fc.constant('grant' as const), id, ttl: fc.constantFrom(2, 5, 400, 400) }),
  fc.record({ do: fc.constant('keep-alive' as const), id }),
  fc.record({ do: fc.constant('apply-revoke' as const) }),
  fc.record({ do: fc.constant('client-revoke' as const), id }),
  fc.record({ do: fc.constant('fail-revoke' as const) }),
  fc.record({ do: fc.constant('apply-checkpoint' as const) }),
  fc.record({ do: fc.constant('demote' as const) }),
  fc.record({ do: fc.constant('promote' as const) }),
)
const timed = fc.tuple(fc.constantFrom(0, 100, 500, 1000, 3000, 150_000), step)

test('no lease is revoked before its deadline, and every keep-alive gets a reply', () => {
  fc.assert(
    fc.property(fc.array(timed, { maxLength: 120, size: 'max' }), (steps) => {
      const model = new Model()
      for (const [wait, each] of steps) {
        model.advance(wait)
        model.do(each)
        model.clock.checkInvariants()
      }
      model.settle()
    }),
    { numRuns: 400 },
  )
})

test('a renewal fails if the lease expires before its checkpoint is cleared', () => {
  const model = new Model()
  model.do({ do: 'grant', id: 3n, ttl: 400 })
  model.advance(300_000)
  model.do({ do: 'keep-alive', id: 3n })
  model.advance(450_000)
  for (let i = 0; i < 3; i++) model.do({ do: 'apply-checkpoint' })
  assert.equal(model.waiting.size, 1)
  model.do({ do: 'apply-revoke' })
  assert.equal(model.waiting.size, 0)
})

type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

/** Models the log, the clients and time. */
class Model {
  readonly clock = new LeaseClock({ electionTimeoutMs: 1000, sliceLeases: 2 })
  now = 0
  term = 1
  readonly granted = new Map<bigint, number>()
  /** The expiry time that each lease's client may rely on. */
  readonly guaranteedExpiry = new Map<bigint, number>()
  readonly waiting = new Map<number, bigint>()
  revokes: bigint[] = []
  checkpoints: (readonly [bigint, number])[] = []
  #ticket = 0

  constructor() {
    this.clock.promote(1, 0)
  }

  advance(ms: number): void {
    const until = this.now + ms
    while (this.now < until) {
      this.now = Math.min(until, this.now + 500)
      this.handle(this.clock.tick(this.now))
    }
  }

  do(each: Step): void {
    const { clock, now } = this
    if (each.do === 'grant' && !this.granted.has(each.id)) {
      this.granted.set(each.id, each.ttl)
      this.guaranteedExpiry.set(each.id, now + each.ttl * 1000)
      clock.onGranted({ id: each.id, grantIndex: 1, ttl: each.ttl, remaining: 0, owner: '' }, now)
    } else if (each.do === 'keep-alive') {
      const ticket = ++this.#ticket
      this.waiting.set(ticket, each.id)
      this.handle(clock.keepAlive(each.id, ticket, now))
    } else if (each.do === 'apply-revoke') {
      const first = this.revokes.shift()
      if (first !== undefined) this.#revoked(first)
    } else if (each.do === 'client-revoke' && this.granted.has(each.id)) {
      this.#revoked(each.id)
    } else if (each.do === 'fail-revoke') {
      const first = this.revokes.shift()
      if (first !== undefined) this.handle(clock.onRevokeFailed(first, now))
    } else if (each.do === 'apply-checkpoint') {
      const first = this.checkpoints.shift()
      if (first !== undefined) this.handle(clock.onCheckpointed(...first))
    } else if (each.do === 'demote') {
      this.#depose()
      this.handle(clock.demote())
    } else if (each.do === 'promote') {
      this.#depose()
      this.handle(clock.promote(++this.term, now))
    }
  }

  handle(effects: readonly LeaseEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'revoke') {
        assert(this.now >= (this.guaranteedExpiry.get(effect.id) ?? 0), 'revoked too early')
        assert.equal(effect.term, this.clock.term)
        if (!this.revokes.includes(effect.id)) this.revokes.push(effect.id)
      } else if (effect.type === 'checkpoint') {
        for (const { id, seconds } of effect.remaining) this.checkpoints.push([id, seconds])
      } else {
        this.#onReply(effect.requestId, effect.ttl)
      }
    }
  }

  /** Checks that, with a stable leader, all keep-alives complete and all leases expire. */
  settle(): void {
    this.#depose()
    this.handle(this.clock.promote(++this.term, this.now))
    for (let i = 0; i < 4000 && this.granted.size > 0; i++) {
      this.advance(500)
      for (const each of this.checkpoints.splice(0)) this.handle(this.clock.onCheckpointed(...each))
      for (const each of this.revokes.splice(0)) this.#revoked(each)
    }
    assert.deepEqual([this.granted.size, this.waiting.size, this.clock.size], [0, 0, 0])
  }

  #onReply(ticket: number, ttl: number | undefined): void {
    const lease = this.waiting.get(ticket)
    assert(lease !== undefined, 'a keep-alive got two replies')
    this.waiting.delete(ticket)
    if (ttl === undefined) return
    assert(ttl !== 0 || !this.granted.has(lease), 'an existing lease was reported missing')
    if (ttl === 0) return
    assert.equal(ttl, this.granted.get(lease))
    assert(!this.revokes.includes(lease), 'a lease was renewed after its revoke was proposed')
    if (this.clock.timeToLive(lease, this.now) !== undefined) {
      const remainingMs = (this.clock.timeToLive(lease, this.now)?.ttl ?? 0) * 1000
      this.guaranteedExpiry.set(
        lease,
        Math.max(this.guaranteedExpiry.get(lease) ?? 0, this.now + remainingMs),
      )
    }
  }

  #revoked(lease: bigint): void {
    if (!this.granted.delete(lease)) return
    this.guaranteedExpiry.delete(lease)
    this.revokes = this.revokes.filter((each) => each !== lease)
    // Checkpoints for this lease precede its revoke in the log.
    this.checkpoints = this.checkpoints.filter(([each]) => each !== lease)
    this.handle(this.clock.onRevoked(lease, this.now))
  }

  /** The uncommitted proposals of a deposed leader are lost. */
  #depose(): void {
    this.revokes = []
    this.checkpoints = []
  }
}
