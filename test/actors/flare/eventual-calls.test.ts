/** Calls to eventual namespaces: which replica is asked, what goes again, and what a caller may believe. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventualPart, Outcome } from '../../../src/api/flaredb/router/flare.ts'
import { FlareCalls } from '../../../src/api/flaredb/router/flare-calls.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { EventualOp } from '../../../src/core/eventual/types.ts'
import { Outside } from '../../../src/runtime/outside.ts'
import type { EventualWrite } from '../../../src/wire/messages/eventual.ts'
import { key, NODES, ScriptedRegions, text, type Verdict } from '../../support/scripted-regions.ts'

const putOf = (name: string): EventualOp => ({
  key: key(name),
  action: 'put',
  value: key(`value of ${name}`),
  ttlMs: 0,
})

class Bed {
  readonly cluster: ScriptedRegions
  readonly calls: FlareCalls

  constructor(...cuts: readonly string[]) {
    this.cluster = new ScriptedRegions(...cuts)
    this.cluster.mode = 'eventual'
    const node = NODES[1] as (typeof NODES)[number]
    this.calls = FlareCalls.over(new Outside(this.cluster), { node, timeoutMs: 5000 })
  }

  /** Decides for each node that a region is asked on. */
  meddle(verdictOf: (node: string, write: boolean) => Verdict | undefined): void {
    this.cluster.meddle = (to, { kind }) =>
      to.kind === 'region' ? verdictOf(to.node, kind === 'eventual.write') : undefined
  }

  write(...names: readonly string[]): Outcome<readonly EventualPart[]> {
    let told: Outcome<readonly EventualPart[]> | undefined
    const batch = { ops: names.map(putOf), after: undefined, look: false }
    this.calls.rawBatch('', batch, (outcome) => {
      told = outcome
    })
    this.cluster.run()
    assert.ok(told !== undefined, 'no outcome')
    return told
  }

  read(...names: readonly string[]): string[] {
    let rows: string[] | undefined
    this.calls.rawGet('', names.map(key), (told) => {
      rows = told.ok ? told.value.map(({ value }) => text(value)) : [told.problem.text]
    })
    this.cluster.run()
    return rows ?? assert.fail('no answer')
  }

  /** Nodes whose replicas were asked. */
  askedNodes(): string[] {
    return this.cluster.asked.flatMap(({ to }) => (to.kind === 'region' ? [to.node] : []))
  }
}

const first = (told: Outcome<readonly EventualPart[]>) => {
  assert.ok(told.ok)
  return told.value[0]?.outcome
}

test('the replica of the own node is asked, whoever leads', () => {
  const bed = new Bed()
  assert.equal(first(bed.write('a'))?.type, 'written')
  assert.deepEqual(bed.read('a', 'none'), ['value of a'])
  assert.deepEqual(bed.askedNodes(), ['n2', 'n2'])
})

test('one that is not ready, or not there, is passed over at once; one that is silent is left alone for a while', () => {
  const bed = new Bed()
  bed.meddle((node) =>
    node === 'n2'
      ? ({ kind: 'region.refused', refusal: { reason: 'not-ready' } } as never)
      : undefined,
  )
  assert.equal(first(bed.write('a'))?.type, 'written')
  bed.meddle((node) => (node === 'n2' ? 'silent' : undefined))
  assert.equal(first(bed.write('b'))?.type, 'written')
  bed.cluster.asked.length = 0
  assert.equal(first(bed.write('c'))?.type, 'written')
  assert.deepEqual(bed.askedNodes(), ['n1'], 'n2 is avoided')
})

test('a batch over regions goes in parts, and each says what became of it', () => {
  const bed = new Bed('m')
  bed.cluster.meddle = (to) =>
    to.kind === 'region' && to.key === '2'
      ? ({ kind: 'region.refused', refusal: { reason: 'no-space' } } as never)
      : undefined
  const told = bed.write('z', 'a', 'y')
  assert.ok(told.ok)
  assert.deepEqual(
    told.value.map(({ ops, outcome }) => [
      ops,
      outcome.type === 'failed' ? outcome.problem.reason : outcome.type,
    ]),
    [
      [[0, 2], 'no-space'],
      [[1], 'written'],
    ],
  )
})

test('a write that was sent and not answered is never called undone', () => {
  const bed = new Bed()
  let asked = 0
  bed.meddle((_, write) => {
    if (!write) return undefined
    asked += 1
    return asked === 1
      ? 'done-silent'
      : ({ kind: 'region.refused', refusal: { reason: 'no-space' } } as never)
  })
  const outcome = first(bed.write('a'))
  assert.equal(outcome?.type === 'failed' && outcome.problem.reason, 'undetermined')
})

test('a replica on its way to another mode is asked until it is there; then the caller hears which it is', () => {
  const bed = new Bed()
  let left = 5
  bed.meddle(() => {
    left -= 1
    const reason = left > 0 ? 'mode-changes' : 'strong-namespace'
    return { kind: 'region.refused', refusal: { reason } } as never
  })
  const outcome = first(bed.write('a'))
  assert.equal(outcome?.type === 'failed' && outcome.problem.reason, 'namespace-mode')
  assert.equal(left, 0)
})

test('what a client has read before goes along; strong calls are refused by name', () => {
  const bed = new Bed()
  const batch = { ops: [putOf('a')], after: 77n as never, look: true }
  bed.calls.rawBatch('', batch, () => {})
  bed.cluster.run()
  const sent = bed.cluster.asked.at(-1)?.message as EventualWrite
  assert.deepEqual([sent.after, sent.look], [77n, true])
  let text = ''
  bed.calls.write('', { ...putOf('a'), expect: 0n as never }, undefined, (told) => {
    text = told.ok ? 'done' : told.problem.text
  })
  bed.calls.deleteRange('', { from: EMPTY, to: EMPTY }, 1, (told) => {
    text += told.ok ? 'done' : told.problem.text
  })
  bed.cluster.run()
  assert.match(text, /^namespace default is eventual: .*namespace default is eventual: /)
})
