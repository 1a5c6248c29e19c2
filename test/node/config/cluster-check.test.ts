/** What `plasma config check` finds in the configs of five nodes in three zones. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkTogether } from '../../../src/node/cluster/config-check.ts'
import { checkConfig } from '../../../src/node/config/load.ts'
import { format } from '../../support/services.ts'

/**
 * `setsOf` returns the overrides of the node with this number. Returns the place and key of each
 * finding.
 */
function check(setsOf: (node: number) => string[], zones = 'aabbc') {
  const nodes = [...zones].map((zone, i) => {
    const text = JSON.stringify({
      cluster: {
        name: 'prod',
        secret: 'a long secret',
        nodes: ['n1', 'n2', 'n3'].filter(() => i < 3),
      },
      node: `n${i + 1}`,
      data: '/data',
      client: { port: 2379 },
      http: { port: 8081 },
      links: { host: `10.0.0.${i + 1}`, port: 24791, bootstrap: ['10.0.0.1:24791'] },
      access: 'iam',
      flare: { labels: [`zone=${zone}`] },
    })
    const config = checkConfig({
      format,
      file: 'node.yaml',
      text,
      environment: {},
      sets: setsOf(i + 1),
    })
    return { config, locate: () => config.node }
  })
  const { errors, warnings, tolerance } = checkTogether(nodes)
  const named = (problems: typeof errors) =>
    problems.map(({ location, path }) => `${location} ${path}`)
  return { errors: named(errors), warnings: named(warnings), spare: tolerance?.spareNodes }
}

const onN2 = (set: string) => check((node) => (node === 2 ? [set] : []))

test('a good layout has no findings', () => {
  assert.deepEqual(
    check(() => []),
    { errors: [], warnings: [], spare: 2 },
  )
  assert.deepEqual(onN2('cluster.secret=[a long secret, the next secret]').errors, [])
})

test('what would keep a node from linking is an error of that node alone', () => {
  for (const set of [
    'cluster.secret=another secret',
    'cluster.name=test',
    'cluster.nodes=[n2]',
    'access=open',
  ])
    assert.deepEqual(onN2(set).errors, [`n2 ${set.split('=')[0]}`])
  assert.deepEqual(onN2('node=n1').errors, ['n1 node'])
  assert.deepEqual(onN2('links.host=10.0.0.1').errors, [
    'n2 data',
    'n2 client.port',
    'n2 http.port',
    'n2 links.port',
  ])
})

test('nodes share a machine if they have different ports and directories', () => {
  const sets = (node: number) => [
    'links.host=10.0.0.1',
    `data=/data/${node}`,
    ...['client', 'http', 'links'].map((section, i) => `${section}.port=${node}00${i}`),
  ]
  assert.deepEqual(check(sets).errors, [])
})

test('a layout that survives less than it seems to gets a warning', () => {
  assert.deepEqual(
    check(() => ['flare.replicas=3']),
    { errors: [], warnings: ['n1 flare.replicas'], spare: 1 },
  )
  assert.deepEqual(check(() => [], 'aaabc').warnings, ['n1 flare.labels'])
  assert.deepEqual(check(() => [], 'abcd').warnings, ['n1 cluster.nodes'])
  assert.deepEqual(check(() => ['cluster.leaderZone=x']).warnings, ['n1 cluster.leaderZone'])
  assert.deepEqual(onN2('flare.labels=[]').warnings, ['n2 flare.labels'])
  assert.deepEqual(onN2('raft.tickMs=50').warnings, ['n2 raft.tickMs'])
})

test('configs that could not restore their cluster get a warning', () => {
  assert.deepEqual(
    check((node) => (node <= 3 ? ['cluster.nodes=[n1, n2, n3, n9]'] : [])).warnings,
    ['n1 cluster.nodes'],
  )
  assert.deepEqual(check(() => ['cluster.nodes=[]']).warnings, ['n1 cluster.nodes'])
})

test('nodes that share their backups should keep and encrypt them alike', () => {
  const keeping = (directory: (node: number) => string) =>
    check((node) => [`backup.directory=${directory(node)}`, `backup.keep=${node === 2 ? 1 : 9}`])
  assert.deepEqual(keeping(() => '/shared').warnings, ['n2 backup.keep'])
  assert.deepEqual(keeping((node) => `/own/${node}`).warnings, [])
})
