/** Batching of concurrent gets into one query, and the result of each get. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import { FlareWorld } from '../../support/flare-world.ts'
import { key, NODES, ScriptedRegions, text } from '../../support/scripted-regions.ts'

const [node] = NODES as [(typeof NODES)[number]]

/** Two regions, split at m, with cached routes. The keys a, b and z exist. */
function setUp() {
  const cluster = new ScriptedRegions('m')
  const router = FlareRouter.create(cluster, { node, timeoutMs: 5000 })
  for (const name of 'abz') {
    const value = key(name.toUpperCase())
    cluster.rows.set(name, { key: key(name), value, version: timestamp(1n), expiryMs: 0 })
  }
  const get = (names: Iterable<string>, timeoutMs = 5000) => {
    const results: string[] = []
    cluster.requests.length = 0
    for (const [i, name] of [...names].entries()) {
      router.within(timeoutMs).get('', [key(name)], undefined, (rows) => {
        results[i] = rows.ok ? rows.value.map((row) => text(row.value)).join() : rows.problem.reason
      })
    }
    cluster.run(cluster.nowMs() + timeoutMs + 10)
    const queries = cluster.requests.flatMap(({ message }) =>
      message.kind === 'read' && message.query.op === 'get' ? [message.query.keys.length] : [],
    )
    return { results, queries }
  }
  get('az')
  return { cluster, get }
}

test('concurrent gets share one query per region, and each gets its own row', () => {
  assert.deepEqual(setUp().get('cazbca'), {
    results: ['', 'A', 'Z', 'B', '', 'A'],
    queries: [5, 1],
  })
})

test('a query is bounded in keys and in bytes', () => {
  const { get } = setUp()
  assert.deepEqual(get('a'.repeat(200)).queries, [128, 72])
  assert.deepEqual(get(Array(10).fill('a'.repeat(8192))).queries, [8, 2])
})

test('the gets of a query that a split has outdated are routed again', () => {
  const { cluster, get } = setUp()
  cluster.split(1, 'b', 3)
  assert.deepEqual(get('ab').results, ['A', 'B'])
})

test('a get with a short deadline ends by then', () => {
  const { cluster, get } = setUp()
  cluster.intercept = () => 'request-lost'
  assert.deepEqual(get('a', 300).results, ['unavailable'])
})

test('the gets that do not fit in the reply are sent again', async () => {
  const world = new FlareWorld({ nodes: 1 })
  const names = [...'abcd']
  for (const name of names) await world.put(name, name.repeat(600_000))
  const gets = names.map((name) => world.flare().get('', [key(name)], undefined))
  for (const [i, name] of names.entries()) {
    const [row] = await world.value(gets[i] as (typeof gets)[number])
    assert.ok(row !== undefined && text(row.value) === name.repeat(600_000))
  }
})
