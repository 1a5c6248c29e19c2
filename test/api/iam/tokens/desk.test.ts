/** Tokens over the real ledger: given out on one node, believed and taken back on all. */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { signJwt } from '../../../../src/api/iam/formats/tokens/jwt.ts'
import type { Client, Grant } from '../../../../src/api/iam/tokens/desk.ts'
import type { TokenEvent } from '../../../../src/api/iam/tokens/noted-desk.ts'
import { bad, type Outcome } from '../../../../src/core/iam/outcome.ts'
import { KEY_LIFE } from '../../../../src/core/iam/token/key-life.ts'
import { GRACE_MS } from '../../../../src/core/iam/token/session.ts'
import type { PrincipalRef } from '../../../../src/core/iam/types.ts'
import { Status } from '../../../../src/rpc/grpc/status.ts'
import {
  ADA,
  CI,
  ISSUER,
  must,
  NO_PEER,
  NOTE,
  type TokenNode,
  TokenWorld,
  why,
} from '../../../support/token-world.ts'

const INVALID = 'etcdserver: invalid auth token'
const as = (principal: PrincipalRef, scope = ''): Client => {
  const expiresMs = Number.POSITIVE_INFINITY
  return { principal, scope, session: undefined, expiresMs, token: undefined }
}
const accessOf = (grant: Outcome<Grant>): string => must(grant).access.token
const refreshOf = (grant: Outcome<Grant>): string => must(grant).refresh as string

describe('tokens', { timeout: 600_000 }, () => {
  const world = new TokenWorld()
  let first: TokenNode
  let second: TokenNode
  let third: TokenNode
  before(async () => {
    await world.open()
    ;[first, second, third] = [world.node(0), world.node(1), world.node(2)]
  })
  after(() => world.close())
  const whoIs = async (node: TokenNode, token: string): Promise<PrincipalRef | string> => {
    const who = await node.whoShows(token)
    return typeof who === 'string' ? who : who.principal
  }

  it('of the very first key are believed by nodes that have not heard of it; there is one key', async () => {
    const grants = await Promise.all([first, second].map((node) => node.desk.forClient(as(CI), '')))
    for (const grant of grants) assert.deepEqual(await whoIs(third, accessOf(grant)), CI)
    assert.equal(third.keyring.published.length, 1)
  })

  it('security 5: a new key is followed long before it signs, and the old one believed while its tokens live', async () => {
    const old = first.keyring.published[0]?.kid
    world.clock.pass(KEY_LIFE.periodMs - KEY_LIFE.keptMs)
    const before = accessOf(await first.desk.forClient(as(CI), ''))
    while (first.keyring.published.length < 2) await first.follow()
    await second.follow()
    assert.equal(second.keyring.published.length, 2)
    world.clock.pass(2 * KEY_LIFE.keptMs)
    const after = accessOf(await second.desk.forClient(as(CI), ''))
    const kidOf = (token: string) =>
      JSON.parse(Buffer.from(token.split('.')[0] ?? '', 'base64url').toString()).kid
    assert.deepEqual([kidOf(before), kidOf(after) === old], [old, false])
    assert.deepEqual(await whoIs(first, after), CI)
  })

  it('security 5: a node with another secret signs nothing; one that knows both seals for the next', async () => {
    assert.equal(why(await world.node(1, ['next']).desk.forClient(as(CI), '')), 'unavailable')
    const both = world.node(1, ['secret', 'next'])
    must(await both.desk.forClient(as(CI), ''))
    const next = world.node(2, ['next'])
    assert.deepEqual(await whoIs(first, accessOf(await next.desk.forClient(as(CI), ''))), CI)
  })

  it('security 6: taken back on one node are void there at once, on others once they have followed', async () => {
    const token = accessOf(await first.desk.forClient(as(CI), ''))
    assert.deepEqual(await whoIs(second, token), CI)
    must(await first.desk.revoke(token))
    assert.equal(await whoIs(first, token), INVALID)
    await second.follow()
    assert.equal(await whoIs(second, token), INVALID)
    assert.equal(
      await whoIs(world.node(2), `${accessOf(await first.desk.forClient(as(CI), ''))}x`),
      INVALID,
    )
  })

  it('taken back while their principal is disabled stay void when he is not', async () => {
    const token = accessOf(await first.desk.forClient(as(ADA), ''))
    world.disabled.add('user/ada')
    must(await first.desk.revoke(token))
    world.disabled.delete('user/ada')
    assert.equal(await whoIs(first, token), INVALID)
  })

  it('security 6, 19: of a principal that is disabled, or was cut off, are void', async () => {
    const token = accessOf(await first.desk.forClient(as(ADA), ''))
    assert.deepEqual(await whoIs(first, token), ADA)
    world.disabled.add('user/ada')
    assert.equal(await whoIs(first, token), INVALID)
    assert.equal(why(await first.desk.forClient(as(ADA), '')), 'denied')
    world.disabled.delete('user/ada')
    must(await first.revoker.cut(ADA, { ...NOTE, atMs: world.clock.wallMs() }))
    assert.equal(await whoIs(first, token), INVALID)
    world.clock.pass(1_000)
    assert.deepEqual(await whoIs(first, accessOf(await first.desk.forClient(as(ADA), ''))), ADA)
  })

  it('security 7: two refreshes at once, on two nodes, get the same successor', async () => {
    const begun = refreshOf(await first.desk.forGuest(ADA, ''))
    const answers = await Promise.all([first, second].map((node) => node.desk.refresh(begun, '')))
    const [one, two] = answers.map(refreshOf)
    assert.equal(one, two)
    assert.notEqual(one, begun)
    for (const answer of answers) assert.deepEqual(await whoIs(third, accessOf(answer)), ADA)
  })

  it('security 7: a refresh token used again ends its session, with all its tokens, on all nodes', async () => {
    const begun = refreshOf(await first.desk.forGuest(ADA, ''))
    const next = await second.desk.refresh(begun, '')
    world.clock.pass(GRACE_MS)
    assert.equal(why(await third.desk.refresh(begun, '')), 'denied')
    assert.equal(why(await first.desk.refresh(refreshOf(next), '')), 'denied')
    await first.follow()
    assert.equal(await whoIs(first, accessOf(next)), INVALID)
  })

  it('a node that does not know the policy calls no good token over: another one takes it', async () => {
    const begun = refreshOf(await first.desk.forGuest(ADA, ''))
    const { policy } = world
    world.policy = { ...policy, isKnown: false, isActive: () => false }
    const unknowing = world.node(1)
    world.policy = policy
    assert.equal(why(await unknowing.desk.refresh(begun, '')), 'unavailable')
    assert.equal(why(await unknowing.desk.revoke(begun)), 'unavailable')
    must(await first.desk.refresh(begun, ''))
  })

  it('a node that was cut off calls no good token or key a bad one: it cannot tell', async () => {
    const token = accessOf(await first.desk.forClient(as(CI), ''))
    const { policy } = world
    world.policy = { ...policy, isKnown: false }
    const { desk, proof } = world.node(1)
    world.policy = policy
    const wish = { scope: '', audience: '' }
    const answers = [
      await desk.introspect(as(CI), token),
      await desk.exchange(as(CI), token, wish),
      await proof.bySecret(token),
      await proof.bySignature(token),
    ]
    assert.deepEqual(answers.map(why), Array(4).fill('unavailable'))
  })

  it('a refresh that asks for too much leaves the token as it was', async () => {
    const begun = refreshOf(await first.desk.forGuest(ADA, 'kv:key:read'))
    assert.equal(why(await first.desk.refresh(begun, 'kv:*')), 'invalid')
    world.clock.pass(GRACE_MS)
    const { access } = must(await first.desk.refresh(begun, 'kv:key:read@key/a*'))
    assert.equal(access.scope, 'kv:key:read@key/a*')
    must(await first.desk.revoke(begun))
    assert.equal(await whoIs(first, access.token), INVALID)
  })

  it('security 8: are exchanged for narrower ones alone, by who may act for their subject', async () => {
    const token = accessOf(await first.desk.forClient(as(ADA), 'kv:*'))
    const wish = { scope: 'kv:key:read', audience: '' }
    assert.equal(why(await first.desk.exchange(as(CI), token, wish)), 'denied')
    world.rights.add('service-account/ci iam:token:act-for user/ada')
    assert.equal(why(await first.desk.exchange(as(CI, 'kv:*'), token, wish)), 'denied')
    for (const scope of ['*', ' ']) {
      assert.equal(why(await first.desk.exchange(as(CI), token, { ...wish, scope })), 'invalid')
    }
    world.clock.pass(600_000)
    const { access } = must(await first.desk.exchange(as(CI), token, wish))
    assert.deepEqual([access.scope, access.seconds], ['kv:key:read', 300])
    const claims = must(await first.desk.introspect(as(ADA), access.token))
    assert.deepEqual([claims?.sub, claims?.act], ['user/ada', { sub: 'service-account/ci' }])
  })

  it('security 8: that are shown for another one are not prolonged by it', async () => {
    const token = accessOf(await first.desk.forClient(as(CI), 'kv:*'))
    world.clock.pass(800_000)
    const client = must(await first.proof.bySecret(token))
    const { access } = must(await first.desk.forClient(client, ''))
    assert.deepEqual([access.seconds, access.scope], [100, 'kv:*'])
  })

  it('security 9: tell those whom they concern what they say, and others nothing', async () => {
    const token = accessOf(await first.desk.forClient(as(CI), ''))
    const stranger = as({ kind: 'user', id: 'eve' })
    assert.equal(must(await first.desk.introspect(as(CI), token))?.sub, 'service-account/ci')
    assert.equal(must(await first.desk.introspect(stranger, token)), undefined)
    const billing = { scope: '', audience: 'user/eve' }
    const hers = accessOf(await first.desk.exchange(as(CI), token, billing))
    assert.equal(must(await first.desk.introspect(stranger, hers))?.sub, 'service-account/ci')
    assert.equal(await whoIs(first, hers), INVALID)
  })

  it('security 25, 29: an API key is known by its hash, on every node, until it is removed', async () => {
    const nowMs = world.clock.wallMs()
    const rest = {
      label: 'build',
      createdMs: nowMs,
      expiresMs: nowMs + 60_000,
      publicKey: undefined,
    }
    const wanted = { principal: CI, scope: 'kv:key:*', ...rest }
    const { id, secret = '' } = must(await first.credentials.create(wanted, NOTE))
    await second.follow()
    const who = await second.whoShows(secret)
    assert.ok(typeof who !== 'string')
    assert.deepEqual(who.ceiling, [{ actions: ['kv:key:*'], resources: ['*'] }])
    assert.ok(!JSON.stringify([...second.book.credentials.values()]).includes(secret.slice(-30)))
    assert.equal(await whoIs(second, `${secret.slice(0, -4)}AAAA`), INVALID)
    const next = must(await first.credentials.create(wanted, NOTE))
    assert.deepEqual(await whoIs(second, next.secret ?? ''), CI, 'made a moment ago')
    const client = must(await first.proof.bySecret(secret, 'ci'))
    assert.equal(why(await first.proof.bySecret(secret, 'eve')), 'denied')
    const token = accessOf(await first.desk.forClient(client, ''))
    assert.deepEqual(await whoIs(second, token), CI)
    assert.equal(why(await first.credentials.remove(ADA, id, NOTE)), 'not-found')
    must(await first.credentials.remove(CI, id, { ...NOTE, atMs: nowMs }))
    await second.follow()
    for (const gone of [secret, token]) assert.equal(await whoIs(second, gone), INVALID)
    assert.equal(why(await first.credentials.remove(CI, id, NOTE)), 'not-found')
  })

  it('security 13: are not replaced by a certificate of which only a header speaks', async () => {
    const subject = 'URI=spiffe://demo/service-account/ci'
    const fields = { 'x-forwarded-client-cert': subject, 'x-ssl-client-s-dn': subject }
    const who = await first.authenticator.whoAsks({ fields, peer: NO_PEER })
    assert.ok(who instanceof Status)
  })

  it('security 25: are kept from who failed too often, while whoever has a good key is let in beside him', async () => {
    const made = { label: '', createdMs: world.clock.wallMs(), expiresMs: 0, publicKey: undefined }
    const wanted = { principal: CI, scope: '', ...made }
    const { secret = '' } = must(await first.credentials.create(wanted, NOTE))
    const wrong = `${secret.slice(0, -4)}AAAA`
    const login = async (shown: string, from: string): Promise<string> =>
      why(await first.deskFor(from).client({ secret: shown, account: 'ci' }))
    const tries: string[] = []
    for (let i = 0; i < 12; i++) tries.push(await login(wrong, '10.9.9.9'))
    assert.deepEqual(tries, [...new Array(10).fill('denied'), 'too-often', 'too-often'])
    assert.match(world.noted.at(-1)?.refusal ?? '', /^too many logins from your address/)
    // He is at the same address, as behind one proxy; or at another one.
    assert.equal(await login(secret, '10.9.9.9'), 'done')
    assert.equal(await login(wrong, '10.9.9.8'), 'denied')
    // It would take a question to other nodes.
    const { secret: unheard = '' } = must(await second.credentials.create(wanted, NOTE))
    assert.equal(await login(unheard, '10.9.9.9'), 'too-often')
    world.clock.pass(60_000)
    assert.equal(await login(unheard, '10.9.9.9'), 'done')
  })

  it('security 27: are on record before anybody gets them, and else nobody does', async () => {
    const desk = first.deskFor('10.0.0.1')
    const { access } = must(await desk.forClient(as(CI), 'kv:*'))
    const { action, principal, source, details } = world.noted.at(-1) as TokenEvent
    assert.deepEqual([action, principal, source], ['iam:token:issue', CI, '10.0.0.1'])
    assert.deepEqual(details, { token: access.id, scope: 'kv:*' })
    assert.ok(!JSON.stringify(world.noted).includes(access.token))
    assert.equal(why(await desk.refresh('none', '')), 'denied')
    assert.match(world.noted.at(-1)?.refusal ?? '', /log in again/)
    world.audit.isFull = true
    assert.equal(why(await desk.forClient(as(CI), '')), 'unavailable')
    world.audit.isFull = false
  })

  it('a service account proves itself by a key pair, whose private half never leaves it', async () => {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519')
    const { x = '' } = publicKey.export({ format: 'jwk' })
    const nowMs = world.clock.wallMs()
    const own = { kid: 'ci-1', bytes: new Uint8Array(Buffer.from(x, 'base64url')) }
    const rest = { label: '', scope: '', createdMs: nowMs, expiresMs: 0, publicKey: own }
    must(await first.credentials.create({ principal: CI, ...rest }, NOTE))
    const iat = Math.floor(nowMs / 1000)
    const me = 'service-account/ci'
    const claims = { iss: me, sub: me, aud: ISSUER, iat, exp: iat + 60, jti: 'a1' }
    const signer = { kid: 'ci-1', key: privateKey as never, algorithm: 'EdDSA' }
    const prove = async (more: object) =>
      first.proof.bySignature(await signJwt({ ...claims, ...more }, 'JWT', signer))
    assert.deepEqual(must(await prove({})).principal, CI)
    const signed = await signJwt(claims, 'JWT', signer)
    assert.equal(why(await second.proof.bySignature(signed, true)), 'denied', 'not heard of yet')
    assert.deepEqual(must(await second.proof.bySignature(signed)).principal, CI, 'a moment old')
    for (const wrong of [{ sub: 'user/ada' }, { aud: 'x' }, { exp: iat + 3_600 }, { iss: 'x' }]) {
      assert.equal(why(await prove(wrong)), 'denied', JSON.stringify(wrong))
    }
  })

  it('a node is ready while its key signs, though the next one cannot be made, nor is it tried at each probe', async () => {
    const node = world.node(0)
    await node.follow()
    world.clock.pass(KEY_LIFE.periodMs - KEY_LIFE.keptMs)
    let tries = 0
    node.ledger.change = async () => {
      tries++
      return bad('unavailable', 'nobody leads')
    }
    for (let i = 0; i < 3; i++) {
      assert.equal(await node.keyring.failure(world.clock.wallMs()), undefined)
    }
    assert.equal(tries, 1)
  })
})
