/** `etcdctl member` prints the same against etcd and against Plasma, each with one node. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { ETCDCTL, startEtcd, unlessEtcd } from '../support/etcd.ts'
import { RawClient } from './grpc.ts'

const PEER = 'http://127.0.0.1:1'

const etcdctlAt =
  (endpoint: string) =>
  (...args: string[]) =>
    runProgram(ETCDCTL, [`--endpoints=${endpoint}`, ...args], { env: { ETCDCTL_API: '3' } })

/** Returns each command's exit code, its first line or error, and the gRPC code of the error. */
async function transcript(endpoint: string): Promise<readonly string[]> {
  const lines: string[] = []
  const etcdctl = etcdctlAt(endpoint)
  const member = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await etcdctl('member', ...args)
    const text = args[0] === 'list' ? stdout.match(/^.*unstarted.*$/m) : stdout.match(/^.+/)
    const error = stderr.match(/code = \w+|^Error: .*/gm) ?? []
    lines.push(`${args[0]} ${code} ${text ?? ''} ${error}`.replace(/ *\b[\da-f]{12,16}\b/g, ' ID'))
    return stdout
  }
  const [self = ''] = (await member('list')).split(',')
  const status = JSON.parse((await etcdctl('endpoint', 'status', '-w', 'json')).stdout)[0].Status
  assert.equal(status.header.member_id, Number(BigInt(`0x${self}`)))
  assert.equal(status.leader, status.header.member_id)

  // etcdctl checks URLs itself, so only other clients see the server's error.
  const client = new RawClient(endpoint)
  for (const peerURLs of [[], ['ftp://a:1'], ['http://a'], ['http://a:1/path'], [PEER, 'a:1']]) {
    const failure = await client.call('Cluster/MemberAdd', { peerURLs, isLearner: true }, {})
    lines.push(JSON.stringify(failure))
  }
  client.close()
  const added = await member('add', 'b', `--peer-urls=${PEER}`, '--learner')
  const [, id = ''] = /^Member +(\w+) added/.exec(added) ?? []
  await member('list')
  await member('add', 'c', `--peer-urls=${PEER},http://127.0.0.1:3`)
  await member('promote', id)
  await member('promote', self)
  await member('update', id, '--peer-urls=http://127.0.0.1:2')
  await member('update', self, '--peer-urls=http://127.0.0.1:2')
  await member('list')
  // Before 3.6.12, etcd's list shows an updated learner as a voter.
  lines.push(String(lines.pop()).replace(/true|false/, ''))
  await member('remove', self)
  await member('remove', id)
  await member('list')
  await member('remove', id)
  await member('promote', id)
  await member('update', id, `--peer-urls=${PEER}`)
  return lines
}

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

  assert.match(await etcdctl(0, 'member', 'remove', id), /removed from cluster/)
  await cluster.child(1).exit
  assert.doesNotMatch(await etcdctl(0, 'member', 'list'), /n2/)
  await etcdctl(0, 'put', 'key', 'alone')
}

const skip = unlessEtcd()

it('etcdctl member behaves as against etcd', { skip, timeout: 120_000 }, async (t) => {
  const etcd = await startEtcd()
  t.after(() => etcd.stop())
  const cluster = await TestCluster.start({ nodes: 1, sets: ['shards=0'] })
  t.after(() => cluster.stop())
  await cluster.leader()
  const expected = await transcript(etcd.endpoint)
  assert.match(expected.join('\n'), /ID, unstarted, , http:\/\/127.0.0.1:1, , true/)
  assert.deepEqual(await transcript(cluster.node(0).endpoint), expected)
  await t.test('a learner joins, is promoted and is removed', () => addAndRemove(cluster))
})
