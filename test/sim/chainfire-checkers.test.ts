/** Tests that Chainfire's checkers accept correct histories and report incorrect ones. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkLeases, LeaseModel } from '../../sim/chainfire/checkers/lease.ts'
import { checkLeaseQueries } from '../../sim/chainfire/checkers/lease-queries.ts'
import { checkLinearizable } from '../../sim/chainfire/checkers/linearizability.ts'
import { execute, expectedRange } from '../../sim/chainfire/checkers/model.ts'
import { Revisions } from '../../sim/chainfire/checkers/revisions.ts'
import { checkWatches } from '../../sim/chainfire/checkers/watch.ts'
import type { Call, WatchRecord, WatchResponse } from '../../sim/chainfire/workload/history.ts'
import {
  modIs,
  put,
  putOf,
  rangeOf,
  remove,
  txn,
  watchOf,
} from '../../sim/chainfire/workload/requests.ts'
import { Timeline } from '../../sim/engine/checkers/timeline.ts'
import type { Command, Event, KeyValue } from '../../src/core/chainfire/kv/types.ts'

/** Builds a timeline and a matching history. Calls start every 10 µs and take 5 µs. */
class HistoryBuilder {
  readonly timeline = new Timeline()
  readonly calls: Call[] = []
  #now = 0

  write(command: Command, overrides: Partial<Call> = {}): this {
    const effect = execute(this.timeline, this.timeline.last, command)
    if (effect.events.length > 0)
      this.timeline.append(this.timeline.last + 1, effect.events, this.#now + 3)
    return this.#call({
      type: 'write',
      command,
      outcome: { ok: true, header: this.#header(this.timeline.last), value: effect.result },
      ...overrides,
    })
  }

  /** Reads at a revision, by default the latest. */
  read(key: string, end = '', revision = this.timeline.last, overrides: object = {}): this {
    const request = rangeOf(key, end)
    const value = expectedRange(this.timeline, revision, request)
    return this.#call({
      type: 'range',
      request,
      outcome: { ok: true, header: this.#header(revision), value },
      ...overrides,
    })
  }

  violations(): string[] {
    return checkLinearizable(this.calls, this.timeline).map((violation) => violation.message)
  }

  #header(revision: number): { revision: number; term: number } {
    return { revision, term: 1 }
  }

  #call(call: object): this {
    const times = { client: 'c1', node: 'n1', invokeUs: this.#now, returnUs: this.#now + 5 }
    this.calls.push({ ...times, ...call } as Call)
    this.#now += 10
    return this
  }
}

const pair = (value: string, modRevision: number, rest: Partial<KeyValue> = {}): KeyValue => ({
  key: new TextEncoder().encode('a'),
  value: new TextEncoder().encode(value),
  createRevision: 2,
  modRevision,
  version: 1,
  lease: 0n,
  ...rest,
})

function assertViolation(history: HistoryBuilder, message: RegExp): void {
  const violations = history.violations()
  assert.ok(
    violations.some((each) => message.test(each)),
    `${message} not in ${violations.join('\n')}`,
  )
}

describe('the linearizability checker', () => {
  it('accepts a correct history with every kind of call', () => {
    const history = new HistoryBuilder()
      .write(put('a', '1'))
      .read('a')
      .write(put('a', '2', { prevKv: true }))
      .write(txn([modIs('a', 3)], [{ op: 'put', request: putOf('b', '1') }]))
      .write(txn([modIs('a', 3)], [{ op: 'range', request: rangeOf('a', '\0') }]))
      .write(remove('a', '', true))
      .write(remove('a'))
      .read('a', '\0')
    assert.deepEqual(history.violations(), [])
  })

  it('accepts an indeterminate write whether or not it was applied', () => {
    const noResponse = { returnUs: undefined, outcome: undefined }
    const history = new HistoryBuilder().write(put('a', '1'), noResponse as Partial<Call>).read('a')
    history.calls.push({ ...(history.calls[0] as Call), command: put('b', 'never') } as Call)
    assert.deepEqual(history.violations(), [])
  })

  it('flags a stale read', () => {
    assertViolation(
      new HistoryBuilder().write(put('a', '1')).write(put('a', '2')).read('a', '', 2),
      /was invoked after/,
    )
  })

  it('flags a lost update', () => {
    const history = new HistoryBuilder().write(put('a', '1'))
    history.write(put('a', '2'), { outcome: putOutcome(2) } as Partial<Call>)
    const lost = { ...(history.calls[0] as Call), invokeUs: 30, returnUs: 35 }
    history.calls.push({ ...lost, command: put('a', 'lost') } as Call)
    assertViolation(history, /does not contain this write|belongs to/)
  })

  it('flags a write that was applied twice', () => {
    const history = new HistoryBuilder().write(put('a', '1'))
    history.write(put('a', '1'))
    history.calls.pop()
    assertViolation(history, /matches no client write/)
  })

  it('flags a value that was never written', () => {
    const outcome = { ok: true, header: { revision: 2, term: 1 }, value: oneRow(pair('ghost', 2)) }
    assertViolation(
      new HistoryBuilder().write(put('a', '1')).read('a', '', 2, { outcome }),
      /, expected /,
    )
  })

  it('flags a comparison that should have failed', () => {
    const history = new HistoryBuilder().write(put('a', '1')).write(put('a', '2'))
    const outcome = {
      ok: true,
      header: { revision: 4, term: 1 },
      value: { op: 'txn', response: { succeeded: true, responses: [] } },
    }
    history.write(txn([modIs('a', 2)], []), { outcome } as Partial<Call>)
    assertViolation(history, /returned .*, expected |revision 4, but the last revision is 3/)
  })

  it('flags revisions that contradict real-time order', () => {
    const history = new HistoryBuilder().write(put('a', '1')).write(put('a', '2'))
    const [first, second] = history.calls as [Call, Call]
    history.calls.splice(0, 2, { ...first, invokeUs: 10, returnUs: 15 } as Call)
    history.calls.push({ ...second, invokeUs: 0, returnUs: 5 } as Call)
    assertViolation(history, /was invoked after/)
  })

  it('flags a read that saw a write before it was invoked', () => {
    const history = new HistoryBuilder().read('a').write(put('a', '1'))
    const early = history.calls[0] as Call
    const value = expectedRange(history.timeline, 2, rangeOf('a'))
    const outcome = { ok: true, header: { revision: 2, term: 1 }, value }
    history.calls[0] = { ...early, outcome } as Call
    assertViolation(history, /before its write was invoked/)
  })

  it('flags an acknowledged write that was lost', () => {
    const history = new HistoryBuilder().write(put('a', '1'))
    const lost = history.calls[0] as Call
    history.calls.push({ ...lost, command: put('b', '1'), outcome: putOutcome(3) } as Call)
    assertViolation(history, /revision 3, but the last revision is 2/)
  })
})

const putOutcome = (revision: number): object => ({
  ok: true,
  header: { revision, term: 1 },
  value: { op: 'put', response: { prevKv: undefined } },
})
const oneRow = (kv: KeyValue): object => ({ kvs: [kv], more: false, count: 1 })

describe('the watch checker', () => {
  const timeline = new Timeline()
  for (const value of ['1', '2', '3']) {
    timeline.append(timeline.last + 1, execute(timeline, timeline.last, put('a', value)).events)
  }
  const responseOf = (
    events: readonly Event[],
    overrides: Partial<WatchResponse> = {},
  ): WatchResponse => ({
    revision: timeline.last,
    events: events.map((event) => ({ ...event, prevKv: undefined })),
    ...overrides,
  })
  const violations = (...responses: WatchResponse[]): string[] => {
    const record: WatchRecord = {
      client: 'c1',
      node: 'n1',
      create: watchOf('a', '', 2),
      responses: responses.map((response, i) => ({ atUs: i, response })),
    }
    return checkWatches([record], timeline).map((violation) => violation.message)
  }
  const created = responseOf([], { created: true })
  const [two, three, four] = [2, 3, 4].map((revision) => timeline.eventsAt(revision)[0] as Event)

  it('accepts an ordered and complete stream', () => {
    assert.deepEqual(
      violations(created, responseOf([two!, three!]), responseOf([four!]), responseOf([])),
      [],
    )
  })

  it('flags a split revision, unrequested fragments and interrupted fragments', () => {
    const puts = ['a', 'b'].map((key) => ({ op: 'put', request: putOf(key, '1') }) as const)
    const line = new Timeline()
    line.append(2, execute(line, line.last, txn([], puts)).events)
    const revision = 2
    const [a, b] = line.eventsAt(2) as [Event, Event]
    const part = (events: Event[], fragment: boolean) => responseOf(events, { revision, fragment })
    const check = (fragment: boolean, parts: WatchResponse[], interrupts = false): string => {
      const responses = [{ ...created, revision }, ...parts].map((response) => ({
        atUs: 0,
        response,
        interrupts,
      }))
      const create = watchOf('a', 'z', 2, { fragment })
      return checkWatches([{ client: 'c1', node: 'n1', create, responses }], line)[0]?.message ?? ''
    }
    assert.equal(check(true, [part([a], true), part([b], true), part([], false)]), '')
    assert.match(check(false, [part([a], false), part([b], false)]), /was split/)
    assert.match(check(true, [part([a], true), part([], false)]), /was split/)
    assert.match(check(false, [part([a], true), part([b], false)]), /without asking/)
    assert.match(check(true, [part([a, b], false)], true), /between/)
  })

  it('flags a gap', () => {
    assert.match(violations(created, responseOf([two!, four!])).join(), /, expected /)
  })

  it('flags duplicate events, reordered events and a premature progress notification', () => {
    assert.match(
      violations(created, responseOf([two!]), responseOf([two!, three!])).join(),
      /after revision 2/,
    )
    assert.match(
      violations(created, responseOf([three!, two!])).join(),
      /, expected |did not receive|after/,
    )
    assert.match(violations(created, responseOf([])).join(), /did not receive/)
  })
})

describe('the lease checker', () => {
  const lifetime = { id: 7n, ttlSeconds: 5, grantedUs: 0, endedUs: 6_000_000 }
  const keepAlive = (invokeUs: number, ttl: number): Call => ({
    type: 'keep-alive',
    id: 7n,
    client: 'c1',
    node: 'n1',
    invokeUs,
    returnUs: invokeUs + 10,
    outcome: { ok: true, header: { revision: 1, term: 1 }, value: { ttl } },
  })

  it('accepts a lease that expired after its TTL', () => {
    assert.deepEqual(checkLeases([keepAlive(900_000, 5), keepAlive(6_000_001, 0)], [lifetime]), [])
  })

  it('flags a lease that expired early', () => {
    const violations = checkLeases([keepAlive(2_000_000, 5)], [lifetime])
    assert.match(violations[0]?.message ?? '', /expired \d+ms early/)
  })

  it('flags a successful keep-alive of an expired lease', () => {
    const violations = checkLeases([keepAlive(7_000_000, 5)], [lifetime])
    assert.equal(violations[0]?.invariant, 'lease.stays-expired')
  })
})

describe('the checker of lease listings', () => {
  const callAt = (invokeUs: number, revision: number, rest: object, value: object = {}) => {
    const outcome = { ok: true, header: { revision, term: 1 }, value }
    return { client: 'c1', node: 'n1', invokeUs, returnUs: invokeUs + 5, outcome, ...rest } as Call
  }

  /** A lease is granted at revision 1. Revisions 2 and 3 follow, and then the listing. */
  function accepts(revision: number, ids: bigint[], endedUs?: number): boolean {
    const calls = [
      callAt(10, 1, { type: 'write', command: { op: 'lease-grant', id: 7n, ttl: 5 } }),
      callAt(30, 2, { type: 'write', command: put('a', '1') }),
      callAt(40, 3, { type: 'write', command: put('a', '2') }),
      callAt(60, revision, { type: 'leases' }, ids),
    ]
    const leases = new LeaseModel(calls, [{ id: 7n, ttlSeconds: 5, grantedUs: 12, endedUs }])
    const models = { leases, timeline: new Timeline(), revisions: new Revisions(calls, 3) }
    return checkLeaseQueries(calls, { ...models, isCalm: () => true }).length === 0
  }

  it('accepts a member that lags behind, also at the newest revision', () => {
    assert.deepEqual([accepts(1, []), accepts(3, [7n], 50)], [true, true])
  })

  it('flags a listing that is older than its revision', () => {
    assert.deepEqual([accepts(3, []), accepts(3, [7n], 20)], [false, false])
  })
})
