/** examples/shop on real nodes, with a payment API that fails. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { startPaymentApi } from '../../examples/shop/payment-api.ts'
import { order, stock } from '../../examples/shop/shop.ts'
import { type ActorError, connect, type PlasmaClient } from '../../src/client/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { collect } from '../support/collect.ts'
import { PLASMA } from '../support/program.ts'

const WAIT_MS = 120_000
const ORDERS = 1000
const KEY = 'qZ7vXk2LmW9p'
const SETS = [`actors=["${join(import.meta.dirname, '../../examples/shop/shop.ts')}"]`]

async function setUp(t: TestContext, nodes: number, failureRate: number) {
  const api = await startPaymentApi(0, KEY, failureRate)
  t.after(api.close)
  Object.assign(process.env, { PAYMENTS_URL: api.url, PAYMENTS_KEY: KEY })
  const cluster = await TestCluster.start({ nodes, sets: SETS })
  t.after(() => cluster.stop())
  const client = clientOf(t, cluster)
  await client.actor(stock, 'tea').add(ORDERS)
  return { api, cluster, client }
}

function clientOf(t: TestContext, { endpoints }: TestCluster): PlasmaClient {
  const client = connect({ endpoints, timeoutMs: WAIT_MS })
  t.after(() => client.close())
  return client
}

async function endOf(client: PlasmaClient, key: string): Promise<string> {
  const options = { after: 0, signal: AbortSignal.timeout(WAIT_MS) }
  for await (const { data } of client.actors.subscribe(order, key, options)) return data
  return assert.fail(JSON.stringify(await client.actors.inspect(order, key)))
}

test('1,000 orders end paid or refunded while nodes are killed', {
  timeout: 300_000,
}, async (t) => {
  const { api, cluster, client } = await setUp(t, 3, 0.5)
  const ends = new Map<string, string>()
  let placed = 0
  const buy = async (key: string): Promise<void> => {
    // Each node is killed while some hundred orders are in progress.
    await client.actor(order, key).place({ sku: 'tea', count: 1, cents: 500 })
    placed++
    ends.set(key, await endOf(client, key))
  }
  const orders: Promise<void>[] = []
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < ORDERS / 4; i++) orders.push(buy(`${orders.length}`))
    while (placed < orders.length - 100) await Promise.race([sleep(20), Promise.all(orders)])
    await sleep(300)
    await cluster.kill(round % 3)
    await cluster.startNode(round % 3)
  }
  await Promise.all(orders)
  for (const [key, end] of ends) {
    const charges = api.charges.get(key) ?? 0
    const isRight = end === 'paid' ? charges === 1 : end === 'refunded' && charges <= 1
    assert.ok(isRight && api.refunded.has(key) === (end !== 'paid'), `${key}: ${end}, ${charges}`)
  }
  // A result handler that ran twice would have emitted twice.
  const states = await Promise.all([...ends.keys()].map((key) => client.actor(order, key).get()))
  assert.ok(states.every(({ lastEvent }) => lastEvent === 1))
  const refunds = api.refunded.size
  assert.ok(refunds > 0 && refunds < ORDERS / 2, `${refunds} refunds`)
  for (let left = -1; left !== refunds; await sleep(100)) {
    left = (await client.actors.inspect(stock, 'tea'))?.state.left ?? -1
    assert.ok(left <= refunds)
  }
  assert.deepEqual(await collect(client.actors.list(order, { withDeadLetters: true })), [])
})

test('a restored order is refunded with the same key, and the secret is nowhere', async (t) => {
  const { api, cluster, client } = await setUp(t, 1, 0)
  const plasma = async ({ environment: env }: TestCluster, ...args: string[]) => {
    const options = { env, timeoutMs: WAIT_MS }
    const { code, stderr } = await runProgram(process.execPath, [PLASMA, ...args], options)
    assert.equal(code, 0, stderr)
  }
  await assert.rejects(client.actor(order, 'a').shipped({}), ({ thrown }: ActorError) => {
    return thrown?.code === 'not-paid'
  })
  // No attempt of the refund succeeds before the backup.
  api.failureRate = Number.POSITIVE_INFINITY
  await client.actor(order, 'a').place({ sku: 'tea', count: 1, cents: 500 })
  while ((await client.actor(order, 'a').get()).status !== 'refunding') await sleep(100)
  const file = join(cluster.directory, 'plasma.backup')
  await plasma(cluster, 'backup', file)
  api.failureRate = 0
  assert.equal(await endOf(client, 'a'), 'refunded')
  await cluster.kill(0)
  const files = readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
  for (const { parentPath, name } of files.filter((each) => each.isFile())) {
    assert.ok(!readFileSync(join(parentPath, name)).includes(KEY), name)
  }

  const restored = await TestCluster.create({ nodes: 1, sets: SETS })
  t.after(() => restored.stop())
  await plasma(restored, 'restore', file, '-c', restored.directory, '--reason', 'a test')
  await restored.startNode(0)
  assert.equal(await endOf(clientOf(t, restored), 'a'), 'refunded')
  assert.equal(api.answers.size, 1)
})
