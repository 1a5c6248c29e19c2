/** Authentication on real nodes through the command line and etcdctl. */

// @covers iam-tokens src/{cli,client}/iam/**

import assert from 'node:assert/strict'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { Child, runProgram } from '../support/child.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { startIamCluster } from '../support/iam-cluster.ts'
import { CLIENT, OidcIssuer } from '../support/oidc-issuer.ts'
import { account, binding, changeOf, createOp, user } from '../support/policy-requests.ts'
import { freePorts } from '../support/ports.ts'
import { PLASMA } from '../support/program.ts'

describe('tokens on a cluster with IAM', { timeout: 600_000 }, () => {
  let cluster: TestCluster
  const clients: PlasmaClient[] = []
  const clientOf = (token: string): PlasmaClient => {
    const client = connect({ endpoints: cluster.endpoints, token, timeoutMs: 30_000 })
    clients.push(client)
    return client
  }
  const environment = () => ({
    NO_COLOR: '1',
    PLASMA_ENDPOINTS: cluster.endpoints.join(','),
    XDG_CONFIG_HOME: cluster.directory,
  })
  const plasma = (...args: readonly string[]): ReturnType<typeof runProgram> =>
    runProgram(process.execPath, [PLASMA, 'iam', ...args], {
      env: environment(),
    })
  const run = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await plasma(...args)
    assert.equal(code, 0, stderr)
    return stdout.trim()
  }
  let credential: string
  let apiKey: string

  before(async () => {
    const iamCluster = await startIamCluster({ sets: ['shards=2'] })
    cluster = iamCluster.cluster
    credential = iamCluster.credential
  })
  after(async () => {
    for (const client of clients) client.close()
    await cluster.stop()
  })

  it('the bootstrap credential can log in and create keys until an administrator exists', async () => {
    await run('login', '--secret-file', credential)
    assert.match(await run('whoami'), /^user\/bootstrap by token, until /)
    const first = clientOf(readFileSync(credential, 'utf8').trim())
    const root = binding('root', user('ada'), 'SystemAdmin')
    await first.iam.change(changeOf(createOp(account('ada'))))
    apiKey = await run('key', 'create', 'user/ada', '--label', 'laptop')
    const bootstrapKey = await run('key', 'create', 'user/bootstrap')
    await first.iam.change(changeOf(createOp(root)))
    for (const token of [await run('token'), bootstrapKey]) {
      await until(
        10_000,
        () => 'the bootstrap user is still accepted although an administrator exists',
        async () => (await plasma('whoami', '--token', token)).code === 1,
      )
    }
  })

  it('a key pair file can be used to log in', async () => {
    const file = join(cluster.directory, 'ada.json')
    await run('key', 'create', 'user/ada', '--pair', file, '--token', apiKey)
    assert.equal(statSync(file).mode & 0o777, 0o600)
    assert.equal(await run('login', '--key-file', relative('.', file)), 'logged in')
    const logins = readFileSync(join(cluster.directory, 'plasma', 'logins.json'), 'utf8')
    assert.ok(logins.includes(`"${file}"`), 'a renewal in another directory finds the same file')
    assert.match(await run('whoami'), /^user\/ada by token/)
    assert.equal((await run('key', 'ls', 'user/ada', '--json')).match(/key-pair/g)?.length, 1)
    await run('logout')
    assert.equal((await plasma('whoami')).code, 1)
  })

  it('a public key for which anybody can sign is refused', async () => {
    const key = { principal: 'user/ada', label: '', scope: '', expiresMs: 0n }
    const orderEight = 'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a'
    for (const hex of ['00'.repeat(32), '01'.padEnd(64, '0'), orderEight]) {
      const publicKey = Buffer.from(hex, 'hex')
      await assert.rejects(
        clientOf(apiKey).tokens.createCredential({ ...key, publicKey }),
        /weak key/,
      )
    }
  })

  it('an expiring key, or a token issued for it, cannot create a permanent key for its principal', async () => {
    const { tokens } = clientOf(apiKey)
    const key = { principal: 'user/ada', label: '', scope: '', publicKey: new Uint8Array(0) }
    const expiresMs = BigInt(Date.now() + 86_400_000)
    const { secret } = await tokens.createCredential({ ...key, expiresMs })
    const issued = await tokens.issue({ proof: { $case: 'secret', value: secret }, scope: '' })
    for (const credential of [secret, issued.accessToken]) {
      const limited = clientOf(credential).tokens
      await assert.rejects(limited.createCredential({ ...key, expiresMs: 0n }), /must be at most/)
      await limited.createCredential({ ...key, expiresMs: expiresMs - 1_000n })
    }
  })

  it('a federated user logs in at an external issuer with a browser', async () => {
    const provider = await OidcIssuer.open()
    try {
      const { url } = provider
      await run('issuer', 'put', 'corp', url, '--origin', url, '--token', apiKey)
      const argv = [PLASMA, 'iam', 'login', '--issuer', url, '--client', CLIENT]
      const login = new Child(process.execPath, argv, { env: environment() })
      const loginUrl = await login.waitForLine(/^http:/, 60_000)
      await fetch(await provider.browse(loginUrl, 'eve'))
      assert.equal((await login.exit).code, 0, login.output)
      assert.match(await run('whoami'), /^federated\/corp#eve by token/)
      const file = join(cluster.directory, 'id-token')
      writeFileSync(file, `${await provider.idToken('auth0|a/b')}\n`)
      await run('login', '--id-token-file', file)
      assert.match(await run('whoami'), /^federated\/corp#auth0\|a\/b by token/)
      const [port] = await freePorts(1)
      const redirect = `http://127.0.0.1:${port}/callback`
      const options = ['--redirect-uri', redirect, '--issuer-scope', 'groups']
      const fixed = new Child(process.execPath, [...argv, ...options], { env: environment() })
      const authorizeUrl = new URL(await fixed.waitForLine(/^http:/, 60_000))
      await fetch(await provider.browse(authorizeUrl.href, 'eve'))
      assert.equal((await fixed.exit).code, 0, fixed.output)
      assert.equal(authorizeUrl.searchParams.get('redirect_uri'), redirect)
      assert.equal(authorizeUrl.searchParams.get('scope'), 'openid groups')
      await run('issuer', 'rm', 'corp', '--token', apiKey)
      await until(
        10_000,
        () => 'a user of a removed issuer is still accepted',
        async () => (await plasma('whoami')).code === 1,
      )
    } finally {
      provider.close()
    }
  })

  it('etcdctl authenticates with a user name and an API key', async () => {
    const etcdctl = (...args: readonly string[]): ReturnType<typeof runProgram> =>
      runProgram('etcdctl', ['--endpoints', cluster.endpoints.join(','), ...args], {
        env: { ETCDCTL_API: '3', PATH: process.env.PATH ?? '' },
      })
    const put = await etcdctl('--user', `ada:${apiKey}`, 'put', 'greeting', 'hello')
    assert.equal(put.stdout, 'OK\n', put.stderr)
    const wrong = await etcdctl('--user', 'ada:wrong', 'get', 'greeting')
    assert.match(wrong.stderr, /authentication failed, invalid user ID or password/)
    assert.match((await etcdctl('get', 'greeting')).stderr, /user name is empty/)
  })
})
