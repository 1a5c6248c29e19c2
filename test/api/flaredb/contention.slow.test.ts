/** Conflicting transactions from routers on three inline nodes. */

// @covers src/api/flaredb src/core/flaredb/{txn,region}/** src/actors/flaredb/region/lock-resolver.ts

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { AsyncFlareRouter, Outcome } from '../../../src/api/flaredb/router/async-router.ts'
import type { NamedKey } from '../../../src/api/flaredb/router/router.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import { NOOP_METER } from '../../../src/base/ports.ts'
import { namespaceId, regionId, type Timestamp } from '../../../src/core/flaredb/region/types.ts'
import { FlareWorld, mutationOf, putOf } from '../../support/flare-world.ts'
import { key, text } from '../../support/scripted-regions.ts'

const HOLD_MS = 1000
const ROUNDS = 4

async function unwrap<T>(call: Promise<Outcome<T>>): Promise<T> {
  const outcome = await call
  assert.ok(outcome.ok, inspect(outcome))
  return outcome.value
}

/** `a` and `z` are two regions of the default namespace, and `one/k` and `two/k` two more. */
async function createWorld(): Promise<FlareWorld> {
  const world = new FlareWorld()
  await world.put('b', '0')
  await world.split('m')
  for (const name of ['one', 'two']) {
    await world.value(world.flare().createNamespace(name, 'strong'))
    await world.value(world.flare().write(name, putOf('b', '0'), undefined))
  }
  return world
}

function keyOf(path: string): NamedKey {
  const [name = '', namespace = ''] = path.split('/').reverse()
  return { namespace, key: key(name) }
}

async function counter(flare: AsyncFlareRouter, at: NamedKey, readTs?: Timestamp): Promise<number> {
  const [row] = await unwrap(flare.get(at.namespace, [at.key], readTs))
  return row === undefined ? 0 : Number(text(row.value))
}

/** Increments counters as the client library would. Returns the number of attempts. */
async function increment(flare: AsyncFlareRouter, paths: readonly string[]): Promise<number> {
  const keys = paths.map(keyOf)
  const { first } = await unwrap(flare.getTimestamps(1))
  for (let attempts = 1, start = first; ; attempts++) {
    const mutations = await Promise.all(
      keys.map(async (at) => {
        const value = key(`${(await counter(flare, at, start)) + 1}`)
        return { ...at, action: 'put', value } as const
      }),
    )
    const owner = attempts > 1 ? first : undefined
    const result = await unwrap(flare.commitRetry(owner, start, mutations))
    if (result.type === 'committed') return attempts
    start = await unwrap(flare.beginRetry(first, keys, HOLD_MS))
  }
}

/** Runs one client per key set, and checks the counters. Returns the most attempts of a commit. */
async function contend(
  world: FlareWorld,
  clients: readonly (readonly string[])[],
  nodes = world.cluster.names,
  meanwhile = async (): Promise<void> => {},
): Promise<number> {
  const attempts: number[] = []
  const loops = clients.map(async (paths, i) => {
    const flare = world.flare(nodes[i % nodes.length])
    for (let round = 0; round < ROUNDS; round++) attempts.push(await increment(flare, paths))
  })
  await meanwhile()
  await world.cluster.resolve(Promise.all(loops), 120_000)
  for (const [path, { length }] of Map.groupBy(clients.flat(), (each) => each)) {
    const count = await world.cluster.resolve(counter(world.flare(nodes[0]), keyOf(path)))
    assert.equal(count, length * ROUNDS, path)
  }
  return Math.max(...attempts)
}

const nowMs = (world: FlareWorld): number => world.cluster.world.clock.monotonicMs()
const times = (count: number, paths: string): string[][] =>
  Array.from({ length: count }, () => paths.split(' '))
const MANY = Array.from({ length: 40 }, (_, i) => `${'a z one/ two/'.split(' ')[i % 4]}${i}`)

for (const [name, clients] of Object.entries({
  'one hot key': times(9, 'a'),
  'two keys in opposite orders': [...times(4, 'a z'), ...times(4, 'z a')],
  'a cycle across regions and namespaces': ['a z', 'z one/k', 'one/k two/k', 'two/k a'].flatMap(
    (paths) => times(2, paths),
  ),
  'different primaries and common secondaries': [...'abcdef'].flatMap((own) =>
    times(1, `${own} z one/k two/k`),
  ),
  'a large transaction among small ones': [MANY, ...MANY.slice(0, 8).map((path) => [path])],
})) {
  test(`with ${name}, every transaction commits by its second attempt`, async () => {
    const world = await createWorld()
    const startMs = nowMs(world)
    assert.equal(await contend(world, clients), 2)
    assert.ok(nowMs(world) - startMs < 500, 'a wait timed out instead of being woken')
  })
}

test('queued transactions go on after the crash of a leader', async () => {
  const world = await createWorld()
  const leader = await world.cluster.waitForServing(regionId(1))
  const others = world.cluster.names.filter((name) => name !== leader)
  await world.value(world.flare().beginRetry(await world.timestamp(), [keyOf('z')], 5000))
  await contend(world, times(4, 'z a'), others, async () => {
    await world.cluster.world.advance(200)
    world.cluster.crash(leader)
  })
})

test('queued transactions go on after a split', async () => {
  const world = new FlareWorld()
  await world.put('b', '0')
  await world.value(world.flare().beginRetry(await world.timestamp(), [keyOf('a')], 2000))
  await contend(world, times(4, 'z a'), world.cluster.names, () => world.split('m'))
})

test('queued transactions go on after a merge', async () => {
  const world = await createWorld()
  const regions = async () =>
    (await world.value(world.flare().regions('', regionId(0), 10))).regions
  const [source, target] = (await regions()).map(({ descriptor }) => descriptor.id)
  assert.ok(source !== undefined && target !== undefined)
  const startMs = nowMs(world)
  await world.value(world.flare().beginRetry(await world.timestamp(), ['a', 'z'].map(keyOf), 5000))
  await contend(world, [['a'], ['z'], ...times(4, 'z a')], world.cluster.names, async () => {
    await world.cluster.world.advance(100)
    await world.value(world.flare().addOperator(source, { action: 'merge', into: target }))
  })
  assert.ok(nowMs(world) - startMs < 5000, 'the merge did not happen while they waited')
  assert.equal((await regions()).length, 1)
})

test("the queue outlasts a dead client's lock and another's reservation", async () => {
  const world = await createWorld()
  const startTs = await world.timestamp()
  await world.cluster.write({
    op: 'prewrite',
    startTs,
    primary: key('z'),
    primaryNamespace: namespaceId(1),
    ttlMs: 3000,
    mutations: [{ key: key('z'), action: 'put', value: key('99') }],
    onePhase: false,
  })
  await world.value(world.flare().beginRetry(startTs, [keyOf('one/k')], HOLD_MS))
  assert.equal(await contend(world, times(4, 'one/k z a')), 2)
})

test('a plain write waits for a reservation until it is released', async () => {
  const world = await createWorld()
  const flare = world.flare(world.cluster.names[1] as NodeName)
  const owner = await world.timestamp()
  await world.value(flare.beginRetry(owner, [keyOf('a')], 5000))
  const write = world.flare().write('', putOf('a', 'late'), undefined)
  await world.cluster.world.advance(1200)
  assert.deepEqual(await world.read(['a']), [])
  await world.value(flare.release(owner, [keyOf('a')]))
  const releasedMs = nowMs(world)
  await world.value(write)
  assert.ok(nowMs(world) - releasedMs < 100, 'the write was not woken')
})

test('a write with a short deadline still waits for its turn', async () => {
  const world = await createWorld()
  const owner = await world.timestamp()
  await world.value(world.flare().beginRetry(owner, [keyOf('a')], 5000))
  const write = world.flare().within(200).write('', putOf('a', 'x'), undefined)
  await world.cluster.world.advance(30)
  await world.value(world.flare().release(owner, [keyOf('a')]))
  await world.value(write)
  await world.value(world.flare().beginRetry(owner, [keyOf('a')], 5000))
  const late = await world.outcome(world.flare().within(200).write('', putOf('a', 'y'), undefined))
  assert.equal(late.ok || late.problem.reason, 'locked')
})

test('waits and expired reservations are counted', async (t) => {
  const world = await createWorld()
  const meters = [t.mock.method(NOOP_METER, 'count'), t.mock.method(NOOP_METER, 'observe')]
  await world.value(world.flare().beginRetry(await world.timestamp(), [keyOf('a')], 1300))
  await world.put('a', 'x')
  const names = meters.flatMap(({ mock }) => mock.calls.map((call) => call.arguments[0]))
  assert.deepEqual(
    [...new Set(names.filter((name) => /lock_wait|reservations/.test(name)))],
    [
      'plasma_region_lock_waits_total{outcome="timeout"}',
      'plasma_region_reservations_expired_total',
      'plasma_region_lock_waits_total{outcome="woken"}',
      'plasma_region_lock_wait_seconds',
    ],
  )
})

test('a reader waits for a young transaction instead of pushing it', async () => {
  const world = await createWorld()
  const startTs = await world.timestamp()
  const { namespace: _, ...mutation } = mutationOf('z', 'new')
  const lock = { startTs, primary: key('z'), primaryNamespace: namespaceId(1), ttlMs: 3000 }
  await world.cluster.write({ op: 'prewrite', ...lock, mutations: [mutation], onePhase: false })
  const commitTs = await world.timestamp()
  const read = world.flare().get('', [key('z')], undefined)
  await world.cluster.world.advance(50)
  const result = await world.cluster.write({ op: 'commit', startTs, commitTs, keys: [key('z')] })
  assert.equal(result.op, 'committed')
  assert.deepEqual((await world.value(read))[0]?.value, key('new'))
})
