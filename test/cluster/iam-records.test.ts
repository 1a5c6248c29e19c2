/** Routine administration with `plasma iam`: users, groups, roles and policy files. */

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { finish } from '../support/child.ts'
import type { TestCluster } from '../support/cluster.ts'
import { firstAdministrator, startGuarded } from '../support/guarded-cluster.ts'
import { account, questionOf, user } from '../support/policy-requests.ts'
import { PLASMA } from '../support/program.ts'

describe('policy administration from the command line', { timeout: 240_000 }, () => {
  let cluster: TestCluster
  let env: Record<string, string>
  let client: PlasmaClient
  before(async () => {
    const guarded = await startGuarded({ nodes: 1 })
    cluster = guarded.cluster
    const PLASMA_TOKEN = await firstAdministrator(guarded)
    client = connect({ endpoints: cluster.endpoints, token: PLASMA_TOKEN })
    env = { NO_COLOR: '1', PLASMA_ENDPOINTS: cluster.endpoints.join(','), PLASMA_TOKEN }
  })
  after(async () => {
    client?.close()
    await cluster?.stop()
  })

  const plasma = (text: string) =>
    finish(process.execPath, [PLASMA, 'iam', ...text.split(' ')], { env })
  async function told(text: string): Promise<string> {
    const { code, stdout, stderr } = await plasma(text)
    assert.equal(code, 0, `${text}: ${stderr}`)
    return stdout.trim()
  }
  const shown = async (text: string) => JSON.parse(await told(text))
  const may = async (who: string, id = 'a'): Promise<boolean> => {
    const asked = questionOf(user(who), 'chainfire:kv:read', { kind: 'key', id })
    return (await client.iam.authorize(asked)).allowed
  }

  it('group members can be added and removed, even if another member was deleted', async () => {
    await client.iam.create(...['ada', 'bob', 'eve'].map(account))
    await told('group create devs --member user/ada --title Developers')
    await told('bind group/devs ProjectViewer')
    await told('group add devs user/bob user/eve user/ada')
    assert.deepEqual([await may('ada'), await may('eve')], [true, true])
    await told('user rm ada')
    await told('group drop devs user/eve --reason moved')
    assert.deepEqual([await may('ada'), await may('bob'), await may('eve')], [false, true, false])
    const { members, title } = await shown('group show devs')
    const names = members.map(({ id }: { readonly id: string }) => id)
    assert.deepEqual([names, title], [['ada', 'bob'], 'Developers'])
    const [record] = (await told('audit export --node admin --action iam:group:update'))
      .split('\n')
      .reverse()
    assert.equal(JSON.parse(record ?? '').reason, 'moved')
  })

  it('a role can be bound on a single resource', async () => {
    await told('bind user/eve ProjectViewer --on key/greeting')
    assert.deepEqual([await may('eve', 'greeting'), await may('eve')], [true, false])
  })

  it('an account can be disabled and re-enabled', async () => {
    const key = await told('key create user/bob')
    await told('user disable bob')
    assert.equal((await plasma(`whoami --token ${key}`)).code, 1)
    await told('user enable bob')
    assert.match(await told(`whoami --token ${key}`), /^user\/bob by api-key/)
    assert.match(await told('key ls user/bob'), /api-key .* never/)
    await told('revoke user/bob')
    assert.match(await told('key ls user/bob'), /api-key .* 2\S+ \(expired\)/)
  })

  it('an update changes only the given fields', async () => {
    await told('role create reader --allow chainfire:kv:read --on key/a/*')
    const changed = await shown('role set reader --on key/b/* --title Readers --json')
    assert.deepEqual(
      [changed.title, changed.permissions],
      ['Readers', [{ actions: ['chainfire:kv:read'], resources: ['key/b/*'] }]],
    )
    await told('guardrail create quiet --forbid chainfire:kv:read')
    assert.match(await told('guardrail ls'), /deny chainfire:kv:read at system/)
    assert.equal(await may('bob'), false)
    await told('guardrail rm quiet')
    assert.equal(await may('bob'), true)
  })

  it('a policy file is applied atomically', async () => {
    const file = join(cluster.directory, 'policy.yaml')
    const write = (who: string) =>
      writeFileSync(
        file,
        `roles:
  - { name: reader, permissions: [{ actions: ["chainfire:kv:read"], resources: ["key/c/*"] }] }
bindings:
  - { id: eve-reads, principal: user/${who}, role: reader }
`,
      )
    write('nobody')
    assert.match((await plasma(`apply ${file}`)).stderr, /there is no user nobody/)
    assert.equal(await may('eve', 'c/1'), false)
    write('eve')
    assert.equal(await told(`apply ${file}`), '1 created, 1 updated')
    assert.equal(await may('eve', 'c/1'), true)
    assert.equal((await shown('role show reader')).title, 'Readers')
  })

  it('a closed output pipe ends the command silently', async () => {
    const command = [
      '-c',
      '"$@" | true',
      'bash',
      process.execPath,
      PLASMA,
      'iam',
      'audit',
      'export',
    ]
    const { stderr } = await finish('bash', command, {
      env: { ...env, PATH: process.env.PATH ?? '' },
    })
    assert.equal(stderr, '')
  })
})
