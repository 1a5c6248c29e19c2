/**
 * `plasma up` runs the nodes of a directory, stops them however it exits, and preserves their data.
 */

// @covers src/cli/{up,node-configs,shutdown}.ts src/local

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { Child } from '../support/child.ts'
import { isAlive, TestCluster, until } from '../support/cluster.ts'
import { PLASMA } from '../support/program.ts'

describe('plasma up', () => {
  let cluster: TestCluster
  let up: Child
  let pids: readonly number[]

  const start = async (): Promise<void> => {
    up = new Child(process.execPath, [PLASMA, 'up', cluster.directory])
    for (const { name } of cluster.nodes) {
      await up.waitForLine(new RegExp(`"node":"${name}".*"msg":"ready"`), 60_000)
    }
    pids = cluster.nodes.map((_, i) => cluster.ready(i).pid)
    await cluster.leader()
    // A removal is refused while the leader cannot reach a majority of the remaining voters.
    await cluster.waitForLinks()
  }

  before(async () => {
    cluster = await TestCluster.create()
    await start()
  })
  after(async () => {
    await up?.stop()
    await cluster?.stop()
  })

  it('runs each node in its own process, and the nodes replicate', async () => {
    assert.equal(new Set([...pids, up.pid]).size, 4)
    await withClient(cluster.node(0).endpoint, (client) => client.kv.put('greeting', 'hello'))
    assert.equal(await valueAt(cluster.node(2).endpoint, 'greeting'), 'hello')
  })

  it('prints JSON lines with the node name when piped', () => {
    const names = new Set(up.lines.map((line) => JSON.parse(line).node))
    assert.deepEqual([...names].sort(), ['n1', 'n2', 'n3'])
  })

  it('stops all nodes cleanly even if one Ctrl-C is delivered several times', async () => {
    // The terminal signals every process, and npm and the launcher also forward the signal.
    for (const pid of [...pids, up.pid]) process.kill(pid, 'SIGINT')
    const { code } = await up.stop('SIGINT', 30_000)
    assert.equal(code, 0, up.output)
    assert.equal(up.lines.filter((line) => line.includes('"msg":"stopped"')).length, 3)
    assert.deepEqual(pids.filter(isAlive), [])
  })

  it('restarts with its data', async () => {
    await start()
    assert.equal(await valueAt(cluster.node(1).endpoint, 'greeting'), 'hello')
  })

  it('leaves no node behind when it is killed with -9', async () => {
    await up.stop('SIGKILL')
    await until(
      15_000,
      () => `alive: ${pids.filter(isAlive)}`,
      () => !pids.some(isAlive),
    )
  })

  it('restarts with its data after kill -9', async () => {
    await start()
    assert.equal(await valueAt(cluster.node(0).endpoint, 'greeting'), 'hello')
  })

  it('reports a node that dies, and keeps the others running', async () => {
    process.kill(pids[1] as number, 'SIGKILL')
    await up.waitForLine(/"node":"n2","code":137,"msg":"ended"/, 15_000)
    assert.equal(await valueAt(cluster.node(2).endpoint, 'greeting'), 'hello')
    await up.stop('SIGTERM', 30_000)
  })

  it('keeps the others running when a node is removed', async () => {
    await start()
    await withClient(cluster.node(2).endpoint, (client) =>
      client.members.remove('n3', { timeoutMs: 60_000 }),
    )
    await up.waitForLine(/n3 was removed from cluster/, 60_000)
    await until(
      15_000,
      () => 'n3 still runs',
      () => !isAlive(pids[2] as number),
    )
    assert.equal(await valueAt(cluster.node(1).endpoint, 'greeting'), 'hello')
    assert.equal((await up.stop('SIGTERM', 30_000)).code, 0)
  })
})

async function valueAt(endpoint: string, key: string): Promise<string> {
  const { kvs } = await withClient(endpoint, (client) => client.kv.get(key))
  return Buffer.from(kvs[0]?.value ?? []).toString()
}

async function withClient<T>(
  endpoint: string,
  use: (client: ReturnType<typeof connect>) => Promise<T>,
): Promise<T> {
  const client = connect({ endpoints: [endpoint] })
  try {
    return await use(client)
  } finally {
    client.close()
  }
}
