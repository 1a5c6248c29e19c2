/** Asking for a way back on a node's disk: the node can read it, and lives on if it cannot. */

import assert from 'node:assert/strict'
import { chownSync, mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import type { NodeConfig } from '../../src/node/config/schema.ts'
import { openDataDirectory, releaseDataDirectory } from '../../src/node/data-directory.ts'
import type { Guard } from '../../src/node/guard.ts'
import { askForRecovery, recover } from '../../src/node/recovery.ts'
import { planOf } from '../support/node-plan.ts'

const SOMEBODY = 12_345

describe('a request for recovery', () => {
  let data: string
  before(() => {
    data = mkdtempSync(join(tmpdir(), 'plasma-recovery-'))
  })
  after(() => rmSync(data, { recursive: true }))

  it('belongs to whom the node does, not to root who asked', (test) => {
    if (process.getuid?.() !== 0) return test.skip('only root can give files away')
    const cluster = { name: 'test', secret: 'a secret of this test' }
    openDataDirectory({ path: data, clusterName: cluster.name, node: 'n1' })
    releaseDataDirectory(data)
    chownSync(join(data, 'FORMAT'), SOMEBODY, SOMEBODY)
    askForRecovery({ access: 'iam', cluster, data, node: 'n1' } as unknown as NodeConfig, 'lost')
    const { uid, gid, mode } = statSync(join(data, 'recovery'))
    assert.deepEqual([uid, gid, mode & 0o777], [SOMEBODY, SOMEBODY, 0o600])
    rmSync(join(data, 'recovery'))
  })

  it('that cannot be read is logged, and ends no node', async () => {
    mkdirSync(join(data, 'recovery'))
    const errors: string[] = []
    const log = { ...NOOP_LOG, error: (_: object, sentence: string) => errors.push(sentence) }
    await recover({} as Guard, { ...planOf({ access: 'iam' }), data }, log)
    assert.match(errors.join(), /^a recovery failed: /)
  })
})
