/** A deployment, while another node does not answer or cannot load the code. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { SYSTEM } from '../../../src/actors/chainfire/system/names.ts'
import { PolicyCache } from '../../../src/api/iam/state/policy-cache.ts'
import { connect } from '../../../src/client/connect.ts'
import { deployerActor, TRY_LATER } from '../../../src/durable/actors/deployer/protocol.ts'
import { NOTHING_CHECKED } from '../../../src/durable/core/findings.ts'
import { membershipOf, openServerOn } from '../../support/client-server.ts'
import { autoAdvanceTime, InlineCluster } from '../../support/inline-cluster.ts'

const STEP_TIMEOUT_MS = 45_000
const LOADED = { error: undefined, manifest: '[]', checked: NOTHING_CHECKED }

/**
 * Deploys to three nodes. Resolves once `silent` has got the check, which it never finishes. With
 * `loadError`, that node fails to load the code instead, and the function rejects.
 */
async function startDeployment(t: TestContext, loadError?: string) {
  const checking = Promise.withResolvers<void>()
  const cluster: InlineCluster = new InlineCluster({
    nodes: 3,
    userThreads: 0,
    userActors: (name) => ({
      deploy({ kind }, token) {
        const error = name === silent && kind === 'load' ? loadError : undefined
        const done = { kind: 'done', token, report: { ...LOADED, error } } as const
        if (name === silent && kind === 'check') checking.resolve()
        else cluster.node(name).external(1).send(deployerActor.ref(name, ''), done)
      },
    }),
  })
  const node = await cluster.leader(20_000, SYSTEM)
  const silent = cluster.names.find((name) => name !== node)!
  const membership = membershipOf(cluster, node)
  const policy = new PolicyCache(membership.external, { ...membership, maxStalenessMs: 30_000 })
  const server = await openServerOn(cluster.router(node), { membership, policy })
  const client = connect({ endpoints: [`127.0.0.1:${server.port}`] })
  let time = autoAdvanceTime(cluster)
  t.after(async () => {
    client.close()
    await server.close()
    await time.stop()
  })
  const { deployments } = client
  const deploying = deployments.deploy({ file: 'actors.ts', bytes: Buffer.from('the code') })
  await Promise.race([checking.promise, deploying.then(() => assert.fail('nothing was checked'))])
  async function skip(ms: number): Promise<void> {
    await time.stop()
    await cluster.world.advance(ms)
    time = autoAdvanceTime(cluster)
  }
  return { cluster, silent, deployments, deploying, skip, nowMs: () => membership.external.nowMs() }
}

it('does not wait for a node that goes down', async (t) => {
  const { cluster, silent, deployments, deploying, nowMs } = await startDeployment(t)
  const crashedMs = nowMs()
  cluster.crash(silent)
  const { deployment, nodes } = await deploying
  assert.ok(nowMs() - crashedMs < STEP_TIMEOUT_MS / 2, 'it has waited for the timeout')
  assert.equal(nodes.find(({ node }) => node === silent)?.state, 'down')
  assert.deepEqual(await deployments.history(), [deployment])
})

it('refuses if a node that is up does not answer, and names it', async (t) => {
  const { silent, deployments, deploying, skip } = await startDeployment(t)
  const refusal = new RegExp(`nothing was changed\n${silent}: no reply \\(timeout\\)`)
  await Promise.all([assert.rejects(deploying, refusal), skip(STEP_TIMEOUT_MS)])
  assert.deepEqual(await deployments.history(), [])
})

it('blames the code only if a node has failed to load it for a lasting reason', async (t) => {
  await assert.rejects(startDeployment(t, 'x is not defined'), /invalid: nothing was changed/)
  await assert.rejects(startDeployment(t, `too busy${TRY_LATER}`), /unavailable: nothing was/)
})
