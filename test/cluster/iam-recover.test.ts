/**
 * After all administrator keys are lost, a node's disk and the cluster secret are enough to regain
 * access, and the recovery is audited.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { type ProgramResult, runProgram } from '../support/child.ts'
import {
  createFirstAdministrator,
  type IamCluster,
  startIamCluster,
} from '../support/iam-cluster.ts'
import { PLASMA } from '../support/program.ts'

describe('plasma iam recover', { timeout: 240_000 }, () => {
  let iamCluster: IamCluster
  before(async () => {
    iamCluster = await startIamCluster({ nodes: 1 })
    await createFirstAdministrator(iamCluster)
  })
  after(() => iamCluster?.cluster.stop())

  const recover = (...extraArgs: readonly string[]): Promise<ProgramResult> => {
    const { file } = iamCluster.cluster.node(0)
    const sets = ['--set', 'access=iam', ...extraArgs]
    const argv = [PLASMA, 'iam', 'recover', '-c', file, '--reason', 'Ada left', ...sets]
    return runProgram(process.execPath, argv, { timeoutMs: 60_000 })
  }
  const principalOf = async (token: string): Promise<string> => {
    const client = connect({ endpoints: iamCluster.cluster.endpoints, token, timeoutMs: 20_000 })
    try {
      return (await client.tokens.whoAmI()).principal
    } finally {
      client.close()
    }
  }

  it('requires a stopped node and the correct secret', async () => {
    const { cluster } = iamCluster
    const running = await recover()
    assert.equal(running.code, 1)
    assert.match(running.stderr, /is in use by process \d+ \(node n1\); stop that process first/)
    await cluster.child(0).stop()
    const wrong = await recover('--set', 'cluster.secret=a secret that is none')
    assert.equal(wrong.code, 0, wrong.stderr)
    const node = await cluster.startNode(0)
    await node.waitForLine(/recovery request rejected/, 30_000)
    await assert.rejects(principalOf(wrong.stdout.trim()), /invalid auth token/)
  })

  it('creates an administrator key and audits the recovery', async () => {
    const { cluster } = iamCluster
    await cluster.child(0).stop()
    const { code, stdout, stderr } = await recover()
    assert.equal(code, 0, stderr)
    const token = stdout.trim()
    const node = await cluster.startNode(0)
    await node.waitForLine(/recovery administrator created/, 30_000)
    assert.match(await principalOf(token), /^user\/recovery-/)
    const env = { PLASMA_TOKEN: token, PLASMA_ENDPOINTS: cluster.endpoints.join(',') }
    const plasma = (...args: readonly string[]): Promise<ProgramResult> =>
      runProgram(process.execPath, [PLASMA, 'iam', ...args], { env, timeoutMs: 60_000 })
    const key = await plasma('key', 'create', 'user/root')
    assert.equal(await principalOf(key.stdout.trim()), 'user/root', key.stderr)
    // The recovery user expires, but the administrator that it appoints does not.
    const bound = await plasma('bind', 'user/root', 'SystemAdmin')
    assert.equal(bound.code, 0, bound.stderr)
    const auditLog = await plasma('audit', 'export', '--node', 'admin')
    assert.match(auditLog.stdout, /"resource":"user\/recovery-\w+".*"reason":"Ada left"/)
  })
})
