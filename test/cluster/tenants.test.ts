/**
 * Runs `examples/tenants` on real processes: two tenants in six scenarios, with one key per user.
 */

// @covers iam-policy iam-gate

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { runProgram } from '../support/child.ts'
import {
  createFirstAdministrator,
  type IamCluster,
  startIamCluster,
} from '../support/iam-cluster.ts'

const MAIN = join(import.meta.dirname, '../../examples/tenants/main.ts')
const SCENARIOS = [
  'set-up',
  'cross-tenant denial',
  'project roles',
  'inheritance',
  'custom role',
  'combined bindings',
]

describe('examples/tenants', { timeout: 240_000 }, () => {
  let iamCluster: IamCluster
  let env: Record<string, string>

  before(async () => {
    iamCluster = await startIamCluster()
    env = {
      NO_COLOR: '1',
      PLASMA_ENDPOINTS: iamCluster.cluster.endpoints.join(','),
      PLASMA_TOKEN: await createFirstAdministrator(iamCluster),
    }
  })
  after(() => iamCluster.cluster.stop())

  it('allows and denies the expected actions, and can be run twice', async () => {
    for (const _ of ['once', 'again']) {
      const argv = ['--conditions=plasma-source', MAIN]
      const { code, stdout, stderr } = await runProgram(process.execPath, argv, {
        env,
        timeoutMs: 90_000,
      })
      assert.equal(code, 0, stdout + stderr)
      for (const scenario of SCENARIOS) assert.match(stdout, new RegExp(`^${scenario} .*ed$`, 'm'))
      assert.match(stdout, /^cross-tenant denial +eve +reads a key of shop +denied$/m)
    }
  })
})
