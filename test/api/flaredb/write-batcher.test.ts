/** Batching of concurrent writes into one command, and the result of each write. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import {
  type IdempotencyKey,
  timestamp,
  type WriteOp,
} from '../../../src/core/flaredb/region/types.ts'
import {
  key,
  NODES,
  ScriptedRegions,
  type ScriptedRequest,
  text,
} from '../../support/scripted-regions.ts'

const [node] = NODES as [(typeof NODES)[number]]
const TIMEOUT_MS = 5000

/** Two regions, split at m, with cached routes. */
class Fixture {
  readonly cluster = new ScriptedRegions('m')
  readonly results = new Map<string, { readonly status: string; readonly atMs: number }>()
  #sequence = 0
  readonly #router = FlareRouter.create(this.cluster, { node, timeoutMs: TIMEOUT_MS })

  constructor() {
    this.write('a', 'z')
    this.advance(1000)
    this.cluster.requests.length = 0
    this.results.clear()
  }

  /** Starts one write per key. */
  write(...names: readonly string[]): void {
    for (const name of names) this.startWrite(name, TIMEOUT_MS)
  }

  /** Starts one write per key, each with the next idempotency key of one session. */
  writeWithSession(...names: readonly string[]): void {
    for (const name of names) {
      this.#sequence++
      const idempotencyKey = { session: timestamp(1n), sequence: this.#sequence, ackedBelow: 0 }
      this.startWrite(name, TIMEOUT_MS, idempotencyKey)
    }
  }

  startWrite(name: string, timeoutMs: number, idempotencyKey?: IdempotencyKey): void {
    const op: WriteOp = {
      key: key(name),
      action: 'put',
      value: key(name),
      ttlMs: 0,
      expect: undefined,
    }
    this.#router.within(timeoutMs).write('', op, idempotencyKey, (result) => {
      const status = result.ok ? result.value.type : result.problem.reason
      this.results.set(name, { status, atMs: this.cluster.nowMs() })
    })
  }

  advance(ms: number): void {
    this.cluster.run(this.cluster.nowMs() + ms)
  }

  statuses(...names: readonly string[]): (string | undefined)[] {
    return names.map((name) => this.results.get(name)?.status)
  }

  /** The keys of each command, in the order sent. */
  get commands(): string[] {
    return this.cluster.requests.flatMap(({ to, message }) =>
      to.kind === 'region' ? [keysOf(message).join('')] : [],
    )
  }
}

function keysOf(message: ScriptedRequest): string[] {
  if (message.kind !== 'write' || message.command.op !== 'write') return []
  return message.command.ops.map((op) => text(op.key))
}

test('writes that arrive during a round share the next round and its timestamp', () => {
  const fixture = new Fixture()
  fixture.write('b')
  fixture.advance(0.5)
  fixture.write('c', 'd', 'y', 'e')
  fixture.advance(1000)
  assert.deepEqual(fixture.commands, ['b', 'cde', 'y'])
  assert.deepEqual(fixture.statuses('b', 'c', 'd', 'e', 'y'), Array(5).fill('written'))
  const calls = fixture.cluster.requests.filter(({ message }) => message.kind === 'get-timestamps')
  assert.equal(calls.length, 2)
})

test('two writes of one key are sent in separate commands', () => {
  const fixture = new Fixture()
  fixture.write('b', 'c', 'b')
  fixture.advance(1000)
  assert.deepEqual(fixture.commands, ['bc', 'b'])
  const versions = fixture.cluster.changes.filter((change) => text(change.key) === 'b')
  assert.equal(new Set(versions.map(({ version }) => version)).size, 2)
})

test('the writes of a rejected command are retried one by one', () => {
  const fixture = new Fixture()
  const quota = { reason: 'quota', namespace: 'default', limit: 'keys', max: 7 } as const
  fixture.cluster.intercept = (_, message) => (keysOf(message).includes('c') ? quota : undefined)
  fixture.write('b', 'c', 'd')
  fixture.advance(1000)
  assert.deepEqual(fixture.commands, ['bcd', 'b', 'c', 'd'])
  assert.deepEqual(fixture.statuses('b', 'c', 'd'), ['written', 'quota', 'written'])
})

test('a lost reply makes all its writes undetermined, and a slow region does not delay others', () => {
  const fixture = new Fixture()
  fixture.cluster.intercept = (to) =>
    to.kind === 'region' && to.key === '1' ? 'request-lost' : undefined
  fixture.write('b', 'c', 'y')
  fixture.advance(1)
  fixture.write('x', 'd')
  fixture.advance(300)
  fixture.write('w')
  fixture.advance(10)
  assert.deepEqual(fixture.statuses('y', 'x', 'w', 'b'), [
    'written',
    'written',
    'written',
    undefined,
  ])
  fixture.advance(6000)
  assert.deepEqual(fixture.statuses('b', 'c', 'd'), Array(3).fill('undetermined'))
  assert.deepEqual(fixture.commands, ['bc', 'y', 'x', 'd', 'w'])
})

test('a write that is close to its deadline is not batched', () => {
  const fixture = new Fixture()
  fixture.cluster.intercept = (to) => (to.kind === 'region' ? 'request-lost' : undefined)
  fixture.write('b')
  fixture.startWrite('c', 300)
  fixture.advance(400)
  assert.deepEqual(fixture.statuses('b', 'c'), [undefined, 'undetermined'])
})

test('rounds do not overlap while all regions are slow', () => {
  const fixture = new Fixture()
  fixture.cluster.intercept = (to) => (to.kind === 'region' ? 'request-lost' : undefined)
  fixture.write('b', 'y')
  fixture.advance(1)
  fixture.write('c')
  fixture.advance(400)
  assert.deepEqual(fixture.commands, ['b', 'y'])
  fixture.advance(1000)
  assert.deepEqual(fixture.commands, ['b', 'y', 'c'])
})

test('writes with idempotency keys are combined only with each other', () => {
  const fixture = new Fixture()
  fixture.writeWithSession('b')
  fixture.write('c')
  fixture.writeWithSession('d')
  fixture.advance(1000)
  assert.deepEqual(fixture.commands, ['bd', 'c'])
  assert.deepEqual(fixture.statuses('b', 'c', 'd'), Array(3).fill('written'))
})

test('writes with idempotency keys are resent one by one after a lost reply', () => {
  const fixture = new Fixture()
  let lost = 0
  fixture.cluster.intercept = (to) =>
    to.kind === 'region' && lost++ === 0 ? 'reply-lost' : undefined
  fixture.writeWithSession('b', 'd')
  fixture.advance(3000)
  // Another peer is tried first, because the leader may be down.
  assert.deepEqual(fixture.commands, ['bd', 'b', 'd', 'b', 'd'])
  assert.deepEqual(fixture.statuses('b', 'd'), ['written', 'written'])
})

test('a lookup is repeated if the placement driver loses its leadership meanwhile', () => {
  const cluster = new ScriptedRegions('m')
  const faults = [{ reason: 'undetermined' } as const]
  cluster.intercept = (to) => (to.kind === 'placement-driver' ? faults.pop() : undefined)
  const results: boolean[] = []
  const router = FlareRouter.create(cluster, { node, timeoutMs: TIMEOUT_MS })
  router.get('', [key('a')], undefined, ({ ok }) => results.push(ok))
  cluster.run(cluster.nowMs() + 1000)
  assert.deepEqual([results, faults], [[true], []])
})
