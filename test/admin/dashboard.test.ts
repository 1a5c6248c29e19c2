/** The dashboard: files that a browser may run without trust in anybody else, and what it makes of a cluster's figures. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { FLARE_OPTIONS, SYSTEM } from '../../src/actors/flaredb/options.ts'
import { type ClusterReport, clusterReport } from '../../src/admin/cluster-report.ts'
import {
  changesBetween,
  findingsIn,
  leaderOf,
  missingIn,
} from '../../src/admin/dashboard/cluster.js'
import { Looks } from '../../src/admin/dashboard/looks.js'
import { samplesIn, timeOf } from '../../src/admin/dashboard/metrics.js'
import { DASHBOARD } from '../../src/admin/dashboard.ts'
import { serve } from '../../src/admin/page.ts'
import { Listener } from '../../src/api/listener.ts'
import { nodeName } from '../../src/base/ids.ts'
import { SILENT } from '../../src/base/ports/log.ts'
import { ROOT } from '../house/tree.ts'
import { CHAINFIRE, InlineCluster } from '../support/inline-cluster.ts'
import { letTimePass } from '../support/passing-time.ts'

const FILES = join(ROOT, 'src/admin/dashboard')

describe('the files of the dashboard', () => {
  let server: Listener
  before(async () => {
    const pages = serve(DASHBOARD, SILENT)
    server = await Listener.open({
      host: '127.0.0.1',
      port: 0,
      reusePort: false,
      tls: undefined,
      pages,
    })
  })
  after(() => server.close(0))
  const get = (path: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${server.port}${path}`, { redirect: 'manual' })

  it('each has its type, and a policy that lets nothing in from elsewhere', async () => {
    const types = {
      html: 'text/html',
      css: 'text/css',
      js: 'text/javascript',
      svg: 'image/svg+xml',
    }
    const names = readdirSync(FILES).filter((name) => name !== 'tsconfig.json')
    assert.ok(names.length > 8)
    for (const name of names) {
      const answer = await get(`/dashboard/${name}`)
      const type = types[name.split('.').at(-1) as keyof typeof types]
      assert.deepEqual(
        [answer.status, answer.headers.get('content-type')?.split(';')[0]],
        [200, type],
      )
      const policy = answer.headers.get('content-security-policy') ?? ''
      assert.match(policy, /^default-src 'none'; script-src 'self'; style-src 'self'; /)
      assert.doesNotMatch(policy, /unsafe|https?:|\*/)
      assert.equal(await answer.text(), readFileSync(join(FILES, name), 'utf8'))
    }
  })

  it('the page has no script or style within, and whatever it names is there', async () => {
    const page = await (await get('/dashboard')).text()
    assert.doesNotMatch(page, /<script>|<style|\sstyle=|\son\w+=/)
    const named = Array.from(page.matchAll(/(?:src|href)="([^"]+)"/g), ([, path]) => `/${path}`)
    assert.ok(named.includes('/dashboard/main.js'))
    for (const path of named) assert.equal((await get(path)).status, 200, path)
  })

  it('nothing else can be had that way', async () => {
    const slashed = await get('/dashboard/')
    assert.deepEqual([slashed.status, slashed.headers.get('location')], [308, '../dashboard'])
    for (const path of ['tsconfig.json', 'nothing.js', '..%2fpages.ts', '%2e%2e/pages.ts']) {
      assert.equal((await get(`/dashboard/${path}`)).status, 404, path)
    }
  })
})

describe('what the dashboard is told', () => {
  it('every node speaks for itself; one that is gone does not, and the page says so', async () => {
    const cluster = new InlineCluster({ nodes: 3, flare: FLARE_OPTIONS })
    const first = await cluster.leader()
    await cluster.leader(20_000, SYSTEM)
    const asker = cluster.names.find((name) => name !== first) ?? first
    const report = clusterReport({
      asked: { cluster: 'demo', node: asker, version: '1', access: 'open', noSync: false },
      founders: cluster.names,
      groups: [CHAINFIRE, SYSTEM],
      outside: cluster.node(asker).outside(1),
      flare: undefined,
    })
    const time = letTimePass(cluster)
    const whole = await report()
    assert.deepEqual(
      whole.members.map(({ name, groups }) => [name, groups.map(({ group }) => group)]),
      ['n1', 'n2', 'n3'].map((name) => [name, ['chainfire', 'system']]),
    )
    assert.equal(leaderOf(whole, 'chainfire')?.name, first)
    assert.deepEqual(findingsIn(whole), [
      { tone: 'good', text: `All 3 nodes are up, and ${first} leads.` },
    ])
    cluster.crash(first)
    let now = await report()
    while (missingIn(now).length === 0 || leaderOf(now, 'chainfire') === undefined) {
      // Virtual time passes between turns of this thread.
      await setImmediate()
      now = await report()
    }
    await time.stop()
    assert.deepEqual(missingIn(now), [first])
    const leader = leaderOf(now, 'chainfire')?.name
    const text = `${first} does not answer. ${leader} leads, and writes go on.`
    assert.deepEqual(findingsIn(now), [{ tone: 'warn', text }])
    const changes = changesBetween(whole, now).map((change) => change.text)
    assert.ok(changes.includes(`${first} no longer answers`))
    assert.ok(changes.some((change) => change.startsWith(`${leader} leads chainfire, in term `)))
  })

  it('a leader that this node alone cannot reach is not said to be lost', () => {
    const { members, ...rest } = reportAt(1)
    const [known] = members[0]?.groups ?? []
    const seenWith = (leader: string | undefined): string | undefined => {
      const follows = (name: string, leads: string | undefined) => ({
        name: nodeName(name),
        groups: known === undefined ? [] : [{ ...known, role: 'follower' as const, leader: leads }],
      })
      const silent = { name: nodeName('n2'), groups: [] }
      const each = [follows('n1', undefined), silent, follows('n3', leader)]
      return findingsIn({ ...rest, members: each })[0]?.text
    }
    assert.equal(seenWith('n2'), 'n2 does not answer n1. By the word of n3 n2 leads.')
    assert.equal(
      seenWith(undefined),
      'n1 finds no leader: Chainfire takes no writes there. n2 does not answer n1.',
    )
  })

  it('rates and times come from what was counted between two looks', () => {
    const text = (calls: number, quick: number) => `# TYPE x counter
process_start_time_seconds 7
grpc_server_handled_total{grpc_method="Put",grpc_code="OK"} ${calls}
grpc_server_handled_total{grpc_method="Range",grpc_code="OK"} 5
plasma_batch_seconds_bucket{le="0.001"} ${quick}
plasma_batch_seconds_bucket{le="0.002"} ${quick + 10}
plasma_batch_seconds_bucket{le="+Inf"} ${quick + 10}
`
    const looks = new Looks()
    const look = (atMs: number, revision: number, metrics: string) =>
      looks.add({ atMs, report: reportAt(revision), samples: samplesIn(metrics) })
    look(10_000, 100, text(50, 0))
    assert.equal(looks.points.length, 0)
    look(12_000, 140, text(60, 30))
    const [point] = looks.points
    assert.deepEqual([point?.writes, point?.calls, point?.callMedian], [20, 5, undefined])
    assert.equal(point?.diskMedian, 0.0005)
    // The node was started anew, and counts from the beginning: there is nothing to compare with.
    look(14_000, 141, text(1, 0).replace('seconds 7', 'seconds 8'))
    assert.equal(looks.points.length, 1)
  })

  it('a share of what came falls within a bucket, as far in as its part of it', () => {
    const buckets = new Map([
      [0.001, 10],
      [0.002, 30],
      [Number.POSITIVE_INFINITY, 40],
    ])
    assert.equal(timeOf(new Map(), buckets, 0.5), 0.0015)
    assert.equal(timeOf(new Map(), buckets, 0.99), 0.002)
    assert.equal(timeOf(buckets, buckets, 0.5), undefined)
  })
})

function reportAt(revision: number): ClusterReport {
  const group = {
    group: CHAINFIRE,
    leader: 'n1',
    role: 'leader',
    term: 1,
    lastIndex: 1,
    commitIndex: 1,
    appliedIndex: 1,
    revision,
    compactRevision: 0,
    keys: 0,
    leases: 0,
    quiescent: false,
    voters: ['n1'],
    learners: [],
  } as const
  const node = nodeName('n1')
  const members = [{ name: node, groups: [group] }]
  return { cluster: 'demo', node, version: '1', access: 'open', noSync: false, members }
}
