/** Tests the survey behind `plasma status` and `ok-to-stop` on a cluster of real actors. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import { FLARE_OPTIONS } from '../../../src/actors/flaredb/options.ts'
import { driverActor } from '../../../src/actors/flaredb/placement-driver/protocol.ts'
import { healthMonitorActor } from '../../../src/actors/health-monitor/protocol.ts'
import { surveyCluster, type ToleranceReport } from '../../../src/api/membership/survey.ts'
import { type NodeName, nodeName } from '../../../src/base/ids.ts'
import { keyOf } from '../../../src/core/health/findings.ts'
import { askAsync } from '../../../src/runtime/index.ts'
import { InlineCluster } from '../../support/inline-cluster.ts'
import { put } from '../../support/requests.ts'
import { GROUPS, storesOn } from '../../support/services.ts'

function survey(cluster: InlineCluster, node: NodeName, hasFlare = true): Promise<ToleranceReport> {
  const external = cluster.node(node).external(1)
  return cluster.resolve(
    surveyCluster({
      node,
      external,
      groups: GROUPS,
      stores: hasFlare ? storesOn(external, node) : undefined,
      roster: () => cluster.roster(node),
    }),
  )
}

/** Returns each group as `NAME: HEALTHY of VOTERS`. */
const summaryOf = ({ quorums }: ToleranceReport): string[] =>
  quorums.map(
    ({ name, healthy, voters }) => `${name}: ${healthy.toSorted().join(' ')} of ${voters}`,
  )

/** Starts three nodes with one region. */
async function startCluster(): Promise<[InlineCluster, NodeName, NodeName, NodeName]> {
  const cluster = new InlineCluster({ nodes: 3, flare: FLARE_OPTIONS })
  const [n1, n2, n3] = cluster.names as [NodeName, NodeName, NodeName]
  await cluster.leader()
  await cluster.world.advance(3000)
  const request = { kind: 'list-namespaces', name: 'default' } as const
  const created = await cluster.resolve(
    askAsync(cluster.node(n1).external(1), driverActor.ref(n1, SYSTEM), request, 5000),
  )
  assert.ok(created.ok)
  await cluster.world.advance(4000)
  return [cluster, n1, n2, n3]
}

const withVoters = (healthy: string): string[] =>
  ['Chainfire', 'the system group', 'region 1'].map((name) => `${name}: ${healthy} of 3`)

it('counts a node only while it runs, without waiting for its heartbeats to be missed', async () => {
  const [cluster, n1, , n3] = await startCluster()
  assert.deepEqual(summaryOf(await survey(cluster, n1)), withVoters('n1 n2 n3'))
  assert.deepEqual(summaryOf(await survey(cluster, n1, false)), withVoters('n1 n2 n3').slice(0, 2))
  cluster.crash(n3)
  await cluster.world.advance(4000)
  assert.deepEqual(summaryOf(await survey(cluster, n1)), withVoters('n1 n2'))
  cluster.start(n3)
  await cluster.world.advance(4000)
  assert.deepEqual(summaryOf(await survey(cluster, n1)), withVoters('n1 n2 n3'))
})

it('does not count a voter whose disk hangs, even in an idle cluster', async () => {
  const [cluster] = await startCluster()
  const leader = await cluster.leader()
  const follower = cluster.names.find((name) => name !== leader) as NodeName
  cluster.stallDisk(follower)
  const { quorums, spareNodes } = await survey(cluster, leader, false)
  assert.deepEqual([quorums[0]?.healthy.includes(follower), spareNodes], [false, 0])
})

it("a node's health monitor answers while the disk hangs, but not the check of that disk", async () => {
  const [cluster, n1, n2] = await startCluster()
  const answers = async (kind: 'get-health' | 'check-disk') => {
    const monitor = healthMonitorActor.ref(n2, '')
    return (await cluster.resolve(askAsync(cluster.node(n1).external(1), monitor, { kind }, 2000)))
      .ok
  }
  assert.ok(await answers('check-disk'))
  cluster.stallDisk(n2)
  assert.deepEqual([await answers('get-health'), await answers('check-disk')], [true, false])
})

it('does not count a voter that answers everything but the check of its disk', async (t) => {
  const [cluster, n1, n2] = await startCluster()
  const external = cluster.node(n1).external(1)
  const ask = external.ask.bind(external)
  const askOrLose: typeof ask = (to, request, ...rest) => {
    const isLost = request.kind === 'check-disk' && to.node === n2
    return ask(isLost ? { ...to, node: nodeName('absent') } : to, request, ...rest)
  }
  t.mock.method(external, 'ask', askOrLose)
  const { quorums } = await survey(cluster, n1, false)
  assert.deepEqual(quorums[0]?.sick, [{ node: n2, reason: 'disk-stalled' }])
})

it('reports every group as unavailable when the majority is down', async () => {
  const [cluster, n1, n2, n3] = await startCluster()
  cluster.crash(n2)
  cluster.crash(n3)
  await cluster.world.advance(5000)
  const { quorums, nodes } = await survey(cluster, n1)
  assert.deepEqual(nodes, [n1, n2, n3])
  assert.deepEqual(
    quorums.map(({ name, healthy }) => [name, healthy]),
    [
      ['Chainfire', []],
      ['the system group', []],
      ['FlareDB', []],
    ],
  )
})

it('reports a node without a cluster as unavailable', async () => {
  const cluster = new InlineCluster({ nodes: 1 })
  const [node] = cluster.names as [NodeName]
  const report = await surveyCluster({
    node,
    external: cluster.node(node).external(1),
    groups: GROUPS,
    stores: undefined,
    roster: () => undefined,
  })
  assert.deepEqual([report.nodes, summaryOf(report)], [[], ['Chainfire:  of 1']])
})

it('does not count a voter that answers, but cannot catch up within a second', async () => {
  const [cluster] = await startCluster()
  const leader = await cluster.leader()
  const follower = cluster.names.find((name) => name !== leader) as NodeName
  const { raft } = cluster.group(follower)
  const step = raft.step.bind(raft)
  // The follower still answers heartbeats, as it does while a large backlog crosses a slow link.
  raft.step = (input) => {
    if (input.type !== 'message' || input.message.kind !== 'append') step(input)
  }
  await cluster.resolve(cluster.router(leader).write(put('k', 'v')))
  const { quorums, spareNodes, findings = [] } = await survey(cluster, leader)
  assert.deepEqual([quorums[0]?.sick, spareNodes], [[{ node: follower, reason: 'behind' }], 0])
  assert.deepEqual(findings.map(keyOf), [`follower-behind ${follower}`])
})
