/** The OAuth endpoints, tested with the client libraries `openid-client` and `oauth4webapi`. */

import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { exportJWK, generateKeyPair } from 'jose'
import * as oauth from 'oauth4webapi'
import * as openid from 'openid-client'
import { oauthRoutes } from '../../../../src/api/iam/oauth/routes.ts'
import { NOOP_LOG } from '../../../../src/base/ports.ts'
import { serve } from '../../../../src/rpc/http.ts'
import { CLIENT, OidcIssuer } from '../../../support/oidc-issuer.ts'
import { CI, NOTE, TokenCluster, type TokenNode, unwrap } from '../../../support/token-cluster.ts'

const CLIENT_ID = 'service-account/ci'
const EXCHANGE = 'urn:ietf:params:oauth:grant-type:token-exchange'
const TYPE = 'urn:ietf:params:oauth:token-type'

describe('the OAuth endpoints', { timeout: 600_000 }, () => {
  const world = new TokenCluster()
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
    return unwrap(await node.credentials.create({ principal: CI, ...rest }, NOTE)).secret as string
  }
  const clientWith = (auth: openid.ClientAuth): Promise<openid.Configuration> =>
    openid.discovery(new URL(world.issuer), CLIENT_ID, undefined, auth, {
      algorithm: 'oauth2',
      execute: [openid.allowInsecureRequests],
    })
  const post = (path: string, fields: Record<string, string> | string): Promise<Response> =>
    fetch(`${world.issuer}/oauth/${path}`, { method: 'POST', body: new URLSearchParams(fields) })
  const errorOf = async (response: Response): Promise<unknown[]> => [
    response.status,
    ((await response.json()) as { readonly error: string }).error,
  ]

  it('accept an API key as client secret, in the header or the form', async () => {
    for (const auth of [openid.ClientSecretBasic(secret), openid.ClientSecretPost(secret)]) {
      const client = await clientWith(auth)
      const tokens = await openid.clientCredentialsGrant(client, { scope: 'kv:key:read' })
      assert.deepEqual([tokens.expires_in, tokens.scope], [900, 'kv:key:read'])
      const introspection = await openid.tokenIntrospection(client, tokens.access_token)
      assert.deepEqual(
        [introspection.active, introspection.sub, introspection.scope],
        [true, CLIENT_ID, 'kv:key:read'],
      )
      await openid.tokenRevocation(client, tokens.access_token)
      const afterRevocation = await openid.tokenIntrospection(client, tokens.access_token)
      assert.deepEqual({ ...afterRevocation }, { active: false })
    }
  })

  it('accept a client assertion signed by a key pair', async () => {
    const { publicKey, privateKey } = await generateKeyPair('EdDSA')
    const { x = '' } = await exportJWK(publicKey)
    const registeredKey = { kid: 'pair-1', bytes: new Uint8Array(Buffer.from(x, 'base64url')) }
    const createdMs = world.clock.wallMs()
    const rest = { label: '', scope: '', createdMs, expiresMs: 0, publicKey: registeredKey }
    unwrap(await node.credentials.create({ principal: CI, ...rest }, NOTE))
    const client = await clientWith(openid.PrivateKeyJwt({ key: privateKey, kid: 'pair-1' }))
    const { access_token: token } = await openid.clientCredentialsGrant(client)
    assert.equal((await openid.tokenIntrospection(client, token)).sub, CLIENT_ID)
  })

  it('issue tokens that oauth4webapi validates against the published keys', async () => {
    const options = { [oauth.allowInsecureRequests]: true }
    const url = new URL(world.issuer)
    const discovery = await oauth.discoveryRequest(url, { ...options, algorithm: 'oauth2' })
    const server = await oauth.processDiscoveryResponse(url, discovery)
    const client = { client_id: CLIENT_ID }
    const auth = oauth.ClientSecretBasic(secret)
    const response = await oauth.clientCredentialsGrantRequest(server, client, auth, {}, options)
    const { access_token } = await oauth.processClientCredentialsResponse(server, client, response)
    const headers = { authorization: `Bearer ${access_token}` }
    const request = new Request(world.issuer, { headers })
    const claims = await oauth.validateJwtAccessToken(server, request, world.issuer, options)
    assert.equal(claims.sub, CLIENT_ID)
  })

  it("exchange an external issuer's ID token for a refreshable session", async () => {
    const provider = await OidcIssuer.open()
    try {
      const { url: issuer } = provider
      const record = {
        issuer,
        audience: CLIENT,
        subjectClaim: 'sub',
        required: [],
        origins: [issuer],
      }
      unwrap(await node.issuers.put('corp', record, NOTE))
      const providerConfig = await openid.discovery(
        new URL(issuer),
        CLIENT,
        undefined,
        openid.None(),
        {
          execute: [openid.allowInsecureRequests],
        },
      )
      const verifier = openid.randomPKCECodeVerifier()
      const authorizationUrl = openid.buildAuthorizationUrl(providerConfig, {
        redirect_uri: 'http://127.0.0.1:9/callback',
        scope: 'openid',
        code_challenge: await openid.calculatePKCECodeChallenge(verifier),
        code_challenge_method: 'S256',
      })
      const callbackUrl = new URL(await provider.browse(authorizationUrl.href, 'ada'))
      const { id_token = '' } = await openid.authorizationCodeGrant(providerConfig, callbackUrl, {
        pkceCodeVerifier: verifier,
      })
      const publicClient = await clientWith(openid.None())
      const params = { subject_token: id_token, subject_token_type: `${TYPE}:id_token` }
      const tokens = await openid.genericGrantRequest(publicClient, EXCHANGE, params)
      const caller = await node.authenticate(tokens.access_token)
      assert.deepEqual(typeof caller === 'string' ? caller : caller.principal, {
        kind: 'federated',
        id: 'corp#ada',
      })
      const next = await openid.refreshTokenGrant(publicClient, tokens.refresh_token as string)
      assert.notEqual(next.refresh_token, tokens.refresh_token)
      // The ID token itself is not an access token.
      assert.equal(await node.authenticate(id_token), 'etcdserver: invalid auth token')
    } finally {
      provider.close()
    }
  })

  it('exchange a token only for a narrower one', async () => {
    const client = await clientWith(openid.ClientSecretBasic(secret))
    const { access_token } = await openid.clientCredentialsGrant(client, { scope: 'kv:*' })
    const params = { subject_token: access_token, subject_token_type: `${TYPE}:access_token` }
    const narrow = await openid.genericGrantRequest(client, EXCHANGE, {
      ...params,
      scope: 'kv:a:b',
    })
    assert.equal(narrow.scope, 'kv:a:b')
    const wide = openid.genericGrantRequest(client, EXCHANGE, { ...params, scope: 'other:a:b' })
    await assert.rejects(wide, { error: 'invalid_scope' })
  })

  it('do not support the password, authorization code and implicit grants', async () => {
    for (const grant of ['password', 'authorization_code', 'implicit', '__proto__']) {
      const response = await post('token', { grant_type: grant, username: 'a', password: 'b' })
      assert.deepEqual(await errorOf(response), [400, 'unsupported_grant_type'])
    }
    const { response_types_supported: types } = (await (
      await fetch(`${world.issuer}/.well-known/oauth-authorization-server`)
    ).json()) as { readonly response_types_supported: readonly string[] }
    assert.deepEqual(types, [])
  })

  it('give the same error for every failed authentication, and audit it', async () => {
    const grant = { grant_type: 'client_credentials' }
    const other = await newKey('')
    for (const clientAuth of [
      {},
      { client_id: CLIENT_ID },
      { client_secret: 'x' },
      { client_id: 'eve', client_secret: other },
    ]) {
      const response = await post('token', { ...grant, ...(clientAuth as Record<string, string>) })
      assert.match(response.headers.get('www-authenticate') ?? '', /Basic/)
      assert.deepEqual(await errorOf(response), [401, 'invalid_client'])
      const { action, principal, error, source } = world.events.at(-1) ?? {}
      assert.deepEqual([action, principal], ['iam:token:issue', undefined])
      assert.match(`${error} from ${source}`, /^the credential is invalid, .* from .*127\.0\.0\.1$/)
    }
    assert.deepEqual(await errorOf(await post('introspect', { token: 'x' })), [
      401,
      'invalid_client',
    ])
    assert.equal(world.events.at(-1)?.action, 'iam:token:introspect')
    const exchange = { grant_type: EXCHANGE, subject_token_type: `${TYPE}:access_token` }
    await post('token', { ...exchange, subject_token: 'eyJ.e30.x' })
    assert.equal(world.events.at(-1)?.action, 'iam:token:exchange')
  })

  it('rate limit failed logins and send Retry-After', async () => {
    const grant = { grant_type: 'client_credentials', client_id: 'mallory', client_secret: 'x' }
    for (let i = 0; i < 10; i++) assert.equal((await post('token', grant)).status, 401)
    const response = await post('token', grant)
    assert.equal(response.headers.get('retry-after'), '6')
    assert.deepEqual(await errorOf(response), [429, 'slow_down'])
    assert.equal((await post('token', { ...grant, client_id: 'eve' })).status, 401)
  })

  it('report unavailability, not an invalid client, when the policy is stale', async () => {
    const { policy } = world
    world.policy = { ...policy, isFresh: false }
    const staleServer = createServer(serve(oauthRoutes(world.node(1)), NOOP_LOG))
    world.policy = policy
    await new Promise<void>((done) => staleServer.listen(0, '127.0.0.1', done))
    try {
      const { port } = staleServer.address() as AddressInfo
      const body = new URLSearchParams({ client_secret: secret, token: secret })
      const url = `http://127.0.0.1:${port}/oauth/introspect`
      const response = await fetch(url, { method: 'POST', body })
      assert.deepEqual(await errorOf(response), [503, 'temporarily_unavailable'])
    } finally {
      staleServer.closeAllConnections()
      staleServer.close()
    }
  })

  it('forbid caching, framing and cross-origin access', async () => {
    const response = await post('token', 'grant_type=a&grant_type=b')
    assert.deepEqual(await errorOf(response), [400, 'invalid_request'])
    assert.equal(response.headers.get('cache-control'), 'no-store')
    assert.match(response.headers.get('content-security-policy') ?? '', /default-src 'none'/)
    assert.match(response.headers.get('strict-transport-security') ?? '', /max-age/)
    assert.equal(response.headers.get('access-control-allow-origin'), null)
    assert.equal((await fetch(`${world.issuer}/oauth/token`)).status, 405)
  })
})
