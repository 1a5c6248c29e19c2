/** The token service on a three-node cluster: issuance, rotation, revocation and credentials. */

import assert from 'node:assert/strict'
import { randomBytes, type X509Certificate } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { exportJWK, generateKeyPair } from 'jose'
import type { TokenEvent } from '../../../../src/api/iam/tokens/audited-service.ts'
import { newApiKey } from '../../../../src/api/iam/tokens/opaque-tokens.ts'
import type { OAuthClient, TokenGrant } from '../../../../src/api/iam/tokens/service.ts'
import { SESSION_MS } from '../../../../src/api/iam/tokens/sessions.ts'
import { failure, type Outcome } from '../../../../src/core/access/outcome.ts'
import type { PrincipalRef } from '../../../../src/core/access/types.ts'
import { KEY_ROTATION } from '../../../../src/core/iam/token/key-rotation.ts'
import { GRACE_MS } from '../../../../src/core/iam/token/session.ts'
import { signJwt } from '../../../../src/formats/iam/jwt.ts'
import { Status } from '../../../../src/rpc/grpc/status.ts'
import {
  ADA,
  CI,
  ISSUER,
  NO_PEER,
  NOTE,
  reasonOf,
  TokenCluster,
  type TokenNode,
  unwrap,
} from '../../../support/token-cluster.ts'

const INVALID = 'etcdserver: invalid auth token'
const accessOf = (grant: Outcome<TokenGrant>): string => unwrap(grant).access.token
const refreshOf = (grant: Outcome<TokenGrant>): string => unwrap(grant).refresh as string

describe('tokens', { timeout: 600_000 }, () => {
  const world = new TokenCluster()
  let first: TokenNode
  let second: TokenNode
  let third: TokenNode
  before(async () => {
    await world.open()
    ;[first, second, third] = [world.node(0), world.node(1), world.node(2)]
  })
  after(() => world.close())
  /** Builds an OAuth client that has just authenticated as `principal`. */
  const clientAs = (principal: PrincipalRef, scope = ''): OAuthClient => {
    const expiresMs = Number.POSITIVE_INFINITY
    const epoch = first.cache.epochOf(`${principal.kind}/${principal.id}`)
    return { principal, scope, session: undefined, expiresMs, epoch, token: undefined }
  }
  const principalOf = async (node: TokenNode, token: string): Promise<PrincipalRef | string> => {
    const caller = await node.authenticate(token)
    return typeof caller === 'string' ? caller : caller.principal
  }

  it('issued concurrently on a new cluster share one key and are accepted by other nodes', async () => {
    const grants = await Promise.all(
      [first, second].map((node) => node.service.issueForClient(clientAs(CI), '')),
    )
    for (const grant of grants) assert.deepEqual(await principalOf(third, accessOf(grant)), CI)
    assert.equal(third.keyring.published.length, 1)
  })

  it('that a node does not know are neither rejected nor reported as revoked while it cannot catch up', async (t) => {
    const claims = accessOf(await first.service.issueForClient(clientAs(CI), ''))
      .split('.')
      .slice(1)
    const header = JSON.stringify({ alg: 'EdDSA', typ: 'at+jwt', kid: 'a newer key' })
    const token = [Buffer.from(header).toString('base64url'), ...claims].join('.')
    assert.equal(await second.authenticate(token), INVALID)
    world.policy.isCutOff = true
    t.after(() => {
      world.policy.isCutOff = false
    })
    assert.match(String(await second.authenticate(token)), /unavailable/)
    assert.equal(reasonOf(await second.clients.bySecret(token)), 'unavailable')
    assert.equal(reasonOf(await second.service.revoke(token)), 'unavailable')
  })

  it('are signed by a new key only after it has been published in advance', async () => {
    const old = first.keyring.published[0]?.kid
    world.clock.advance(KEY_ROTATION.periodMs - KEY_ROTATION.cacheMs)
    const before = accessOf(await first.service.issueForClient(clientAs(CI), ''))
    while (first.keyring.published.length < 2) await first.sync()
    await second.sync()
    assert.equal(second.keyring.published.length, 2)
    world.clock.advance(2 * KEY_ROTATION.cacheMs)
    const after = accessOf(await second.service.issueForClient(clientAs(CI), ''))
    const kidOf = (token: string) =>
      JSON.parse(Buffer.from(token.split('.')[0] ?? '', 'base64url').toString()).kid
    assert.deepEqual([kidOf(before), kidOf(after) === old], [old, false])
    assert.deepEqual(await principalOf(first, after), CI)
  })

  it('are issued under a new cluster secret only after a node had both secrets', async () => {
    assert.equal(
      reasonOf(await world.node(1, ['next']).service.issueForClient(clientAs(CI), '')),
      'unavailable',
    )
    const rotatingNode = world.node(1, ['secret', 'next'])
    unwrap(await rotatingNode.service.issueForClient(clientAs(CI), ''))
    const next = world.node(2, ['next'])
    assert.deepEqual(
      await principalOf(first, accessOf(await next.service.issueForClient(clientAs(CI), ''))),
      CI,
    )
  })

  it('are invalid on the revoking node at once, and on others after a poll', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(CI), ''))
    assert.deepEqual(await principalOf(second, token), CI)
    unwrap(await first.service.revoke(token))
    assert.equal(await principalOf(first, token), INVALID)
    await second.sync()
    assert.equal(await principalOf(second, token), INVALID)
    assert.equal(
      await principalOf(
        world.node(2),
        `${accessOf(await first.service.issueForClient(clientAs(CI), ''))}x`,
      ),
      INVALID,
    )
  })

  it('revoked while their principal is disabled stay invalid after it is enabled', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(ADA), ''))
    world.disabled.add('user/ada')
    unwrap(await first.service.revoke(token))
    world.disabled.delete('user/ada')
    assert.equal(await principalOf(first, token), INVALID)
  })

  it('are invalid if their principal is disabled or after a revoke-all', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(ADA), ''))
    assert.deepEqual(await principalOf(first, token), ADA)
    world.disabled.add('user/ada')
    assert.equal(await principalOf(first, token), INVALID)
    assert.equal(reasonOf(await first.service.issueForClient(clientAs(ADA), '')), 'denied')
    world.disabled.delete('user/ada')
    unwrap(await first.revoker.revokeAll(ADA, { ...NOTE, atMs: world.clock.wallMs() }))
    assert.equal(await principalOf(first, token), INVALID)
    world.clock.advance(1_000)
    assert.deepEqual(
      await principalOf(first, accessOf(await first.service.issueForClient(clientAs(ADA), ''))),
      ADA,
    )
  })

  it('refreshed concurrently on two nodes get the same successor', async () => {
    const refreshToken = refreshOf(await first.service.issueForFederated(ADA, ''))
    const outcomes = await Promise.all(
      [first, second].map((node) => node.service.refresh(refreshToken, '')),
    )
    const [one, two] = outcomes.map(refreshOf)
    assert.equal(one, two)
    assert.notEqual(one, refreshToken)
    for (const outcome of outcomes)
      assert.deepEqual(await principalOf(third, accessOf(outcome)), ADA)
  })

  it('of a session are all revoked when a refresh token is reused', async () => {
    const refreshToken = refreshOf(await first.service.issueForFederated(ADA, ''))
    const next = await second.service.refresh(refreshToken, '')
    world.clock.advance(GRACE_MS)
    const reused = await third.service.refresh(refreshToken, '')
    assert.deepEqual([reasonOf(reused), !reused.ok && reused.problem.owner], ['denied', ADA])
    assert.equal(reasonOf(await first.service.refresh(refreshOf(next), '')), 'denied')
    await first.sync()
    assert.equal(await principalOf(first, accessOf(next)), INVALID)
  })

  it('are not consumed by a node that lacks the policy', async () => {
    const refreshToken = refreshOf(await first.service.issueForFederated(ADA, ''))
    const { policy } = world
    world.policy = { ...policy, isFresh: false, isActive: () => false }
    const staleNode = world.node(1)
    world.policy = policy
    assert.equal(reasonOf(await staleNode.service.refresh(refreshToken, '')), 'unavailable')
    assert.equal(reasonOf(await staleNode.service.revoke(refreshToken)), 'unavailable')
    unwrap(await first.service.refresh(refreshToken, ''))
  })

  it('of a new principal are accepted by a node that has not heard of it yet', async () => {
    // The principal appears with the node's next poll, which also brings the marker's epoch.
    const lagging = async (): Promise<TokenNode> => {
      const { policy } = world
      let known = 0
      world.policy = { ...policy, isActive: () => node.cache.epochOf('user/marker') > known }
      const node = world.node(1)
      world.policy = policy
      await node.sync()
      known = node.cache.epochOf('user/marker')
      unwrap(await first.revoker.revokeAll({ kind: 'user', id: 'marker' }, NOTE))
      return node
    }
    const grant = await first.service.issueForFederated(ADA, '')
    assert.deepEqual(await principalOf(await lagging(), accessOf(grant)), ADA)
    unwrap(await (await lagging()).service.refresh(refreshOf(grant), ''))
    const certificate = {
      subjectAltName: 'URI:spiffe://test/user/ada',
      validToDate: new Date(world.clock.wallMs() + 60_000),
    } as X509Certificate
    const call = { fields: {}, peer: { ...NO_PEER, certificate } }
    assert.partialDeepStrictEqual(await (await lagging()).authenticator.authenticate(call), {
      principal: { kind: 'user', id: 'ada' },
    })
  })

  it('are not reported as invalid by a node whose policy is stale', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(CI), ''))
    const { policy } = world
    world.policy = { ...policy, isFresh: false }
    const { service, clients } = world.node(1)
    world.policy = policy
    const options = { scope: '', audience: '' }
    const outcomes = [
      await service.introspect(clientAs(CI), token),
      await service.exchange(clientAs(CI), token, options),
      await clients.bySecret(token),
      await clients.byAssertion(token),
    ]
    assert.deepEqual(outcomes.map(reasonOf), Array(4).fill('unavailable'))
  })

  it('are not consumed by a refresh that requests too wide a scope', async () => {
    const refreshToken = refreshOf(await first.service.issueForFederated(ADA, 'kv:key:read'))
    assert.equal(reasonOf(await first.service.refresh(refreshToken, 'kv:*')), 'invalid')
    world.clock.advance(GRACE_MS)
    const { access } = unwrap(await first.service.refresh(refreshToken, 'kv:key:read@key/a*'))
    assert.equal(access.scope, 'kv:key:read@key/a*')
    unwrap(await first.service.revoke(refreshToken))
    assert.equal(await principalOf(first, access.token), INVALID)
  })

  it('are exchanged only for narrower ones, and delegation needs iam:token:act-for', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(ADA), 'kv:*'))
    const options = { scope: 'kv:key:read', audience: '' }
    assert.equal(reasonOf(await first.service.exchange(clientAs(CI), token, options)), 'denied')
    world.rights.add('service-account/ci iam:token:act-for user/ada')
    assert.equal(
      reasonOf(await first.service.exchange(clientAs(CI, 'kv:*'), token, options)),
      'denied',
    )
    for (const scope of ['*', ' ']) {
      assert.equal(
        reasonOf(await first.service.exchange(clientAs(CI), token, { ...options, scope })),
        'invalid',
      )
    }
    world.clock.advance(600_000)
    const { access } = unwrap(await first.service.exchange(clientAs(CI), token, options))
    assert.deepEqual([access.scope, access.seconds], ['kv:key:read', 300])
    const claims = unwrap(await first.service.introspect(clientAs(ADA), access.token))
    assert.deepEqual([claims?.sub, claims?.act], ['user/ada', { sub: 'service-account/ci' }])
  })

  it('can be exchanged and introspected with a permission that the node has yet to hear of', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(ADA), ''))
    const zed = clientAs({ kind: 'user', id: 'zed' })
    world.unseenRights.add('user/zed iam:token:act-for user/ada')
    unwrap(await first.service.exchange(zed, token, { scope: '', audience: '' }))
    world.unseenRights.add('user/zed iam:token:introspect user/ada')
    assert.equal(unwrap(await first.service.introspect(zed, token))?.sub, 'user/ada')
  })

  it('end with their actor, even if its revocation arrives during their exchange', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(ADA), ''))
    const zoe = { kind: 'user', id: 'zoe' } as const
    world.rights.add('user/zoe iam:token:act-for user/ada')
    const exchanging = first.service.exchange(clientAs(zoe), token, { scope: '', audience: '' })
    first.cache.apply({ kind: 'cut', id: 'user/zoe', record: { untilMs: world.clock.wallMs() } })
    assert.equal(await principalOf(first, accessOf(await exchanging)), INVALID)
  })

  it('are the only credentials that can be revoked by presenting them', async () => {
    for (const key of ['bootstrap-abc', newApiKey(randomBytes).text])
      assert.equal(reasonOf(await first.service.revoke(key)), 'invalid')
  })

  it('cannot be extended by using them as client credentials', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(CI), 'kv:*'))
    world.clock.advance(800_000)
    const client = unwrap(await first.clients.bySecret(token))
    const { access } = unwrap(await first.service.issueForClient(client, ''))
    assert.deepEqual([access.seconds, access.scope], [100, 'kv:*'])
  })

  it('can be introspected only by their subject, client or audience', async () => {
    const token = accessOf(await first.service.issueForClient(clientAs(CI), ''))
    const eve = clientAs({ kind: 'user', id: 'eve' })
    assert.equal(
      unwrap(await first.service.introspect(clientAs(CI), token))?.sub,
      'service-account/ci',
    )
    const audited = first.serviceFor('127.0.0.1')
    assert.equal(unwrap(await audited.introspect(eve, token)), undefined)
    assert.match(world.events.at(-1)?.error ?? '', /user\/eve may not iam:token:introspect/)
    const billing = { scope: '', audience: 'user/eve' }
    const eveToken = accessOf(await first.service.exchange(clientAs(CI), token, billing))
    assert.equal(unwrap(await first.service.introspect(eve, eveToken))?.sub, 'service-account/ci')
    assert.equal(await principalOf(first, eveToken), INVALID)
  })

  it('come from API keys that are stored hashed and valid on all nodes until deleted', async () => {
    const nowMs = world.clock.wallMs()
    const rest = {
      label: 'build',
      createdMs: nowMs,
      expiresMs: nowMs + 60_000,
      publicKey: undefined,
    }
    const request = { principal: CI, scope: 'kv:key:*', ...rest }
    const { id, secret = '' } = unwrap(await first.credentials.create(request, NOTE))
    await second.sync()
    const caller = await second.authenticate(secret)
    assert.ok(typeof caller !== 'string')
    assert.deepEqual(caller.ceiling, [{ actions: ['kv:key:*'], resources: ['*'] }])
    assert.ok(!JSON.stringify([...second.cache.credentials.values()]).includes(secret.slice(-30)))
    assert.equal(await principalOf(second, `${secret.slice(0, -4)}AAAA`), INVALID)
    const next = unwrap(await first.credentials.create(request, NOTE))
    assert.deepEqual(
      await principalOf(second, next.secret ?? ''),
      CI,
      'a key just created on another node is accepted',
    )
    const client = unwrap(await first.clients.bySecret(secret, 'ci'))
    assert.equal(reasonOf(await first.clients.bySecret(secret, 'eve')), 'denied')
    const token = accessOf(await first.service.issueForClient(client, ''))
    assert.deepEqual(await principalOf(second, token), CI)
    assert.equal(reasonOf(await first.credentials.remove(ADA, id, NOTE)), 'not-found')
    unwrap(await first.credentials.remove(CI, id, { ...NOTE, atMs: nowMs }))
    await second.sync()
    for (const revoked of [secret, token]) assert.equal(await principalOf(second, revoked), INVALID)
    const stream = { fields: { authorization: `Bearer ${secret}` }, peer: NO_PEER }
    assert.ok(
      second.authenticator.authenticate(stream, caller) instanceof Status,
      'an open stream ends without waiting for the node to catch up',
    )
    assert.equal(reasonOf(await first.credentials.remove(CI, id, NOTE)), 'not-found')
  })

  it('cannot be replaced by a certificate with two SPIFFE IDs, and the error says so', async () => {
    const subjectAltName = 'URI:spiffe://test/user/ada, URI:spiffe://test/user/bob'
    const peer = { ...NO_PEER, certificate: { subjectAltName } as X509Certificate }
    const caller = await first.authenticator.authenticate({ fields: {}, peer })
    assert.ok(caller instanceof Status)
    assert.match(caller.message, /has more than one SPIFFE ID/)
  })

  it('cannot be replaced by a forwarded certificate header', async () => {
    const subject = 'URI=spiffe://demo/service-account/ci'
    const fields = { 'x-forwarded-client-cert': subject, 'x-ssl-client-s-dn': subject }
    const caller = await first.authenticator.authenticate({ fields, peer: NO_PEER })
    assert.ok(caller instanceof Status)
  })

  it('of one principal stop at the limit although they are requested together, and revoked ones make room', async () => {
    const principal: PrincipalRef = { kind: 'user', id: 'hoarder' }
    const fields = { label: '', scope: '', createdMs: 0, expiresMs: 0, publicKey: undefined }
    const create = () => first.credentials.create({ principal, ...fields }, NOTE)
    const outcomes: string[] = []
    for (let round = 0; round < 7; round++)
      outcomes.push(...(await Promise.all(Array.from({ length: 150 }, create))).map(reasonOf))
    // A request can begin just before the cache has the credential of the one before it.
    const count = outcomes.indexOf('in-use')
    assert.ok(count === 1000 || count === 1001, `${count} were created`)
    assert.equal(outcomes.lastIndexOf('done'), count - 1)

    unwrap(await first.revoker.revokeAll(principal, { ...NOTE, atMs: world.clock.wallMs() }))
    const created = (await Promise.all([create(), create()])).map((each) => unwrap(each).id)
    const listed = first.credentials.list(principal).map(([id]) => id)
    assert.equal(listed.length, count)
    assert.ok(created.every((id) => listed.includes(id)))
  })

  it('are denied after too many failed logins, except for a valid key', async () => {
    const fields = {
      label: '',
      createdMs: world.clock.wallMs(),
      expiresMs: 0,
      publicKey: undefined,
    }
    const request = { principal: CI, scope: '', ...fields }
    const { secret = '' } = unwrap(await first.credentials.create(request, NOTE))
    const wrong = `${secret.slice(0, -4)}AAAA`
    const login = async (credential: string, from: string): Promise<string> =>
      reasonOf(await first.serviceFor(from).authenticate({ secret: credential, account: 'ci' }))
    const tries: string[] = []
    for (let i = 0; i < 12; i++) tries.push(await login(wrong, '10.9.9.9'))
    assert.deepEqual(tries, [...new Array(10).fill('denied'), 'too-often', 'too-often'])
    assert.match(world.events.at(-1)?.error ?? '', /^too many failed logins from your address/)
    // A valid key works from the same address, and other addresses are unaffected.
    assert.equal(await login(secret, '10.9.9.9'), 'done')
    assert.equal(await login(wrong, '10.9.9.8'), 'denied')
    // So does one that this node has yet to learn.
    const { secret: uncached = '' } = unwrap(await second.credentials.create(request, NOTE))
    assert.equal(await login(uncached, '10.9.9.9'), 'done')
    world.clock.advance(60_000)
    assert.equal(await login(wrong, '10.9.9.9'), 'denied')
  })

  it('are returned only after their audit record is durable', async () => {
    const service = first.serviceFor('10.0.0.1')
    const { access } = unwrap(await service.issueForClient(clientAs(CI), 'kv:*'))
    const { action, principal, source, details } = world.events.at(-1) as TokenEvent
    assert.deepEqual([action, principal, source], ['iam:token:issue', CI, '10.0.0.1'])
    assert.deepEqual(details, { token: access.id, scope: 'kv:*' })
    assert.ok(!JSON.stringify(world.events).includes(access.token))
    assert.equal(reasonOf(await service.refresh('none', '')), 'denied')
    assert.match(world.events.at(-1)?.error ?? '', /log in again/)
    world.audit.isFull = true
    assert.equal(reasonOf(await service.issueForClient(clientAs(CI), '')), 'unavailable')
    world.audit.isFull = false
  })

  it('are issued for assertions signed by a registered key pair', async () => {
    const { publicKey, privateKey } = await generateKeyPair('EdDSA')
    const { x = '' } = await exportJWK(publicKey)
    const nowMs = world.clock.wallMs()
    const registeredKey = { kid: 'ci-1', bytes: new Uint8Array(Buffer.from(x, 'base64url')) }
    const rest = { label: '', scope: '', createdMs: nowMs, expiresMs: 0, publicKey: registeredKey }
    unwrap(await first.credentials.create({ principal: CI, ...rest }, NOTE))
    const iat = Math.floor(nowMs / 1000)
    const subject = 'service-account/ci'
    const claims = { iss: subject, sub: subject, aud: ISSUER, iat, exp: iat + 60, jti: 'a1' }
    const signer = { kid: 'ci-1', key: privateKey, algorithm: 'EdDSA' }
    const authenticateWith = async (overrides: object) =>
      first.clients.byAssertion(await signJwt({ ...claims, ...overrides }, 'JWT', signer))
    assert.deepEqual(unwrap(await authenticateWith({})).principal, CI)
    const signed = await signJwt(claims, 'JWT', signer)
    assert.deepEqual(
      unwrap(await second.clients.byAssertion(signed)).principal,
      CI,
      'the key is found after a poll',
    )
    for (const wrong of [{ sub: 'user/ada' }, { aud: 'x' }, { exp: iat + 3_600 }, { iss: 'x' }]) {
      assert.equal(reasonOf(await authenticateWith(wrong)), 'denied', JSON.stringify(wrong))
    }
    const client = unwrap(await authenticateWith({}))
    unwrap(await first.revoker.revokeAll(CI, NOTE))
    const late = accessOf(await first.service.issueForClient(client, ''))
    assert.equal(await principalOf(first, late), INVALID, 'a revocation during the login counts')
  })

  it('do not outlive their session', async () => {
    const refreshToken = refreshOf(await first.service.issueForFederated(ADA, ''))
    world.clock.advance(SESSION_MS - 60_000)
    assert.equal(unwrap(await first.service.refresh(refreshToken, '')).access.seconds, 60)
  })

  it('cannot come from a key for a federated principal without an issuer', async () => {
    const principal = { kind: 'federated', id: 'acme/x#y' } as const
    const rest = { label: '', scope: '', createdMs: 0, expiresMs: 0, publicKey: undefined }
    assert.equal(
      reasonOf(await first.credentials.create({ principal, ...rest }, NOTE)),
      'not-found',
    )
  })

  it('can still be signed while key rotation fails, and retries are rate limited', async () => {
    const node = world.node(0)
    await node.sync()
    world.clock.advance(KEY_ROTATION.periodMs - KEY_ROTATION.cacheMs)
    let tries = 0
    node.store.change = async () => {
      tries++
      return failure('unavailable', 'no leader')
    }
    for (let i = 0; i < 3; i++) {
      assert.equal(await node.keyring.signingError(world.clock.wallMs()), undefined)
    }
    assert.equal(tries, 1)
  })
})
