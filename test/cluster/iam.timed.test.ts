/**
 * `access: iam` on real nodes: authentication is required, and the bootstrap credential works only
 * until an administrator exists.
 */

// @covers iam-gate src/api/iam/state src/cli/iam/bootstrap.ts

import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { type TestCluster, until } from '../support/cluster.ts'
import { startIamCluster } from '../support/iam-cluster.ts'
import { CLIENT, OidcIssuer } from '../support/oidc-issuer.ts'
import {
  account,
  authorizeRequestOf,
  binding,
  changeOf,
  createOp,
  org,
  project,
  user,
} from '../support/policy-requests.ts'

/** The guaranteed time for a revocation to reach connected nodes. */
const REVOKED_MS = 1000

describe('a cluster with IAM', { timeout: 180_000 }, () => {
  let cluster: TestCluster
  let first: PlasmaClient
  const clients: PlasmaClient[] = []
  const clientOf = (token?: string): PlasmaClient => {
    const client = connect({ endpoints: cluster.endpoints, token, timeoutMs: 20_000 })
    clients.push(client)
    return client
  }
  const files = (): readonly string[] =>
    cluster.nodes.map(({ data }) => join(data, 'bootstrap-credential')).filter(existsSync)

  before(async () => {
    const iamCluster = await startIamCluster({ sets: ['shards=2'] })
    cluster = iamCluster.cluster
    first = clientOf(readFileSync(iamCluster.credential, 'utf8').trim())
  })
  after(async () => {
    for (const client of clients) client.close()
    await cluster.stop()
  })

  it('writes one bootstrap credential, readable only by its owner', async () => {
    await first.iam.list({ kind: 'user', within: '', pageSize: 0, pageToken: '' })
    assert.equal(files().length, 1)
    assert.equal(statSync(files()[0] as string).mode & 0o777, 0o600)
  })

  it('rejects missing and invalid tokens', async () => {
    const cases = [
      [undefined, 'etcdserver: user name is empty'],
      ['bootstrap-wrong', 'etcdserver: invalid auth token'],
    ] as const
    for (const [token, message] of cases) {
      const unauthenticated = clientOf(token)
      await assert.rejects(unauthenticated.kv.put('a', '1'), { message })
      await assert.rejects(
        unauthenticated.iam.authorize(
          authorizeRequestOf(user('ada'), 'a:b:c', { kind: 'k', id: 'i' }),
        ),
      )
    }
  })

  it('the reuse of a refresh token ends its session in time', async (t) => {
    const provider = await OidcIssuer.open()
    t.after(() => provider.close())
    const { url } = provider
    const corp = { id: 'corp', issuer: url, audience: CLIENT, subjectClaim: 'sub' }
    await first.tokens.putIssuer({ ...corp, required: [], origins: [url] })
    const issue = ($case: 'outsideToken' | 'refreshToken', value: string) =>
      first.tokens.issue({ proof: { $case, value }, scope: '' })
    const { refreshToken } = await issue('outsideToken', await provider.idToken('zoe'))
    const second = await issue('refreshToken', refreshToken)
    const { tokens } = clientOf((await issue('refreshToken', second.refreshToken)).accessToken)
    await tokens.whoAmI()
    await assert.rejects(issue('refreshToken', refreshToken))
    await until(
      2 * REVOKED_MS,
      () => 'the token is still valid',
      () =>
        tokens.whoAmI().then(
          () => false,
          (error: Error) => /invalid auth/.test(error.message),
        ),
    )
  })

  it('creating an administrator invalidates the bootstrap credential and ends its watches', async () => {
    await first.kv.put('greeting', 'hello')
    await first.iam.change(
      changeOf(createOp(org('acme')), createOp(project('acme/shop', 'key/shop/*'))),
    )
    const watch = first.watch('w/', { prefix: true })
    assert.equal((await watch.next()).value?.created, true)
    await first.kv.put('w/1', 'seen')
    assert.equal((await watch.next()).value?.events.length, 1)
    const result = await first.iam.change(
      changeOf(createOp(account('ada')), createOp(binding('root', user('ada'), 'SystemAdmin'))),
    )
    assert.equal(result.records.length, 2)
    const startMs = performance.now()
    // The client resumes on the next node, which may learn of the change a moment later.
    await assert.rejects(async () => {
      for await (const { created } of watch) assert.ok(created)
    }, /invalid auth token|permission denied/)
    const tookMs = performance.now() - startMs
    assert.ok(tookMs < 2 * REVOKED_MS, `the watch continued for ${tookMs} ms`)
    await until(
      5_000,
      () => 'the credential is still valid',
      async () => {
        const outcomes = await Promise.allSettled([first.kv.put('greeting', 'again')])
        return outcomes[0]?.status === 'rejected'
      },
    )
  })
})
