/** Nodes that listen on wildcards form a cluster and publish addresses that can be dialed. */

// @covers src/node/config/addresses.ts src/node/cluster/client-urls.ts src/net/swarm/bootstrap-addresses.ts

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { until } from '../support/cluster.ts'
import { startIamCluster } from '../support/iam-cluster.ts'

it('the member list, /status and ready.json of wildcard listeners', {
  timeout: 300_000,
}, async (t) => {
  const sets = [
    'client.host=0.0.0.0',
    'http.host=0.0.0.0',
    'links.host=0.0.0.0',
    'http.advertise=lb.example:80',
  ]
  const { cluster, credential } = await startIamCluster({ nodes: 2, sets })
  t.after(() => cluster.stop())
  const token = readFileSync(credential, 'utf8').trim()
  // The node that wrote the credential is the first to accept it.
  const i = cluster.nodes.findIndex(({ data }) => credential.startsWith(data))
  const ready = cluster.ready(i)
  assert.deepEqual([ready.client, ready.http], [cluster.node(i).endpoint, cluster.node(i).http])
  const fetchStatus = () =>
    fetch(`http://${ready.http}/status`, { headers: { authorization: `Bearer ${token}` } })
  await until(
    60_000,
    () => 'the credential is not accepted',
    async () => (await fetchStatus()).ok,
  )
  const report = (await (await fetchStatus()).json()) as { client: string; http: string }
  assert.equal(report.http, 'lb.example:80')

  const client = connect({ endpoints: [`http://${report.client}/`], token, timeoutMs: 60_000 })
  t.after(() => client.close())
  const urls = (await client.cluster.members()).flatMap(({ clientURLs }) => clientURLs)
  assert.equal(urls.length, 2)
  assert.ok(urls.includes(`http://${report.client}`))
  for (const url of urls) {
    assert.notEqual(new URL(url).hostname, '0.0.0.0')
    assert.equal((await fetch(`${url}/livez`)).status, 200)
  }
})
