/** Removed nodes exit and stay out, and the nodes that joined later go on without them. */

// @covers membership

import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import type { Child } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { forgeRoster, memberNamed, type Roster, storedRoster } from '../support/stored-roster.ts'

const WAIT_MS = 60_000

async function assertExits(child: Child, reason: RegExp): Promise<void> {
  assert.equal((await child.exit).code, 1, child.output)
  assert.match(child.output, reason)
}

describe('a cluster that removes its initial members', { timeout: 200_000 }, () => {
  let cluster: TestCluster
  let copy: string
  const JOINED = [2, 3]
  const rosterOn = (i: number): Roster => storedRoster(cluster.node(i).data)

  const waitForRosters = (description: string, condition: (roster: Roster) => boolean) =>
    until(
      WAIT_MS,
      () => `${description}: ${JSON.stringify(JOINED.map(rosterOn))}`,
      () => JOINED.map(rosterOn).every(condition),
    )

  async function remove(name: string): Promise<void> {
    const client = connect({ endpoints: JOINED.map((i) => cluster.node(i).endpoint) })
    await until(
      WAIT_MS,
      () => `the removal of ${name} is refused`,
      () => client.members.remove(name).then(Boolean, () => !memberNamed(rosterOn(2), name)),
    ).finally(() => client.close())
    await waitForRosters(`${name} is a member`, (roster) => !memberNamed(roster, name))
  }

  before(async () => {
    cluster = await TestCluster.start({ nodes: 2, sets: ['shards=1'] })
    for (const _ of JOINED) await cluster.join()
    await waitForRosters('a node is joining', ({ members }) =>
      members.every(({ state }) => state === 'active'),
    )
  })
  after(() => cluster?.stop())

  it('a node that was down exits when it returns, and at every later start', async () => {
    await cluster.kill(1)
    copy = join(cluster.directory, 'copy')
    cpSync(cluster.node(1).data, copy, { recursive: true })
    await remove('n2')
    await assertExits(cluster.launch(1), /n2 was removed from cluster/)
    const again = cluster.launch(1)
    await assertExits(again, /n2 was removed from cluster/)
    assert.doesNotMatch(again.output, /"ready"/)
  })

  it('the secret does not admit it again', async () => {
    await assertExits(cluster.launch(1, '--rejoin'), /n2 is not a member.*plasma invite/)
    rmSync(cluster.node(1).data, { recursive: true })
    await assertExits(cluster.launch(1), /n2 is not a member.*plasma invite/)
  })

  it('a running node exits', async () => {
    await remove('n1')
    await assertExits(cluster.child(0), /n1 was removed from cluster/)
  })

  it('the others find each other after a restart, and ignore a forged roster', async () => {
    const real = rosterOn(2)
    forgeRoster(copy, 'n2', real)
    await Promise.all(JOINED.map((i) => cluster.kill(i)))
    await cluster.startNode(1, '--set', `data=${copy}`)
    const children = await Promise.all(
      JOINED.map((i) => cluster.startNode(i, '--set', 'links.bootstrap=[]')),
    )
    for (const child of children) await child.waitForLine(/the key of n2 was removed/, WAIT_MS)
    const client = connect({ endpoints: [cluster.node(2).endpoint] })
    await cluster.leader()
    await client.kv.put('key', 'value').finally(() => client.close())
    assert.deepEqual(JOINED.map(rosterOn), [real, real])
    for (const { output } of children) assert.doesNotMatch(output, /"peer":"n2".*link is up/)
  })
})
