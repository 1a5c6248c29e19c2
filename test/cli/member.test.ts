/** `plasma member` on a real cluster. */

// @covers membership

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterMember } from '../../src/client/chainfire/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { PLASMA } from '../support/program.ts'

it('lists, reserves and removes members', { timeout: 180_000 }, async (t) => {
  const cluster = await TestCluster.start({ sets: ['shards=0'] })
  t.after(() => cluster.stop())
  await cluster.waitForLinks()
  const leader = await cluster.leader()
  const [survivor, other] = [(leader + 1) % 3, (leader + 2) % 3]
  const member = (via: number, ...args: string[]) =>
    runProgram(process.execPath, [PLASMA, 'member', ...args, '-e', cluster.node(via).endpoint], {
      timeoutMs: 90_000,
    })
  const list = async (): Promise<readonly ClusterMember[]> =>
    JSON.parse((await member(survivor, 'list')).stdout).members

  const added = await member(leader, 'add', 'n4', '--role', 'learner')
  assert.equal(added.code, 0, added.stderr)
  assert.deepEqual(
    (await list()).map(({ name, role, state, health }) => [name, role, state, health?.reachable]),
    [
      ...['n1', 'n2', 'n3'].map((name) => [name, 'voter', 'active', true]),
      ['n4', 'learner', 'added', undefined],
    ],
  )
  const typo = await member(leader, 'remove', 'n9')
  assert.equal(typo.code, 1)
  assert.match(typo.stderr, /no member has the name or ID \\"n9\\"/)
  assert.equal((await member(leader, 'remove', JSON.parse(added.stdout).member.id)).code, 0)

  // The only endpoint is the node that is removed, and it leads.
  const removed = await member(leader, 'remove', cluster.node(leader).name)
  assert.equal(removed.code, 0, removed.stderr)
  assert.equal(JSON.parse(removed.stdout).complete, true)
  assert.match(removed.stderr, /warning: .*2 voters/)
  await cluster.child(leader).exit
  const report = JSON.parse((await cluster.monitoringPage(survivor, '/cluster')).body)
  const remaining = [survivor, other].map((i) => cluster.node(i).name).sort()
  const namesOf = (nodes: readonly { name: string }[]) => nodes.map(({ name }) => name)
  assert.deepEqual([namesOf(report.members), namesOf(report.stores)], [remaining, remaining])

  await cluster.kill(other)
  const stale = await member(survivor, 'list')
  assert.match(stale.stderr, /may be out of date/)
  assert.deepEqual(namesOf(JSON.parse(stale.stdout).members), remaining)
})
