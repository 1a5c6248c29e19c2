/** Tokens while the system date is wrong, and after it is corrected. */

import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import type { Client } from '../../../../src/api/iam/tokens/desk.ts'
import { REVOCATION_KEPT_MS } from '../../../../src/core/iam/token/revocation.ts'
import { ADA, must, NOTE, TokenWorld, why } from '../../../support/token-world.ts'

const DAY_MS = 86_400_000
const CLIENT: Client = {
  principal: ADA,
  scope: '',
  session: undefined,
  expiresMs: Number.POSITIVE_INFINITY,
  token: undefined,
}

const world = new TokenWorld()
const { clock } = world
before(() => world.open())
after(() => world.close())

async function office() {
  const node = world.node(0)
  await node.follow()
  return {
    node,
    issue: async () => must(await node.desk.forClient(CLIENT, '')).access,
    accepts: async (token: string) => typeof (await node.whoShows(token)) !== 'string',
    async apiKey() {
      const times = { createdMs: clock.wall, expiresMs: 0 }
      const wanted = { principal: ADA, label: '', scope: '', publicKey: undefined, ...times }
      return must(await node.credentials.create(wanted, NOTE)).secret as string
    },
  }
}

async function skewed<T>(ms: number, run: () => Promise<T>): Promise<T> {
  clock.wall += ms
  const result = await run()
  clock.wall -= ms
  return result
}

it('security 4: K4 after a date that was ahead, tokens are issued and those dated ahead are rejected', async () => {
  const { issue, accepts } = await office()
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

it('K4 a date that is ahead deletes no revocation; elapsed time does', async () => {
  const { node, issue, accepts } = await office()
  const revokeAnother = async () => must(await node.desk.revoke((await issue()).token))
  const { id, token } = await issue()
  must(await node.desk.revoke(token))
  await skewed(DAY_MS, revokeAnother)
  assert.equal(await accepts(token), false)
  for (let i = 0; i < 2; i++) {
    clock.pass(REVOCATION_KEPT_MS)
    await revokeAnother()
  }
  assert.equal(node.book.isRevoked(id), false)
})

for (const skewMs of [DAY_MS, -DAY_MS]) {
  it(`K4 revoke-all with the date off by ${skewMs} ms ends what came before it, and nothing later`, async () => {
    const { node, issue, accepts, apiKey } = await office()
    const proofs = [(await issue()).token, await apiKey(), await skewed(2 * DAY_MS, apiKey)]
    const { refresh } = must(await skewed(2 * DAY_MS, () => node.desk.forGuest(ADA, '')))
    must(await node.revoker.cut(ADA, { ...NOTE, atMs: clock.wall + skewMs }))
    for (const proof of proofs) assert.equal(await accepts(proof), false)
    assert.equal(why(await node.desk.refresh(refresh as string, '')), 'denied')
    for (const proof of [(await issue()).token, await apiKey()]) assert.ok(await accepts(proof))
    const later = must(await node.desk.forGuest(ADA, ''))
    must(await node.desk.refresh(later.refresh as string, ''))
  })
}

for (const skewMs of [DAY_MS, -DAY_MS]) {
  it(`K4 a change of an issuer and a revoke-all both end logins, after either had a date off by ${skewMs} ms`, async () => {
    const { node, accepts } = await office()
    const id = skewMs > 0 ? 'ahead' : 'behind'
    const guest = { kind: 'federated', id: `${id}#u1` } as const
    const record = { audience: 'plasma', subjectClaim: 'sub', required: [], origins: [] }
    let urls = 0
    const changeIssuer = (atMs: number) =>
      node.issuers.put(id, { ...record, issuer: `https://${id}/${urls++}` }, { ...NOTE, atMs })
    const revokeAll = (atMs: number) => node.revoker.cut(guest, { ...NOTE, atMs })
    must(await changeIssuer(clock.wall))
    for (const offsetMs of [skewMs, 0]) {
      for (const end of [changeIssuer, revokeAll, changeIssuer]) {
        const { token } = must(await node.desk.forGuest(guest, '')).access
        assert.ok(await accepts(token))
        must(await end(clock.wall + offsetMs))
        assert.equal(await accepts(token), false, `${end.name} at ${offsetMs}`)
      }
    }
  })
}
