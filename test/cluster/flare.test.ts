/**
 * FlareDB on three processes: every node serves every key, and acknowledged writes survive leader
 * failure.
 */

// @covers flaredb src/client/flaredb sim/real/{bank,history,host}.ts sim/flaredb

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { FLARE_OPERATION_NAMES, type WorkloadSpec } from '../../sim/engine/faults/schedule.ts'
import { Randomness } from '../../sim/engine/world/random.ts'
import { FlareLoad } from '../../sim/flaredb/real-load.ts'
import { checkTotal, openAccounts, transfer } from '../../sim/real/bank.ts'
import { Clock, History } from '../../sim/real/history.ts'
import { RealHost } from '../../sim/real/host.ts'
import {
  Conflict,
  connect,
  type FlareClient,
  type Region,
  textOf,
  VersionMismatch,
} from '../../src/client/flaredb/index.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { fetchPage } from '../support/page.ts'
import { FLAREDB } from '../support/program.ts'

const WORKLOAD: WorkloadSpec = {
  ...{ clients: 4, watchers: 0, keys: 10, operations: 0, thinkTimeUs: 20_000, valueBytes: 0 },
  keyShape: 'binary',
  mix: FLARE_OPERATION_NAMES,
  background: ['regions', 'feeds', 'modes'],
}
const CALLS_BETWEEN_KILLS = 800

describe('FlareDB on three nodes', { timeout: 300_000 }, () => {
  let cluster: TestCluster
  let clients: FlareClient[]
  let all: FlareClient

  before(async () => {
    cluster = await TestCluster.start({ sets: ['shards=2'] })
    clients = cluster.endpoints.map((endpoint) => connect({ endpoints: [endpoint] }))
    all = connect({ endpoints: cluster.endpoints })
    // The default namespace is created once its stores have registered.
    await all.namespace().put('first', '1', { timeoutMs: 30_000 })
  })
  after(async () => {
    for (const client of [...clients, all]) client.close()
    await cluster.stop()
  })

  const client = (i: number): FlareClient => clients[i] as FlareClient

  async function regions(): Promise<Region[]> {
    const found: Region[] = []
    for await (const region of all.admin.regions('default')) found.push(region)
    return found
  }

  /** Returns the index of the node that leads a region. */
  async function leaderOf(region: bigint): Promise<number> {
    let leader = -1
    await until(
      20_000,
      () => `region ${region} has no leader`,
      async () => {
        const found = (await regions()).find(({ id }) => id === region)
        leader = cluster.nodes.findIndex(({ name }) => name === found?.leader)
        return leader >= 0
      },
    )
    return leader
  }

  /** Returns the number of `Get` calls that a node has handled. */
  async function getsAt(node: number): Promise<number> {
    const { body } = await fetchPage({ address: cluster.node(node).http, path: '/metrics' })
    const counted = body.matchAll(/^grpc_server_handled_total\{.*grpc_method="Get".*\} (\d+)$/gm)
    return Array.from(counted, ([, count]) => Number(count)).reduce((sum, count) => sum + count, 0)
  }

  it('puts, compare-and-swaps and scans work through every node', async () => {
    for (const writer of [0, 1, 2]) {
      const version = await client(writer).namespace().put('greeting', `from ${writer}`)
      for (const reader of [0, 1, 2]) {
        const row = await client(reader).namespace().get('greeting')
        assert.deepEqual([row && textOf(row.value), row?.version], [`from ${writer}`, version])
      }
    }
    const created = await client(0).namespace().cas('counter', '0', 0n)
    await assert.rejects(client(1).namespace().cas('counter', '0', 0n), VersionMismatch)
    const next = await client(2).namespace().cas('counter', '1', created)
    assert.ok(next > created)
    for (let i = 0; i < 20; i++)
      await client(i % 3)
        .namespace()
        .put(`scan/${String(i).padStart(2, '0')}`, `${i}`)
    for (const reader of [0, 1, 2]) {
      const seen: string[] = []
      for await (const row of client(reader).namespace().scan({ prefix: 'scan/', limit: 7 })) {
        seen.push(textOf(row.value))
      }
      assert.deepEqual(
        seen,
        Array.from({ length: 20 }, (_, i) => `${i}`),
      )
    }
  })

  it('another node follows a new quota, and a namespace that is created again', async () => {
    const { admin } = client(0)
    const put = (key: string) => client(1).namespace('again').put(key, '1')
    await admin.createNamespace('again', 'strong')
    await put('old')
    await admin.dropNamespace('again')
    await admin.createNamespace('again', 'strong')
    await put('new')
    await admin.limitNamespace('again', { maxKeys: 1 })
    await assert.rejects(put('refused'), /reached its limit/)
    await admin.limitNamespace('again', { maxKeys: 0 })
    await put('accepted')
    await admin.dropNamespace('again')
  })

  it('a client sends requests directly to the leader after being forwarded', async () => {
    const leader = await leaderOf(1n)
    const others = cluster.endpoints.filter((_, i) => i !== leader)
    const routed = connect({
      endpoints: [...others, ...cluster.endpoints.slice(leader, leader + 1)],
    })
    try {
      const getsAtLeader = async (): Promise<number> => {
        const currentLeader = await leaderOf(1n)
        const before = await getsAt(currentLeader)
        for (let i = 0; i < 20; i++) await routed.namespace().get('greeting')
        return (await getsAt(currentLeader)) - before
      }
      await until(
        10_000,
        () => 'requests are still forwarded',
        async () => (await getsAtLeader()) === 20,
      )
    } finally {
      routed.close()
    }
  })

  it('a split preserves the data, and a batch across both regions has a result for each', async () => {
    const ns = client(1).namespace()
    const before = await ns.checksum()
    await leaderOf(1n)
    await until(
      20_000,
      () => 'the region is not split',
      async () => {
        // Rejected until the placement driver knows the new leader, and after the split is done.
        await all.admin.split(1n, ['n']).catch(() => {})
        return (await regions()).length === 2
      },
    )
    const { rows, hash } = await client(2).namespace().checksum()
    assert.deepEqual([rows, hash], [before.rows, before.hash])
    const parts = await ns.batch([
      { op: 'put', key: 'a-part', value: '1' },
      { op: 'put', key: 'z-part', value: '1' },
    ])
    assert.deepEqual(
      parts.map(({ ops, error }) => [ops, error]),
      [
        [[0], undefined],
        [[1], undefined],
      ],
    )
  })

  it('cross-region transfers keep the total constant in every snapshot, even when a leader is killed', async () => {
    await openAccounts(all)
    const history = new History(new Clock())
    const random = new Randomness(1).stream('client', '')
    let running = true
    let transfers = 0
    let audits = 0
    const transferLoop = async (): Promise<void> => {
      while (running) {
        const outcome = await transfer(history, all, random)
        if (outcome.ok) transfers++
        // The auditor checks that undetermined and aborted transfers are atomic.
        else if (!(outcome.indeterminate || outcome.error instanceof Conflict)) throw outcome.error
      }
    }
    const auditor = async (): Promise<void> => {
      for (; running; audits++) assert.ok(await checkTotal(history, all, 'the auditor'))
    }
    const waitForTransfers = (when: string): Promise<void> => {
      const goal = transfers + 20
      return until(
        20_000,
        () => `no transfers commit ${when}`,
        () => transfers >= goal,
      )
    }
    const work = Promise.all([transferLoop(), transferLoop(), transferLoop(), auditor()])
    const victim = await leaderOf(1n)
    await waitForTransfers('at first')
    await cluster.kill(victim)
    await waitForTransfers('after the leader was killed')
    await cluster.startNode(victim)
    await waitForTransfers('after the restart')
    running = false
    await work
    assert.ok(audits > 3)
    for (const db of clients) assert.ok(await checkTotal(history, db, 'a last read'))
    assert.deepEqual(history.violations, [])
  })

  it('acknowledged writes are applied exactly once across kill -9 of a leader', async () => {
    const ns = all.namespace()
    const acknowledged = new Map<string, bigint>()
    let running = true
    const writer = async (name: string): Promise<void> => {
      let version = 0n
      for (let i = 0; running; i++) {
        // Each swap depends on the previous one, so a lost or duplicated write breaks the chain.
        version = await ns.cas(`chain/${name}`, `${i}`, version)
        acknowledged.set(name, version)
      }
    }
    const work = Promise.all(['a', 'b', 'c', 'd'].map(writer))
    await until(
      20_000,
      () => 'nothing is written',
      () => acknowledged.size === 4,
    )
    const victim = await leaderOf(1n)
    await cluster.kill(victim)
    const beforeKill = new Map(acknowledged)
    await until(
      20_000,
      () => 'writes did not resume',
      () => [...acknowledged].every(([name, version]) => version > (beforeKill.get(name) ?? 0n)),
    )
    await cluster.startNode(victim)
    running = false
    await work
    for (const [name, version] of acknowledged) {
      const row = await client(victim).namespace().get(`chain/${name}`, { timeoutMs: 20_000 })
      assert.equal(row?.version, version)
    }
  })

  it('the flaredb command works with any node', async () => {
    for (const endpoint of cluster.endpoints) {
      const result = await runProgram(process.execPath, [
        FLAREDB,
        'get',
        'first',
        '--raw',
        '-e',
        endpoint,
      ])
      assert.deepEqual([result.code, result.stdout], [0, '1'], result.stderr)
    }
  })

  it("the simulator's workload passes its checkers, while namespaces change and nodes are killed", async (t) => {
    const nodes = new Map(
      cluster.nodes.map(({ name }, i) => [cluster.endpoints[i] as string, name]),
    )
    const clock = new Clock()
    const host = new RealHost({ nodes, seed: 1, clock })
    // After a failure, the workload's clients would otherwise keep this process alive.
    t.after(() => host.close())
    const load = new FlareLoad(host, {
      spec: WORKLOAD,
      keepsEventualWrites: true,
    })
    let isOver = false
    const running = load.run(
      () => !isOver,
      () => false,
    )
    const awaitCalls = (goal = load.calls + CALLS_BETWEEN_KILLS) =>
      until(
        60_000,
        () => `only ${load.calls} of ${goal} calls were made; ${load.describeProgress()}`,
        async () => load.calls >= goal,
      )
    try {
      for (const node of cluster.nodes.keys()) {
        await awaitCalls()
        await cluster.kill(node)
        await cluster.startNode(node)
      }
      await awaitCalls()
    } finally {
      isOver = true
      await running
    }
    const { violations, calls, indeterminate } = (await load.finish())()
    t.diagnostic(`${calls.length} calls, of which ${indeterminate} writes had an unknown outcome`)
    assert.deepEqual(violations, [])
  })
})
