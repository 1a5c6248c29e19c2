/** `plasma doctor` and the links in `plasma status`, with real nodes. */

// @covers src/node/doctor src/cli/status src/net/swarm/{probe*,reachability.ts}

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { runProgram } from '../support/child.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { Lab, type LabHost, NEEDS_LAB } from '../support/lab.ts'
import { PLASMA } from '../support/program.ts'

const SETS = ['shards=0', 'flare.enabled=false']

/** Returns the exit code, and one line `subject severity cause: text` for each finding. */
async function doctor(file: string, sets: readonly string[] = [], host?: LabHost) {
  const argv = [PLASMA, 'doctor', file, ...[...SETS, ...sets].flatMap((set) => ['--set', set])]
  const run = host ? host.run.bind(host) : runProgram
  const { code, stdout, stderr } = await run(process.execPath, argv, { timeoutMs: 60_000 })
  assert.equal(stderr, '')
  const findings: Record<string, string>[] = JSON.parse(stdout)[0].findings
  const lines = findings.map((f) => `${f.subject} ${f.severity} ${f.cause}: ${f.text}`)
  return { code, text: lines.join('\n') }
}

function untilLinks(cluster: TestCluster, node: number, count: number): Promise<void> {
  return until(
    60_000,
    () => `node ${node} does not have ${count} links`,
    async () => {
      const links = (await cluster.status(node))?.links
      return links?.filter(({ connected }) => connected).length === count
    },
  )
}

describe('plasma doctor on loopback', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.start({ sets: SETS })
    await Promise.all([0, 1, 2].map((node) => untilLinks(cluster, node, 2)))
  })
  after(() => cluster?.stop())

  it('finds nothing wrong with a healthy node', async () => {
    const { code, text } = await doctor(cluster.node(0).file)
    assert.match(text, /^n2 ok linked: the link is direct.*\nn3 ok linked/m)
    assert.doesNotMatch(text, / (warning|error) /)
    assert.equal(code, 0)
  })

  it('explains the config of a node that does not start', async () => {
    await cluster.kill(2)
    const cases = [
      [[], /^n3 warning not-running[\s\S]*^n1 ok reachable/m],
      [['cluster.secret=another secret'], /^n1 error secret/m],
      [['cluster.name=other'], /^n3 error data-directory[\s\S]*^n1 error cluster-name/m],
      [['access=iam'], /^n1 error setting: access is iam on this node, but open on n1/m],
      [[`data=${join(cluster.directory, 'lost')}`], /^n1 error unknown-key/m],
      [['links.host=192.0.2.1'], /^n3 error listen: 192.0.2.1 is not an address/m],
      [
        ['links.bootstrap=["nowhere.invalid:1"]'],
        /^nowhere.invalid:1 warning dns: cannot resolve/m,
      ],
    ] as const
    for (const [sets, expected] of cases) {
      const { code, text } = await doctor(cluster.node(2).file, sets)
      assert.match(text, expected)
      assert.equal(code, expected.source.includes('error') ? 1 : 0)
    }
  })

  it('works beside a node without a quorum or a link, and recognizes another cluster', async (t) => {
    const other = await TestCluster.start({ nodes: 1, sets: SETS })
    t.after(() => other.stop())
    await cluster.kill(1)
    await untilLinks(cluster, 0, 0)
    const { code, text } = await doctor(cluster.node(0).file, [
      `links.bootstrap=["${other.ready(0).links}"]`,
    ])
    assert.match(text, /^n1 ok running[\s\S]*^n2 error port-closed.*\nn3 error port-closed/m)
    assert.match(text, /^127.0.0.1:\d+ error cluster-id/m)
    assert.equal(code, 1)
  })
})

describe('links across NAT', NEEDS_LAB, () => {
  let lab: Lab
  let cluster: TestCluster
  let hosts: [LabHost, LabHost, LabHost, LabHost]
  before(async () => {
    lab = await Lab.create()
    const kinds = ['public', 'public', 'symmetric', 'symmetric'] as const
    hosts = (await Promise.all(kinds.map((kind) => lab.addHost(kind)))) as typeof hosts
    await lab.shape({ rttMs: 20 })
    cluster = await TestCluster.start({ nodes: 4, hosts, sets: SETS })
    await untilLinks(cluster, 2, 3)
  })
  after(async () => {
    await lab?.close()
    await cluster?.stop()
  })

  it('appear in plasma status and in the metrics with their path and round trip', async () => {
    const { stdout } = await runProgram(process.execPath, [PLASMA, 'status', cluster.node(2).file])
    assert.match(stdout, /n3 +n1 +direct +\d\d+ ms +11\.0\./)
    assert.match(stdout, /n3 +n4 +relayed through n[12] +\d\d+ ms/)
    const { body } = await cluster.monitoringPage(2, '/metrics')
    assert.match(
      body,
      /^plasma_link_info\{To="n4",path="relayed",relay="n[12]",transport="udp"\} 1$/m,
    )
    assert.ok(Number(/^plasma_link_round_trip_seconds\{To="n1"\} (.*)/m.exec(body)?.[1]) > 0.01)
  })

  it('are explained by the doctor, as is blocked UDP', async () => {
    await cluster.kill(2)
    const stopped = await doctor(cluster.node(2).file, [], hosts[2])
    assert.match(stopped.text, /^n3 warning nat: behind a symmetric NAT[\s\S]*^n4 ok indirect/m)
    await hosts[1].blockUdp(true)
    await untilLinks(cluster, 0, 1)
    const [outside, inside] = await Promise.all([
      doctor(cluster.node(0).file, [], hosts[0]),
      doctor(cluster.node(1).file, [], hosts[1]),
    ])
    assert.match(outside.text, /^n2 error udp-blocked: .* its host answers TCP/m)
    assert.match(inside.text, /^n1 error udp-blocked: this machine's firewall/m)
  })
})
