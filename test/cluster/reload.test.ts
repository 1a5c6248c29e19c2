/**
 * SIGHUP on a real node with a worker thread, and what the node and the doctor say where config and
 * reality differ.
 */

// @covers src/node/{reload,spec}.ts src/node/config/{reload,certificate-problems}.ts src/node/doctor src/net/swarm/prober.ts src/cli/cert

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { parse, stringify } from 'yaml'
import { connect as connectFlare } from '../../src/client/flaredb/index.ts'
import { connect } from '../../src/client/index.ts'
import { TestCluster, until } from '../support/cluster.ts'
import { NEEDS_LAB } from '../support/lab.ts'
import { Site } from '../support/site.ts'

it('a reload applies what it can on every thread, names the rest, and ignores an invalid file', async (t) => {
  const cluster = await TestCluster.start({ nodes: 1, sets: ['shards=1'] })
  t.after(() => cluster.stop())
  const client = connect({ endpoints: [cluster.ready(0).client] })
  t.after(() => client.close())
  const flare = connectFlare({ endpoints: [cluster.ready(0).client] })
  t.after(() => flare.close())
  const { file } = cluster.node(0)
  const original = parse(readFileSync(file, 'utf8'))
  const reload = (sections: object) => {
    writeFileSync(file, stringify({ ...original, ...sections }))
    cluster.child(0).kill('SIGHUP')
    return new Promise<string>((resolve) =>
      cluster.child(0).onLine((line) => line.includes('reloaded') && resolve(line)),
    )
  }
  const put = () => client.kv.put('key', 'value')
  const putRow = () => flare.namespace('default').put('key', 'value')
  const metric = (pattern: RegExp) =>
    until(
      30_000,
      () => `no metric matches ${pattern}`,
      async () => pattern.test((await cluster.monitoringPage(0, '/metrics')).body),
    )
  await putRow()

  const full = { minFreeBytes: 2 ** 40 }
  assert.match(
    await reload({ limits: full, log: { level: 'loud' } }),
    /log.level: must be .* nothing was reloaded/,
  )
  await put()

  const outcome = await reload({ limits: full, log: { level: 'error' }, userThreads: 7 })
  assert.match(
    outcome,
    /"applied":\["log.level","limits.minFreeBytes"\],"needRestart":\["userThreads"\]/,
  )
  await assert.rejects(put(), /space/)
  await assert.rejects(putRow(), /space/)

  const changed = {
    limits: { quotaBytes: 123_456_789, keepSeconds: 1 },
    flare: { labels: ['zone=moved'] },
    log: { slowMs: 1 },
  }
  assert.match(await reload(changed), /"needRestart":\[\]/)
  await Promise.all(Array.from({ length: 50 }, put))
  await cluster.child(0).waitForLine(/KV\/Put/, 30_000)
  await metric(/^etcd_server_quota_backend_bytes 123456789/m)
  await metric(/^etcd_debugging_mvcc_compact_revision [1-9]\d/m)
  await until(
    30_000,
    () => 'the label is unknown',
    async () => (await cluster.monitoringPage(0, '/tolerance')).body.includes('zone moved'),
  )
})

it(
  'wrong addresses, certificates, settings and MTUs are noticed, and fixed without a restart',
  NEEDS_LAB,
  async (t) => {
    const site = await Site.create(t, 2, 'public')
    await site.sh(
      'plasma init prod --tls --nodes n1=11.0.8.2,n2=11.0.9.2; plasma cert renew prod/n1/certs/n1.crt --days 3',
    )
    await site.copy('prod', [1, 2])
    await site.sh(`sed -i '/advertise/s/11.0.8.2/11.0.1.2/' n1.yaml; ip link set wan mtu 1150`, 1)
    await site.sh("sed -i 's/keepRevisions: .*/keepRevisions: 5000/' n2.yaml", 2)
    await site.start(1, 2)
    await site.sh("sed -i 's/11.0.9.2/11.0.2.2/' n1.yaml", 1)
    site.node(1).kill('SIGHUP')

    const found = (await site.attempt('plasma doctor', 1)).stdout
    for (const problem of [/expires soon/, /does not cover an advertised host/]) {
      assert.match(found, problem)
      await site.node(1).waitForLine(problem, 1000)
    }
    assert.match(found, /"cause": "mtu"/)
    await site.node(1).waitForLine(/drops large packets/, 120_000)

    await site.sh('ip link set wan mtu 1200; plasma cert renew certs/n1.crt --host 11.0.1.2', 1)
    await site.until('plasma status', /2 of 2 voters healthy/, 1)
    const fixed = await site.sh('plasma doctor', 1)
    assert.doesNotMatch(fixed, /"cause": "(mtu|certificate)"/)
    assert.match(fixed, /limits.keepRevisions is 5000 there, but 500000/)

    const key = (await site.sh('plasma iam bootstrap ada', 1)).trim()
    await site.until(
      `curl -s --noproxy '*' --cacert certs/ca.crt --cert certs/n1.crt --key certs/n1.key -H 'authorization: Bearer ${key}' https://11.0.1.2:8081/metrics`,
      /^plasma_certificate_expiry_timestamp_seconds \d{10}/m,
      1,
    )
    const ignored = await site.attempt(
      "mkdir typo; cd typo; sed 's/^access:/acess:/' ../n1.yaml >n1.yaml; plasma member list",
      1,
    )
    assert.match(ignored.stderr, /ignoring a config in this directory.*n1\.yaml.*acess/s)
    await site.sh(
      'plasma cert client user/ada --dir prod/certs --out ada; plasma cert renew ada/ada.crt --dir prod/certs',
    )
    await site.until(
      'plasma member list -e 11.0.1.2:2379 --cacert ada/ca.crt --cert ada/ada.crt --key ada/ada.key',
      /n2/,
    )
    const foreign = await site.attempt(
      'plasma init other --tls; plasma cert renew other/certs/client.crt --dir prod/certs',
    )
    assert.match(foreign.stderr, /was not issued by the CA in prod\/certs/)
  },
)
