/**
 * After all administrator keys are lost, a node's disk and the cluster secret are enough to regain
 * access, and the recovery is audited.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { type Finished, finish } from '../support/child.ts'
import {
  firstAdministrator,
  type GuardedCluster,
  startGuarded,
} from '../support/guarded-cluster.ts'
import { PLASMA } from '../support/program.ts'

describe('plasma iam recover', { timeout: 240_000 }, () => {
  let guarded: GuardedCluster
  before(async () => {
    guarded = await startGuarded({ nodes: 1 })
    await firstAdministrator(guarded)
  })
  after(() => guarded?.cluster.stop())

  const recover = (...more: readonly string[]): Promise<Finished> => {
    const { file } = guarded.cluster.node(0)
    const sets = ['--set', 'access=iam', ...more]
    const argv = [PLASMA, 'iam', 'recover', '-c', file, '--reason', 'Ada left', ...sets]
    return finish(process.execPath, argv, { timeoutMs: 60_000 })
  }
  const whoIs = async (token: string): Promise<string> => {
    const client = connect({ endpoints: guarded.cluster.endpoints, token, timeoutMs: 20_000 })
    try {
      return (await client.tokens.whoAmI()).principal
    } finally {
      client.close()
    }
  }

  it('requires a stopped node and the correct secret', async () => {
    const { cluster } = guarded
    const running = await recover()
    assert.equal(running.code, 1)
    assert.match(running.stderr, /is in use by process \d+ \(node n1\); stop that process first/)
    await cluster.child(0).stop()
    const wrong = await recover('--set', 'cluster.secret=a secret that is none')
    assert.equal(wrong.code, 0, wrong.stderr)
    const node = await cluster.startNode(0)
    await node.line(/recovery request rejected/, 30_000)
    await assert.rejects(whoIs(wrong.stdout.trim()), /invalid auth token/)
  })

  it('security 21: creates an administrator key and audits the recovery', async () => {
    const { cluster } = guarded
    await cluster.child(0).stop()
    const { code, stdout, stderr } = await recover()
    assert.equal(code, 0, stderr)
    const token = stdout.trim()
    const node = await cluster.startNode(0)
    await node.line(/recovery administrator created/, 30_000)
    assert.match(await whoIs(token), /^user\/recovery-/)
    const env = { PLASMA_TOKEN: token, PLASMA_ENDPOINTS: cluster.endpoints.join(',') }
    const plasma = (...args: readonly string[]): Promise<Finished> =>
      finish(process.execPath, [PLASMA, 'iam', ...args], { env, timeoutMs: 60_000 })
    const key = await plasma('key', 'create', 'user/root')
    assert.equal(await whoIs(key.stdout.trim()), 'user/root', key.stderr)
    // The recovery user expires, but the administrator that it appoints does not.
    const bound = await plasma('bind', 'user/root', 'SystemAdmin')
    assert.equal(bound.code, 0, bound.stderr)
    const noted = await plasma('audit', 'export', '--node', 'admin')
    assert.match(noted.stdout, /"resource":"user\/recovery-\w+".*"reason":"Ada left"/)
  })
})
