/** The commands that root runs in the directory of a node's user leave files that it can open. */

import assert from 'node:assert/strict'
import { chownSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { Command } from 'commander'
import { services } from '../../services.ts'
import { defineCommand } from '../../src/cli/cert/command.ts'
import { initCluster } from '../../src/cli/init/command.ts'
import { runJoin } from '../../src/cli/join/command.ts'
import { loadConfig } from '../../src/node/config/load.ts'
import { restoreBackup } from '../../src/node/restore/restore.ts'
import { format } from '../support/services.ts'

const USER = 4321
const skip = process.geteuid?.() !== 0 && process.env.CI !== 'true' && 'needs root'

/** Creates a node's config and certificates in a directory of `USER`. */
async function setUp(t: TestContext) {
  const home = mkdtempSync(join(tmpdir(), 'plasma-owners-'))
  t.after(() => rmSync(home, { recursive: true }))
  chownSync(home, USER, USER)
  t.mock.method(console, 'log', () => {})
  const certs = join(home, 'certs')
  const options = { name: 'prod', nodes: 'n1', port: '2379', access: 'iam', tls: true } as const
  await initCluster(services, home, { ...options, caKey: join(certs, 'ca.key') })
  const cert = (...args: string[]) => {
    const command = new Command()
    defineCommand(command)
    return command.parseAsync([...args, '--dir', certs], { from: 'user' })
  }
  const filesOfRoot = () =>
    readdirSync(home, { recursive: true, encoding: 'utf8' })
      .filter((file) => statSync(join(home, file)).uid !== USER)
      .sort()
  return { home, cert, filesOfRoot }
}

describe("in another user's directory", { skip }, () => {
  it("root gives away a node's files, and keeps the keys that the node must not read", async (t) => {
    const { home, cert, filesOfRoot } = await setUp(t)
    await cert('node', 'n2')
    await cert('node', 'n3', '--out', join(home, 'n3/certs'))
    await cert('renew', join(home, 'certs/n2.crt'), '--new-key')
    await cert('client', 'user/bob', '--out', join(home, 'bob'))
    await cert('client', 'user/ada')
    assert.deepEqual(filesOfRoot(), ['certs/ada.crt', 'certs/ada.key', 'certs/ca.key'])
  })

  it('root can neither restore a node nor prepare one that joins', async (t) => {
    const { home } = await setUp(t)
    const refusal = /user ID 4321, .* run this command as that user/
    const config = loadConfig({ format, file: join(home, 'n1.yaml'), environment: {}, sets: [] })
    const options = { reason: '', bumpRevision: 1, bumpMs: 1 }
    await assert.rejects(
      restoreBackup([config], [], () => assert.fail('the backup was read'), options),
      refusal,
    )
    await assert.rejects(runJoin(format, 'ticket', home, { timeout: '1', start: false }), refusal)
  })
})
