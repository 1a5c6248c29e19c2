import assert from 'node:assert/strict'
import { copyFileSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Command } from 'commander'
import { z } from 'zod'
import {
  clusterSection,
  connectOptionsOfSection,
  loadConfigFile,
  setUpService,
  useLocalNode,
  withClusterFlags,
} from '../../src/cli/index.ts'
import type { PlasmaClient } from '../../src/client/connect.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import { SYSTEM_CLOCK } from '../../src/runtime/threads/system.ts'
import { runProgram } from '../support/child.ts'
import { type IamServer, startAuthenticatingServer } from '../support/iam-server.ts'
import { account, binding, org, role, user } from '../support/policy-requests.ts'
import { PLASMA } from '../support/program.ts'
import { NOTE, unwrap } from '../support/token-cluster.ts'

const READ = { actions: ['chainfire:kv:read'], resources: ['*'] }
const WRITE = { actions: ['chainfire:kv:write'], resources: ['*'] }

const service = (id: string) => ({ kind: 'service-account', id }) as const
const serviceAccount = (id: string, disabled = false): PolicyRecord => ({
  of: 'service-account',
  record: { id, title: '', disabled, deleted: false },
})

describe('setUpService', { timeout: 120_000 }, () => {
  const root = mkdtempSync(join(tmpdir(), 'plasma-setup-'))
  const newDirectory = () => mkdtempSync(join(root, 'service-'))
  let node: IamServer
  let client: PlasmaClient
  before(async () => {
    node = await startAuthenticatingServer(
      SYSTEM_CLOCK,
      account('root'),
      binding('root', user('root'), 'SystemAdmin'),
      org('acme'),
    )
    const key = { principal: user('root'), scope: '', label: '', publicKey: undefined }
    const times = { createdMs: Date.now(), expiresMs: 0 }
    client = node.clientAs(
      unwrap(await node.tokens.credentials.create({ ...key, ...times }, NOTE)).secret,
    )
  })
  after(async () => {
    await node.close()
    rmSync(root, { recursive: true })
  })
  const setUp = (account: string, file: string, permissions = [READ]) =>
    setUpService(client, { endpoints: node.endpoint }, { account, permissions, file, settings: '' })
  const permissionsOf = (id: string) => node.policy.records.get('role', id)?.permissions

  it('writes a config with a private key, and can be repeated in another directory', async () => {
    for (const permissions of [[READ], [WRITE]]) {
      const file = join(newDirectory(), 'new', 'agent #1.yaml')
      const [, keyFile = ''] = await setUp('agent', file, permissions)
      assert.equal(statSync(keyFile).mode & 0o777, 0o600)
      const { cluster } = loadConfigFile(file, z.object({ cluster: clusterSection }))
      const { tokens } = node.clientAs(connectOptionsOfSection(cluster, file).token as string)
      assert.equal((await tokens.whoAmI()).principal, 'service-account/agent')
      assert.deepEqual(permissionsOf('agent')?.[0]?.actions, permissions[0]?.actions)
      await assert.rejects(setUp('agent', file), /exists; remove it/)
    }
  })

  it("never names a node's private key", async (t) => {
    const [directory, previous] = [newDirectory(), process.cwd()]
    assert.equal((await runProgram(process.execPath, [PLASMA, 'init', directory, '--tls'])).code, 0)
    process.chdir(directory)
    t.after(() => process.chdir(previous))
    const notice = t.mock.method(console, 'error', () => {})
    const sectionFor = async (...args: string[]) => {
      const command = withClusterFlags(new Command()).parse(args, { from: 'user' })
      await useLocalNode(command.setOptionValue('token', 'unused'))
      const file = join(newDirectory(), 'agent.yaml')
      const setup = { account: 'tls', permissions: [READ], file, settings: '' }
      await setUpService(client, command.opts(), setup)
      const { cacert, cert, key } = loadConfigFile(
        file,
        z.object({ cluster: clusterSection }),
      ).cluster
      return [cacert, cert, key].map((path) => path && basename(path))
    }
    const withoutKey = ['ca.crt', undefined, undefined]
    assert.deepEqual(await sectionFor(), withoutKey)
    assert.match(notice.mock.calls[0]?.arguments[0], /own certificate is left out/)
    copyFileSync('certs/n2.key', 'copy.key')
    assert.deepEqual(await sectionFor('--cert=certs/n2.crt', '--key=copy.key'), withoutKey)
    assert.deepEqual(await sectionFor('--cert=certs/client.crt', '--key=certs/client.key'), [
      'ca.crt',
      'client.crt',
      'client.key',
    ])
  })

  it('leaves no key behind if it cannot write the config', async () => {
    const directory = newDirectory()
    const file = join(directory, 'agent.yaml')
    symlinkSync('absent', file)
    await assert.rejects(setUp('unwritable', file), /cannot write/)
    assert.deepEqual(readdirSync(directory), ['agent.yaml'])
    await node.policy.newest()
    assert.deepEqual(node.tokens.credentials.list(service('unwritable')), [])
  })

  it('changes nothing if a record with its ID has another purpose', async () => {
    const cases: [string, RegExp, ...PolicyRecord[]][] = [
      ['a', /role\/a exists without binding\/a/, binding('other', user('root'), 'a')],
      ['b', /binding\/b does not grant/, binding('b', user('root'), 'b')],
      [
        'c',
        /binding\/c does not grant/,
        serviceAccount('c'),
        binding('c', service('c'), 'SystemAdmin'),
      ],
      [
        'd',
        /binding\/d does not grant/,
        serviceAccount('d'),
        binding('d', service('d'), 'd', {}, 'deny'),
      ],
      ['e', /service-account\/e is disabled/, serviceAccount('e', true)],
      ['acme/f', /not the ID of a system account/],
    ]
    const directory = newDirectory()
    for (const [id, message, ...records] of cases) {
      await client.iam.create(role(id, READ), ...records)
      await assert.rejects(setUp(id, join(directory, 'agent.yaml'), [WRITE]), message)
      assert.deepEqual(permissionsOf(id)?.[0]?.actions, READ.actions)
    }
    assert.deepEqual(readdirSync(directory), [])
  })
})
