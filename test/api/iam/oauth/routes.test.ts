/** OAuth's routes as other people's clients use them: `openid-client`, and `oauth4webapi` below it. */

import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { exportJWK, generateKeyPair } from 'jose'
import * as oauth from 'oauth4webapi'
import * as openid from 'openid-client'
import { oauthRoutes } from '../../../../src/api/iam/oauth/routes.ts'
import { NOOP_LOG } from '../../../../src/base/ports/log.ts'
import { serve } from '../../../../src/rpc/http/page.ts'
import { CLIENT, OidcIssuer } from '../../../support/oidc-issuer.ts'
import { CI, must, NOTE, type TokenNode, TokenWorld } from '../../../support/token-world.ts'

const ME = 'service-account/ci'
const EXCHANGE = 'urn:ietf:params:oauth:grant-type:token-exchange'
const TYPE = 'urn:ietf:params:oauth:token-type'

describe('the routes of OAuth', { timeout: 600_000 }, () => {
  const world = new TokenWorld()
  let server: Server
  let node: TokenNode
  let secret: string
  before(async () => {
    await world.open()
    server = createServer()
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    world.issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    world.clock.wall = Date.now()
    node = world.node(0)
    server.on('request', serve(oauthRoutes(node), NOOP_LOG))
    secret = await newKey('')
  })
  after(async () => {
    server.closeAllConnections()
    server.close()
    await world.close()
  })

  async function newKey(scope: string): Promise<string> {
    const createdMs = world.clock.wallMs()
    const rest = { label: '', scope, createdMs, expiresMs: 0, publicKey: undefined }
    return must(await node.credentials.create({ principal: CI, ...rest }, NOTE)).secret as string
  }
  const clientBy = (auth: openid.ClientAuth): Promise<openid.Configuration> =>
    openid.discovery(new URL(world.issuer), ME, undefined, auth, {
      algorithm: 'oauth2',
      execute: [openid.allowInsecureRequests],
    })
  const post = (path: string, fields: Record<string, string> | string): Promise<Response> =>
    fetch(`${world.issuer}/oauth/${path}`, { method: 'POST', body: new URLSearchParams(fields) })
  const errorOf = async (response: Response): Promise<unknown[]> => [
    response.status,
    ((await response.json()) as { readonly error: string }).error,
  ]

  it('client credentials: an API key as the secret, in the header or in the form', async () => {
    for (const auth of [openid.ClientSecretBasic(secret), openid.ClientSecretPost(secret)]) {
      const client = await clientBy(auth)
      const tokens = await openid.clientCredentialsGrant(client, { scope: 'kv:key:read' })
      assert.deepEqual([tokens.expires_in, tokens.scope], [900, 'kv:key:read'])
      const told = await openid.tokenIntrospection(client, tokens.access_token)
      assert.deepEqual([told.active, told.sub, told.scope], [true, ME, 'kv:key:read'])
      await openid.tokenRevocation(client, tokens.access_token)
      const gone = await openid.tokenIntrospection(client, tokens.access_token)
      assert.deepEqual({ ...gone }, { active: false })
    }
  })

  it('a key pair: as the proof of a client, and as a grant of its own', async () => {
    const { publicKey, privateKey } = await generateKeyPair('EdDSA')
    const { x = '' } = await exportJWK(publicKey)
    const own = { kid: 'pair-1', bytes: new Uint8Array(Buffer.from(x, 'base64url')) }
    const createdMs = world.clock.wallMs()
    const rest = { label: '', scope: '', createdMs, expiresMs: 0, publicKey: own }
    must(await node.credentials.create({ principal: CI, ...rest }, NOTE))
    const client = await clientBy(openid.PrivateKeyJwt({ key: privateKey, kid: 'pair-1' }))
    const { access_token: token } = await openid.clientCredentialsGrant(client)
    assert.equal((await openid.tokenIntrospection(client, token)).sub, ME)
  })

  it('what oauth4webapi reads of them is in order, its signature by the published keys too', async () => {
    const options = { [oauth.allowInsecureRequests]: true }
    const url = new URL(world.issuer)
    const found = await oauth.discoveryRequest(url, { ...options, algorithm: 'oauth2' })
    const server = await oauth.processDiscoveryResponse(url, found)
    const client = { client_id: ME }
    const auth = oauth.ClientSecretBasic(secret)
    const answer = await oauth.clientCredentialsGrantRequest(server, client, auth, {}, options)
    const { access_token } = await oauth.processClientCredentialsResponse(server, client, answer)
    const headers = { authorization: `Bearer ${access_token}` }
    const request = new Request(world.issuer, { headers })
    const claims = await oauth.validateJwtAccessToken(server, request, world.issuer, options)
    assert.equal(claims.sub, ME)
  })

  it('somebody logs in at an outside issuer, whose ID token becomes ours and goes on by refresh', async () => {
    const outside = await OidcIssuer.open()
    try {
      const { url: issuer } = outside
      const record = {
        issuer,
        audience: CLIENT,
        subjectClaim: 'sub',
        required: [],
        origins: [issuer],
      }
      node.book.take({ of: 'issuer', id: 'corp', now: record })
      const there = await openid.discovery(new URL(issuer), CLIENT, undefined, openid.None(), {
        execute: [openid.allowInsecureRequests],
      })
      const verifier = openid.randomPKCECodeVerifier()
      const link = openid.buildAuthorizationUrl(there, {
        redirect_uri: 'http://127.0.0.1:9/callback',
        scope: 'openid',
        code_challenge: await openid.calculatePKCECodeChallenge(verifier),
        code_challenge_method: 'S256',
      })
      const back = new URL(await outside.browse(link.href, 'ada'))
      const { id_token = '' } = await openid.authorizationCodeGrant(there, back, {
        pkceCodeVerifier: verifier,
      })
      const guest = await clientBy(openid.None())
      const wish = { subject_token: id_token, subject_token_type: `${TYPE}:id_token` }
      const tokens = await openid.genericGrantRequest(guest, EXCHANGE, wish)
      const who = await node.whoShows(tokens.access_token)
      assert.deepEqual(typeof who === 'string' ? who : who.principal, {
        kind: 'federated',
        id: 'corp#ada',
      })
      const next = await openid.refreshTokenGrant(guest, tokens.refresh_token as string)
      assert.notEqual(next.refresh_token, tokens.refresh_token)
      // Our token is none of that issuer's, and the other way round.
      assert.equal(await node.whoShows(id_token), 'etcdserver: invalid auth token')
    } finally {
      outside.close()
    }
  })

  it('a token is exchanged for a narrower one', async () => {
    const client = await clientBy(openid.ClientSecretBasic(secret))
    const { access_token } = await openid.clientCredentialsGrant(client, { scope: 'kv:*' })
    const wish = { subject_token: access_token, subject_token_type: `${TYPE}:access_token` }
    const narrow = await openid.genericGrantRequest(client, EXCHANGE, { ...wish, scope: 'kv:a:b' })
    assert.equal(narrow.scope, 'kv:a:b')
    const wide = openid.genericGrantRequest(client, EXCHANGE, { ...wish, scope: 'other:a:b' })
    await assert.rejects(wide, { error: 'invalid_scope' })
  })

  it('security 14, 26: there are no passwords, codes or implicit tokens, so nothing of them can go wrong', async () => {
    for (const grant of ['password', 'authorization_code', 'implicit', '__proto__']) {
      const answer = await post('token', { grant_type: grant, username: 'a', password: 'b' })
      assert.deepEqual(await errorOf(answer), [400, 'unsupported_grant_type'])
    }
    const { response_types_supported: types } = (await (
      await fetch(`${world.issuer}/.well-known/oauth-authorization-server`)
    ).json()) as { readonly response_types_supported: readonly string[] }
    assert.deepEqual(types, [])
  })

  it('security 9, 25: whoever is nobody hears the same, whatever is wrong, and it is on record', async () => {
    const grant = { grant_type: 'client_credentials' }
    const other = await newKey('')
    for (const proof of [
      {},
      { client_id: ME },
      { client_secret: 'x' },
      { client_id: 'eve', client_secret: other },
    ]) {
      const answer = await post('token', { ...grant, ...(proof as Record<string, string>) })
      assert.match(answer.headers.get('www-authenticate') ?? '', /Basic/)
      assert.deepEqual(await errorOf(answer), [401, 'invalid_client'])
      const { action, principal, refusal, source } = world.noted.at(-1) ?? {}
      assert.deepEqual([action, principal], ['iam:token:issue', undefined])
      assert.match(`${refusal} from ${source}`, /^the proof is wrong, .* from .*127\.0\.0\.1$/)
    }
    assert.deepEqual(await errorOf(await post('introspect', { token: 'x' })), [
      401,
      'invalid_client',
    ])
    assert.equal(world.noted.at(-1)?.action, 'iam:token:introspect')
    const exchange = { grant_type: EXCHANGE, subject_token_type: `${TYPE}:access_token` }
    await post('token', { ...exchange, subject_token: 'eyJ.e30.x' })
    assert.equal(world.noted.at(-1)?.action, 'iam:token:exchange')
  })

  it('security 25: tells who fails all the time to wait, and how long', async () => {
    const grant = { grant_type: 'client_credentials', client_id: 'mallory', client_secret: 'x' }
    for (let i = 0; i < 10; i++) assert.equal((await post('token', grant)).status, 401)
    const answer = await post('token', grant)
    assert.equal(answer.headers.get('retry-after'), '6')
    assert.deepEqual(await errorOf(answer), [429, 'slow_down'])
    assert.equal((await post('token', { ...grant, client_id: 'eve' })).status, 401)
  })

  it('a node that was cut off says so, instead of calling a good client or token bad', async () => {
    const { policy } = world
    world.policy = { ...policy, isKnown: false }
    const cutOff = createServer(serve(oauthRoutes(world.node(1)), NOOP_LOG))
    world.policy = policy
    await new Promise<void>((done) => cutOff.listen(0, '127.0.0.1', done))
    try {
      const { port } = cutOff.address() as AddressInfo
      const body = new URLSearchParams({ client_secret: secret, token: secret })
      const url = `http://127.0.0.1:${port}/oauth/introspect`
      const answer = await fetch(url, { method: 'POST', body })
      assert.deepEqual(await errorOf(answer), [503, 'temporarily_unavailable'])
    } finally {
      cutOff.closeAllConnections()
      cutOff.close()
    }
  })

  it('security 32: what they answer is for no cache, no frame and no other site', async () => {
    const answer = await post('token', 'grant_type=a&grant_type=b')
    assert.deepEqual(await errorOf(answer), [400, 'invalid_request'])
    assert.equal(answer.headers.get('cache-control'), 'no-store')
    assert.match(answer.headers.get('content-security-policy') ?? '', /default-src 'none'/)
    assert.match(answer.headers.get('strict-transport-security') ?? '', /max-age/)
    assert.equal(answer.headers.get('access-control-allow-origin'), null)
    assert.equal((await fetch(`${world.issuer}/oauth/token`)).status, 405)
  })
})
