/** Routing in eventual namespaces: replica selection, retries and results. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventualPart, Outcome } from '../../../src/api/flaredb/router/async-router.ts'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { EventualOp } from '../../../src/core/flaredb/eventual/types.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import { type Fault, key, NODES, ScriptedRegions, text } from '../../support/scripted-regions.ts'

const putOf = (name: string): EventualOp => ({
  key: key(name),
  action: 'put',
  value: key(`value of ${name}`),
  ttlMs: 0,
})

class Fixture {
  readonly cluster: ScriptedRegions
  readonly router: FlareRouter

  constructor(...splitKeys: readonly string[]) {
    this.cluster = new ScriptedRegions(...splitKeys)
    this.cluster.mode = 'eventual'
    const node = NODES[1] as (typeof NODES)[number]
    this.router = FlareRouter.create(this.cluster, { node, timeoutMs: 5000 })
  }

  /** Injects faults into requests to regions. */
  intercept(faultFor: (node: string, write: boolean) => Fault | undefined): void {
    this.cluster.intercept = (to, { kind }) =>
      to.kind === 'region' ? faultFor(to.node, kind === 'eventual-write') : undefined
  }

  write(...names: readonly string[]): Outcome<readonly EventualPart[]> {
    let result: Outcome<readonly EventualPart[]> | undefined
    const batch = { ops: names.map(putOf), after: undefined, checkExisting: false }
    this.router.rawBatch('', batch, (outcome) => {
      result = outcome
    })
    this.cluster.run()
    assert.ok(result !== undefined, 'no outcome')
    return result
  }

  read(...names: readonly string[]): string[] {
    let rows: string[] | undefined
    this.router.rawGet('', names.map(key), (result) => {
      rows = result.ok ? result.value.map(({ value }) => text(value)) : [result.problem.text]
    })
    this.cluster.run()
    return rows ?? assert.fail('no result')
  }

  /** The nodes to which region requests were sent. */
  contactedNodes(): string[] {
    return this.cluster.requests.flatMap(({ to }) => (to.kind === 'region' ? [to.node] : []))
  }
}

const firstOutcome = (result: Outcome<readonly EventualPart[]>) => {
  assert.ok(result.ok)
  return result.value[0]?.outcome
}

test('the local replica is preferred to the leader', () => {
  const fixture = new Fixture()
  assert.equal(firstOutcome(fixture.write('a'))?.type, 'written')
  assert.deepEqual(fixture.read('a', 'none'), ['value of a'])
  assert.deepEqual(fixture.contactedNodes(), ['n2', 'n2'])
})

test('a replica that is not ready is skipped, and one that does not reply is avoided for a while', () => {
  const fixture = new Fixture()
  fixture.intercept((node) => (node === 'n2' ? { reason: 'not-ready' } : undefined))
  assert.equal(firstOutcome(fixture.write('a'))?.type, 'written')
  fixture.intercept((node) => (node === 'n2' ? 'request-lost' : undefined))
  assert.equal(firstOutcome(fixture.write('b'))?.type, 'written')
  fixture.cluster.requests.length = 0
  assert.equal(firstOutcome(fixture.write('c'))?.type, 'written')
  assert.deepEqual(fixture.contactedNodes(), ['n1'], 'n2 is avoided')
})

test('a batch is split by region, with a result for each part', () => {
  const fixture = new Fixture('m')
  fixture.cluster.intercept = (to) =>
    to.kind === 'region' && to.key === '2' ? { reason: 'no-space' } : undefined
  const result = fixture.write('z', 'a', 'y')
  assert.ok(result.ok)
  assert.deepEqual(
    result.value.map(({ ops, outcome }) => [
      ops,
      outcome.type === 'failed' ? outcome.problem.reason : outcome.type,
    ]),
    [
      [[0, 2], 'no-space'],
      [[1], 'written'],
    ],
  )
})

test('a write whose reply was lost stays undetermined after a later rejection', () => {
  const fixture = new Fixture()
  let attempts = 0
  fixture.intercept((_, write) => {
    if (!write) return undefined
    attempts += 1
    return attempts === 1 ? 'reply-lost' : { reason: 'no-space' }
  })
  const outcome = firstOutcome(fixture.write('a'))
  assert.equal(outcome?.type === 'failed' && outcome.problem.reason, 'undetermined')
})

test('a write is retried during a mode change, then fails with namespace-mode', () => {
  const fixture = new Fixture()
  let remaining = 5
  fixture.intercept(() => {
    remaining -= 1
    const reason = remaining > 0 ? 'mode-changes' : 'strong-namespace'
    return { reason }
  })
  const outcome = firstOutcome(fixture.write('a'))
  assert.equal(outcome?.type === 'failed' && outcome.problem.reason, 'namespace-mode')
  assert.equal(remaining, 0)
})

test('the version that the client read is passed on, and strong calls are rejected', () => {
  const fixture = new Fixture()
  const batch = { ops: [putOf('a')], after: timestamp(77n), checkExisting: true }
  fixture.router.rawBatch('', batch, () => {})
  fixture.cluster.run()
  const sent = fixture.cluster.requests.at(-1)?.message
  assert.ok(sent?.kind === 'eventual-write')
  assert.deepEqual([sent.after, sent.checkExisting], [77n, true])
  let text = ''
  fixture.router.write('', { ...putOf('a'), expect: timestamp(0n) }, undefined, (result) => {
    text = result.ok ? 'done' : result.problem.text
  })
  fixture.router.deleteRange('', { from: EMPTY, to: EMPTY }, 1, (result) => {
    text += result.ok ? 'done' : result.problem.text
  })
  fixture.cluster.run()
  assert.match(text, /^namespace default is eventual: .*namespace default is eventual: /)
})
