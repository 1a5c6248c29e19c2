/** Tokens while the system date is wrong, and after it is corrected. */

import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import type { OAuthClient } from '../../../../src/api/iam/tokens/service.ts'
import { REVOCATION_RETENTION_MS } from '../../../../src/core/iam/token/claims.ts'
import { ADA, NOTE, reasonOf, TokenCluster, unwrap } from '../../../support/token-cluster.ts'

const DAY_MS = 86_400_000
const CLIENT: OAuthClient = {
  principal: ADA,
  scope: '',
  session: undefined,
  expiresMs: Number.POSITIVE_INFINITY,
  epoch: 0,
  token: undefined,
}

const world = new TokenCluster()
const { clock } = world
before(() => world.open())
after(() => world.close())

async function setUp() {
  const node = world.node(0)
  await node.sync()
  return {
    node,
    async issue() {
      const client = { ...CLIENT, epoch: node.cache.epochOf('user/ada') }
      return unwrap(await node.service.issueForClient(client, '')).access
    },
    accepts: async (token: string) => typeof (await node.authenticate(token)) !== 'string',
    async apiKey() {
      const times = { createdMs: clock.wall, expiresMs: 0 }
      const request = { principal: ADA, label: '', scope: '', publicKey: undefined, ...times }
      return unwrap(await node.credentials.create(request, NOTE)).secret as string
    },
  }
}

async function skewed<T>(ms: number, run: () => Promise<T>): Promise<T> {
  clock.wall += ms
  const result = await run()
  clock.wall -= ms
  return result
}

it('after a date that was ahead, tokens are issued and those dated ahead are rejected', async () => {
  const { issue, accepts } = await setUp()
  const earlier = await issue()
  const ahead = await skewed(DAY_MS, async () => {
    const { token } = await issue()
    assert.ok(await accepts(token))
    return token
  })
  assert.equal(await accepts(ahead), false)
  assert.ok(await accepts(earlier.token))
  assert.ok(await accepts((await issue()).token))
})

it('a date that is ahead deletes no revocation; elapsed time does', async () => {
  const { node, issue, accepts } = await setUp()
  const revokeAnother = async () => unwrap(await node.service.revoke((await issue()).token))
  const { id, token } = await issue()
  unwrap(await node.service.revoke(token))
  await skewed(DAY_MS, revokeAnother)
  assert.equal(await accepts(token), false)
  for (let i = 0; i < 2; i++) {
    clock.advance(REVOCATION_RETENTION_MS)
    await revokeAnother()
  }
  assert.equal(node.cache.isRevoked(id), false)
})

for (const skewMs of [DAY_MS, -DAY_MS]) {
  it(`revoke-all with the date off by ${skewMs} ms ends what came before it, and nothing later`, async () => {
    const { node, issue, accepts, apiKey } = await setUp()
    const credentials = [(await issue()).token, await apiKey(), await skewed(2 * DAY_MS, apiKey)]
    const { refresh } = unwrap(
      await skewed(2 * DAY_MS, () => node.service.issueForFederated(ADA, '')),
    )
    unwrap(await node.revoker.revokeAll(ADA, { ...NOTE, atMs: clock.wall + skewMs }))
    for (const credential of credentials) assert.equal(await accepts(credential), false)
    assert.equal(reasonOf(await node.service.refresh(refresh as string, '')), 'denied')
    for (const credential of [(await issue()).token, await apiKey()])
      assert.ok(await accepts(credential))
    const later = unwrap(await node.service.issueForFederated(ADA, ''))
    unwrap(await node.service.refresh(later.refresh as string, ''))
  })
}

for (const skewMs of [DAY_MS, -DAY_MS]) {
  it(`a change of an issuer and a revoke-all both end logins, after either had a date off by ${skewMs} ms`, async () => {
    const { node, accepts } = await setUp()
    const id = skewMs > 0 ? 'ahead' : 'behind'
    const federated = { kind: 'federated', id: `${id}#u1` } as const
    const record = { audience: 'plasma', subjectClaim: 'sub', required: [], origins: [] }
    let urls = 0
    const changeIssuer = (atMs: number) =>
      node.issuers.put(id, { ...record, issuer: `https://${id}/${urls++}` }, { ...NOTE, atMs })
    const revokeAll = (atMs: number) => node.revoker.revokeAll(federated, { ...NOTE, atMs })
    unwrap(await changeIssuer(clock.wall))
    for (const offsetMs of [skewMs, 0]) {
      for (const end of [changeIssuer, revokeAll, changeIssuer]) {
        const { token } = unwrap(await node.service.issueForFederated(federated, '')).access
        assert.ok(await accepts(token))
        unwrap(await end(clock.wall + offsetMs))
        assert.equal(await accepts(token), false, `${end.name} at ${offsetMs}`)
      }
    }
  })
}
