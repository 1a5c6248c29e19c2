/** Mode changes of namespaces lose no acknowledged write, and report which stores they wait for. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { GROUP_LIMITS } from '../../../src/actors/options.ts'
import type { EventualPart, Outcome } from '../../../src/api/flaredb/router/async-router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { NodeName } from '../../../src/base/ids.ts'
import type { EventualOp } from '../../../src/core/flaredb/eventual/types.ts'
import { type NamespaceMode, regionId } from '../../../src/core/flaredb/region/types.ts'
import { FlareWorld, mutationOf, putOf } from '../../support/flare-world.ts'
import { key, text } from '../../support/scripted-regions.ts'

const NS = 'cache'

class ModeWorld extends FlareWorld {
  get nodes(): readonly [NodeName, NodeName, NodeName] {
    const [first, second, third] = this.cluster.names
    assert.ok(first && second && third)
    return [first, second, third]
  }

  async create(mode: NamespaceMode): Promise<void> {
    await this.value(this.flare().createNamespace(NS, mode))
  }

  raw(ops: readonly EventualOp[], node?: NodeName): Promise<Outcome<readonly EventualPart[]>> {
    const batch = { ops, after: undefined, checkExisting: false }
    return this.outcome(this.flare(node).rawBatch(NS, batch))
  }

  async rawPut(name: string, value: string, node?: NodeName): Promise<void> {
    const result = await this.raw([eventualPut(name, value)], node)
    assert.ok(result.ok && result.value[0]?.outcome.type === 'written', inspect(result))
  }

  async rawRead(names: readonly string[], node?: NodeName): Promise<string[]> {
    const rows = await this.value(this.flare(node).rawGet(NS, names.map(key)))
    return rows.map(({ value }) => text(value))
  }

  async strongRead(names: readonly string[], node?: NodeName): Promise<string[]> {
    const rows = await this.value(this.flare(node).get(NS, names.map(key), undefined))
    return rows.map(({ value }) => text(value))
  }

  /** Splits the first region. */
  async splitAt(splitKey: string): Promise<void> {
    for (let waited = 0; waited < 30_000; waited += 500) {
      const { regions } = await this.value(this.flare().regions(NS, regionId(0), 10))
      if (regions.length === 2) return
      const id = regions[0]?.descriptor.id ?? regionId(0)
      await this.outcome(this.flare().addOperator(id, { action: 'split', keys: [key(splitKey)] }))
      await this.cluster.world.advance(500)
    }
    assert.fail('the region is not split')
  }

  async startModeChange(mode: NamespaceMode, node?: NodeName): Promise<void> {
    await this.value(this.flare(node).setNamespaceMode(NS, mode))
  }

  async progress(node?: NodeName): Promise<string | undefined> {
    const [view] = await this.value(this.flare(node).namespaces(NS))
    return view?.operation
  }

  async mode(node?: NodeName): Promise<string> {
    const [view] = await this.value(this.flare(node).namespaces(NS))
    return `${view?.namespace.mode} ${view?.namespace.modeEpoch}`
  }

  async changeMode(mode: NamespaceMode, node?: NodeName): Promise<void> {
    await this.startModeChange(mode, node)
    for (let waited = 0; waited < 60_000; waited += 500) {
      await this.cluster.world.advance(500)
      if ((await this.progress(node)) === undefined) return
    }
    assert.fail(`the change to ${mode} did not finish: ${await this.progress(node)}`)
  }
}

const eventualPut = (name: string, value: string, ttlMs = 0): EventualOp => ({
  key: key(name),
  action: 'put',
  value: key(value),
  ttlMs,
})
const eventualDelete = (name: string): EventualOp => ({
  key: key(name),
  action: 'delete',
  value: EMPTY,
  ttlMs: 0,
})

test('a change to strong keeps the writes and deletes of every replica', async () => {
  const world = new ModeWorld()
  await world.create('eventual')
  for (const [i, node] of world.nodes.entries()) await world.rawPut(`k${i}`, `from ${node}`, node)
  await world.rawPut('gone', '1', world.nodes[0])
  await world.raw([eventualDelete('gone')], world.nodes[1])
  await world.raw([eventualPut('brief', '1', 100), eventualPut('long', '1', 10_000_000)])
  await world.changeMode('strong')
  assert.equal(await world.mode(), 'strong 2')
  assert.deepEqual(await world.strongRead(['k0', 'k1', 'k2', 'gone', 'brief', 'long']), [
    'from n1',
    'from n2',
    'from n3',
    '1',
  ])
  const [row] = await world.value(world.flare().get(NS, [key('k0')], undefined))
  const cas = { ...putOf('k0', 'swapped'), expect: row?.version }
  const result = await world.value(world.flare().write(NS, cas, undefined))
  assert.equal(result.type, 'written')
  assert.deepEqual(await world.strongRead(['k0'], world.nodes[2]), ['swapped'])
  const rejected = await world.raw([eventualPut('k0', 'late')])
  assert.ok(!rejected.ok && rejected.problem.reason === 'namespace-mode')
})

test('repeated mode changes over two regions keep the latest values and resurrect no key', async () => {
  const world = new ModeWorld()
  await world.create('strong')
  const flare = world.flare()
  for (let i = 0; i < 600; i++)
    await world.value(flare.write(NS, putOf(`k${String(i).padStart(3, '0')}`, 'first'), undefined))
  await world.value(flare.write(NS, putOf('k001', 'second'), undefined))
  await world.splitAt('k300')
  const removed = { ...putOf('k002', ''), action: 'delete', value: EMPTY } as const
  await world.value(flare.write(NS, removed, undefined))
  await world.changeMode('eventual')
  assert.equal(await world.mode(), 'eventual 2')
  for (const node of world.nodes) {
    assert.deepEqual(await world.rawRead(['k000', 'k001', 'k002', 'k599'], node), [
      'first',
      'second',
      'first',
    ])
  }
  await world.rawPut('k002', 'rewritten', world.nodes[1])
  await world.raw([eventualDelete('k000')], world.nodes[2])
  const cas = await world.outcome(
    flare.write(NS, { ...putOf('k001', 'x'), expect: undefined }, undefined),
  )
  assert.ok(!cas.ok && cas.problem.reason === 'namespace-mode')
  await world.changeMode('strong')
  assert.deepEqual(await world.strongRead(['k000', 'k001', 'k002', 'k599']), [
    'second',
    'rewritten',
    'first',
  ])
  const sum = await world.value(flare.checksum(NS, { from: EMPTY, to: EMPTY }, undefined))
  assert.equal(sum.rows, 599)
  await world.changeMode('eventual')
  assert.deepEqual(await world.rawRead(['k000', 'k001', 'k002']), ['second', 'rewritten'])
})

test('a change waits for a store that is down, can be reversed, and completes when the store returns', async () => {
  const world = new ModeWorld()
  await world.create('eventual')
  await world.rawPut('a', 'before')
  const [, n2, n3] = world.nodes
  world.cluster.crash(n3)
  await world.startModeChange('strong', n2)
  await world.cluster.world.advance(8000)
  assert.match((await world.progress(n2)) ?? '', /^to strong: 0 of 1 regions .* waits for n3$/)
  assert.deepEqual(await world.rawRead(['a'], n2), ['before'], 'reads continue')
  await world.changeMode('eventual', n2)
  await world.rawPut('b', 'called off', n2)
  assert.equal(await world.mode(n2), 'eventual 3')
  await world.startModeChange('strong', n2)
  await world.cluster.world.advance(3000)
  world.cluster.start(n3)
  await world.changeMode('strong', n2)
  assert.deepEqual(await world.strongRead(['a', 'b'], n2), ['before', 'called off'])
})

test('a store that was down during the conversion and a split catches up', async () => {
  const world = new ModeWorld({ region: { logEntries: 10, keepEntries: 1 } })
  const { cluster } = world
  await world.create('eventual')
  for (const name of ['a', 'm', 'z']) await world.rawPut(name, name)
  const [region] = (await world.value(world.flare().regions(NS, regionId(0), 1))).regions
  const id = region?.descriptor.id ?? regionId(0)
  const leader = await cluster.waitForServing(id)
  const down = world.nodes.find((name) => name !== leader && name !== world.nodes[0]) as NodeName
  await world.startModeChange('strong')
  // At that point all replicas are sealed and in sync, and the conversion has not started.
  while (!/converted/.test((await world.progress()) ?? '')) await cluster.world.advance(20)
  assert.equal(cluster.peer(down, id)?.state.mode.mode, 'eventual')
  cluster.crash(down)
  await world.changeMode('strong')
  await world.splitAt('m')
  for (let i = 0; i < 40; i++)
    await world.value(world.flare().write(NS, putOf(`z${i}`, 'late'), undefined))
  cluster.start(down)
  const { regions } = await world.value(world.flare().regions(NS, regionId(0), 10))
  const hasCaughtUp = (): boolean =>
    regions.every(({ descriptor }) => {
      const [own, other] = [down, leader].map((name) => cluster.peer(name, descriptor.id)?.state)
      return own !== undefined && own.appliedIndex === other?.appliedIndex
    })
  await cluster.until(hasCaughtUp, 'the store catches up')
  assert.ok((cluster.marks.get('raft.snapshot-installed') ?? 0) > 0)
})

test('a transaction that overlaps a change to eventual stays atomic', async () => {
  const world = new ModeWorld()
  await world.create('strong')
  const start = await world.timestamp()
  const mutations = [
    { ...mutationOf('p', '1'), namespace: NS },
    { ...mutationOf('s', '1'), namespace: '' },
  ]
  const commit = world.flare().commit(start, mutations)
  await world.changeMode('eventual')
  const result = await world.value(commit)
  const eventualValues = await world.rawRead(['p'])
  const strongValues = await world.read(['s'])
  assert.deepEqual(eventualValues, strongValues)
  assert.equal(eventualValues.length, result.type === 'committed' ? 1 : 0)
})

test('a change of the mode is refused while a store lacks the room for a second copy', async () => {
  const world = new ModeWorld()
  await world.create('eventual')
  await world.rawPut('k', 'v'.repeat(10_000))
  const store = world.cluster.store(world.nodes[1])
  const stats = store.stats()
  store.stats = () => ({ ...stats, freeBytes: GROUP_LIMITS.minFreeBytes + 5000 })
  await world.cluster.world.advance(20_000)
  const refused = await world.outcome(world.flare().setNamespaceMode(NS, 'strong'))
  assert.match(inspect(refused), /store n2 needs 1 MiB for a second copy of its rows/)

  store.stats = () => stats
  await world.cluster.world.advance(20_000)
  await world.changeMode('strong')
})

test('a conversion waits while the disks are full, and goes on when they have room', async () => {
  const world = new ModeWorld()
  await world.create('eventual')
  await world.rawPut('k', 'v')
  await world.startModeChange('strong')
  const stores = world.nodes.map((node) => world.cluster.store(node))
  const stats = stores.map((store) => store.stats())
  const setFree = (freeBytes: number): void => {
    for (const [i, store] of stores.entries())
      store.stats = () => ({ ...(stats[i] ?? assert.fail()), freeBytes })
  }
  setFree(GROUP_LIMITS.minFreeBytes - 1)
  await world.cluster.world.advance(20_000)
  assert.match((await world.progress()) ?? '', /0 of 1 regions converted/)

  setFree(100 * GROUP_LIMITS.minFreeBytes)
  await world.changeMode('strong')
  assert.deepEqual(await world.strongRead(['k']), ['v'])
})
