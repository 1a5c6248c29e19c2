/** `etcdctl member` changes the members of a real cluster. */

// @covers src/api/chainfire/{cluster-service,membership}.ts src/api/membership

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { ETCDCTL, unlessEtcd } from '../support/etcd.ts'

const PEER = 'http://127.0.0.1:1'

const etcdctlAt =
  (endpoint: string) =>
  (...args: string[]) =>
    runProgram(ETCDCTL, [`--endpoints=${endpoint}`, ...args], { env: { ETCDCTL_API: '3' } })

async function addAndRemove(cluster: TestCluster): Promise<void> {
  const etcdctl = async (node: number, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await etcdctlAt(cluster.node(node).endpoint)(...args)
    assert.equal(code, 0, stderr)
    return stdout
  }
  const statusOf = async (path: string) =>
    (await fetch(`http://${cluster.node(1).http}${path}`)).status
  const expectStatus = (path: string) =>
    until(
      30_000,
      () => `${path} does not pass`,
      async () => (await statusOf(path)) === 200,
    )

  await etcdctl(0, 'put', 'key', 'value')
  const added = await etcdctl(0, 'member', 'add', 'n2', `--peer-urls=${PEER}`, '--learner')
  const [, id = ''] = /^Member +(\w+) added/.exec(added) ?? []
  await cluster.join({ member: id })
  await cluster.child(0).waitForLine(/"member":"n2".*"state":"active"/, 30_000)
  await expectStatus('/ready')
  assert.equal(await statusOf('/readyz'), 503)
  assert.equal(await etcdctl(1, 'get', 'key'), 'key\nvalue\n')
  assert.match(await etcdctl(0, 'member', 'list'), new RegExp(`^${id}, started, n2, .*true$`, 'm'))

  assert.match(await etcdctl(0, 'member', 'promote', id), /promoted in cluster/)
  await expectStatus('/readyz')
  assert.match(await etcdctl(1, 'member', 'list'), new RegExp(`^${id}, started, n2, .*false$`, 'm'))

  // The node answers the call for its own removal, and is not needed afterwards.
  assert.match(await etcdctl(1, 'member', 'remove', id), /removed from cluster/)
  await cluster.kill(1)
  assert.doesNotMatch(await etcdctl(0, 'member', 'list'), /n2/)
  await etcdctl(0, 'put', 'key', 'alone')
  await etcdctl(0, 'member', 'add', 'n2', `--peer-urls=${PEER}`, '--learner')
}

it('a learner joins, is promoted and is removed', { skip: unlessEtcd() }, async (t) => {
  const cluster = await TestCluster.start({ nodes: 1, sets: ['shards=0'] })
  t.after(() => cluster.stop())
  await cluster.leader()
  await addAndRemove(cluster)
})
