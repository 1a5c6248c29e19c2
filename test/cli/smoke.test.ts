/** Runs `plasma smoke` on a temporary cluster, and on an existing one that lacks a service. */

// @covers src/cli/smoke src/local src/base src/node/*.ts src/api/*.ts src/client/*.ts src/formats/*.ts

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { runProgram } from '../support/child.ts'
import { TestCluster } from '../support/cluster.ts'
import { createFirstAdministrator, startIamCluster } from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

interface Report {
  readonly passed: boolean
  readonly checks: readonly {
    readonly service: string
    readonly check: string
    readonly passed: boolean
    readonly detail: string
  }[]
  readonly skipped: readonly { readonly service: string; readonly reason: string }[]
}

const smoke = async (...args: readonly string[]) => {
  const { code, stdout, stderr } = await runProgram(process.execPath, [PLASMA, 'smoke', ...args], {
    timeoutMs: 170_000,
  })
  return { code, stderr, report: stdout === '' ? undefined : (JSON.parse(stdout) as Report) }
}

describe('plasma smoke', { timeout: 345_000 }, () => {
  it('checks every service on a temporary cluster, and kills each node', async () => {
    const { code, report, stderr } = await smoke()
    assert.deepEqual(
      report?.checks.filter(({ passed }) => !passed),
      [],
      stderr,
    )
    assert.equal(code, 0)
    const services = new Set(report?.checks.map(({ service }) => service))
    // CI has the programs of both applications.
    if (process.env.CI === undefined)
      for (const { service } of report?.skipped ?? []) services.add(service)
    assert.deepEqual([...services].sort(), [
      'chainfire',
      'cluster',
      'flaredb',
      'iam',
      'k8shost',
      'vmc',
    ])
    assert.equal(report?.checks.filter(({ check }) => check.includes('is killed')).length, 3)
  })

  it('fails for a missing service unless --only excludes it, and cleans up', async () => {
    const cluster = await TestCluster.start({ nodes: 1 })
    const client = connect({ endpoints: cluster.endpoints })
    try {
      const [endpoint = ''] = cluster.endpoints
      const withIam = await smoke('--endpoints', endpoint, '--only', 'iam')
      assert.equal(withIam.code, 1)
      const failed = withIam.report?.checks.filter(({ passed }) => !passed)
      assert.match(failed?.map(({ detail }) => detail).join() ?? '', /access: open/)
      const chainfireOnly = await smoke('--endpoints', endpoint, '--only', 'chainfire,vmc')
      assert.match(chainfireOnly.report?.skipped[0]?.reason ?? '', /only on a temporary cluster/)
      assert.equal(chainfireOnly.code, 0, JSON.stringify(chainfireOnly.report))
      assert.equal((await client.kv.get('', { prefix: true, countOnly: true })).count, 0)
    } finally {
      client.close()
      await cluster.stop()
    }
  })

  it('continues its cleanup after a failed step, and reports every failure', async (t) => {
    const iamCluster = await startIamCluster({ nodes: 1 })
    const { endpoints } = iamCluster.cluster
    t.after(() => iamCluster.cluster.stop())
    const root = connect({ endpoints, token: await createFirstAdministrator(iamCluster) })
    t.after(() => root.close())
    const { secret } = await root.tokens.createCredential({
      principal: 'user/root',
      label: '',
      // It can create IAM records, but not delete them.
      scope: 'chainfire:* flare:* iam:*:create iam:project:get',
      expiresMs: 0n,
      publicKey: new Uint8Array(0),
    })
    const flags = ['--endpoints', endpoints.join(), '--only', 'chainfire,iam', '--token', secret]
    const { code, report } = await smoke(...flags)
    assert.equal(code, 1)
    // The binding, the account, the project and the org.
    assert.equal(report?.checks.at(-1)?.detail.match(/denied/g)?.length, 4, JSON.stringify(report))
    assert.equal((await root.kv.get('', { prefix: true, countOnly: true })).count, 0)
  })

  it('lists the valid services for an unknown one', async () => {
    const { code, stderr } = await smoke('--only', 'redis')
    assert.equal(code, 1)
    assert.match(stderr, /unknown service redis in --only; expected one of chainfire, flaredb, iam/)
  })
})
