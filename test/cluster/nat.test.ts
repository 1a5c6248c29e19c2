/** A real cluster behind NAT. test/net/nat.slow.test.ts covers the links themselves. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { startLabDht } from '../net/lab-nodes.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { Lab, NEEDS_LAB } from '../support/lab.ts'

it('bootstraps and serves when only the last member is reachable', NEEDS_LAB, async (t) => {
  const lab = await Lab.create()
  t.after(() => lab.close())
  const kinds = ['symmetric', 'symmetric', 'public'] as const
  const hosts = await Promise.all(kinds.map((kind) => lab.addHost(kind)))
  // n1 bootstraps the cluster, so it must meet n2 through n3 before there is any link.
  const cluster = await TestCluster.start({ hosts, sets: ['shards=0'] })
  t.after(() => cluster.stop())
  const linkToN2 = async () => (await cluster.status(0))?.links.find(({ name }) => name === 'n2')
  await until(
    30_000,
    () => 'n1 has no link to n2',
    async () => (await linkToN2())?.connected === true,
  )
  assert.partialDeepStrictEqual(await linkToN2(), { path: 'relayed', relay: 'n3' })
  await assertShares(t, cluster)
})

it('bootstraps through an outside DHT when no member is reachable', NEEDS_LAB, async (t) => {
  const lab = await Lab.create()
  t.after(() => lab.close())
  const sets = ['shards=0', `links.dht=["${await startLabDht(lab)}"]`]
  const hosts = await Promise.all([1, 2, 3].map(() => lab.addHost('port-changing')))
  const cluster = await TestCluster.start({ hosts, sets })
  t.after(() => cluster.stop())
  await assertShares(t, cluster)
})

/** Writes at n1 and reads at n2. */
async function assertShares(t: TestContext, cluster: TestCluster): Promise<void> {
  const clientOf = (i: number) => {
    const client = connect({ endpoints: [cluster.node(i).endpoint], timeoutMs: 30_000 })
    t.after(() => client.close())
    return client
  }
  await clientOf(0).kv.put('key', 'value')
  const { kvs } = await clientOf(1).kv.get('key')
  assert.equal(Buffer.from(kvs[0]?.value ?? []).toString(), 'value')
}
