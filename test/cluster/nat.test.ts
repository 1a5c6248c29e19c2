/** A real cluster behind NAT. test/net/nat.slow.test.ts covers the links themselves. */

// @covers src/net/swarm src/node/cluster/link-channel.ts src/core/membership/indirect-links.ts

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { startLabDht } from '../net/lab-nodes.ts'
import { type NodeStatus, TestCluster, until } from '../support/cluster.ts'
import { Lab, NEEDS_LAB } from '../support/lab.ts'
import { PLASMA } from '../support/program.ts'

for (const tcp of [false, true]) {
  it(
    `bootstraps, serves and knows its relay when only the last member is reachable, with links.tcp=${tcp}`,
    NEEDS_LAB,
    async (t) => {
      const lab = await Lab.create()
      t.after(() => lab.close())
      const kinds = ['symmetric', 'symmetric', 'public'] as const
      const hosts = await Promise.all(kinds.map((kind) => lab.addHost(kind)))
      // n1 bootstraps the cluster, so it must meet n2 through n3 before there is any link.
      const cluster = await TestCluster.start({ hosts, sets: ['shards=1', `links.tcp=${tcp}`] })
      t.after(() => cluster.stop())
      await relayed(cluster, 0, 'n2', 'n3')
      await assertShares(t, cluster)

      // Without n3, the other two would still be a majority, but could not reach each other.
      const [host] = hosts
      assert.ok(host)
      const command = [PLASMA, 'ok-to-stop', '--at', cluster.node(0).file]
      const okToStop = (...args: string[]) => host.run(process.execPath, [...command, ...args])
      for (const node of ['n1', 'n2'])
        assert.equal((await okToStop(node, '--wait', '--timeout', '40')).code, 0)
      const refusal = await okToStop('n3')
      assert.equal(refusal.code, 1)
      assert.match(refusal.stdout, /the link between n1 and n2 needs n3 as its relay/)
    },
  )
}

it('bootstraps through an outside DHT when no member is reachable', NEEDS_LAB, async (t) => {
  const lab = await Lab.create()
  t.after(() => lab.close())
  const sets = ['shards=0', `links.dht=["${await startLabDht(lab)}"]`]
  const hosts = await Promise.all([1, 2, 3].map(() => lab.addHost('port-changing')))
  const cluster = await TestCluster.start({ hosts, sets })
  t.after(() => cluster.stop())
  await assertShares(t, cluster)
})

it('nodes behind NAT join with tickets, also from each other', NEEDS_LAB, async (t) => {
  const lab = await Lab.create()
  t.after(() => lab.close())
  const hosts = [await lab.addHost('public')]
  const cluster = await TestCluster.start({ nodes: 1, hosts, sets: ['shards=0'] })
  t.after(() => cluster.stop())
  const n2 = await cluster.join({ host: await lab.addHost('symmetric') })
  await assertShares(t, cluster)
  const n3 = await cluster.join({ host: await lab.addHost('symmetric'), via: n2 })
  await relayed(cluster, n3, 'n2', 'n1')
})

function relayed(cluster: TestCluster, from: number, to: string, relay: string): Promise<void> {
  let link: NodeStatus['links'][number] | undefined
  return until(
    30_000,
    () => `the link to ${to} is not relayed by ${relay}: ${JSON.stringify(link)}`,
    async () => {
      link = (await cluster.status(from))?.links.find(({ name }) => name === to)
      return link?.path === 'relayed' && link.relay === relay
    },
  )
}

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
