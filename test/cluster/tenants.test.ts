/**
 * Runs `examples/tenants` on real processes: two tenants in six scenarios, with one key per user.
 */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { finish } from '../support/child.ts'
import {
  firstAdministrator,
  type GuardedCluster,
  startGuarded,
} from '../support/guarded-cluster.ts'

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
  let guarded: GuardedCluster
  let env: Record<string, string>

  before(async () => {
    guarded = await startGuarded()
    env = {
      NO_COLOR: '1',
      PLASMA_ENDPOINTS: guarded.cluster.endpoints.join(','),
      PLASMA_TOKEN: await firstAdministrator(guarded),
    }
  })
  after(() => guarded.cluster.stop())

  it('allows and denies the expected actions, and can be run twice', async () => {
    for (const _ of ['once', 'again']) {
      const argv = ['--conditions=plasma-source', MAIN]
      const { code, stdout, stderr } = await finish(process.execPath, argv, {
        env,
        timeoutMs: 90_000,
      })
      assert.equal(code, 0, stdout + stderr)
      for (const scenario of SCENARIOS) assert.match(stdout, new RegExp(`^${scenario} .*ed$`, 'm'))
      assert.match(stdout, /^cross-tenant denial +eve +reads a key of shop +denied$/m)
    }
  })
})
