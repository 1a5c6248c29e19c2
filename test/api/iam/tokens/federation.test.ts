/** External issuers: SSRF protection, ID token verification and key set caching. */

import assert from 'node:assert/strict'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { exportJWK, generateKeyPair, type JWK } from 'jose'
import { Federation } from '../../../../src/api/iam/tokens/federation.ts'
import { FetchError, fetchJson, isForbidden } from '../../../../src/api/iam/tokens/guarded-fetch.ts'
import { TokenCache } from '../../../../src/core/iam/token/cache.ts'
import type { IssuerRecord } from '../../../../src/core/iam/token/records.ts'
import { type SigningKey, signJwt } from '../../../../src/formats/iam/jwt.ts'
import { ManualClock, reasonOf, unwrap } from '../../../support/token-cluster.ts'

describe('fetching from an external issuer', { timeout: 60_000 }, () => {
  let server: Server
  let origin: string
  let respond: RequestListener = (_request, response) => response.end('{"a":1}')
  before(async () => {
    server = createServer((request, response) => respond(request, response))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  after(() => server.close())
  const assertRejected = (url: string, origins: readonly string[] = []): Promise<void> =>
    assert.rejects(fetchJson(url, origins), FetchError, url)

  it('forbids loopback, private and cloud metadata addresses in any notation', () => {
    const privateV4 = [
      '127.0.0.1',
      '10.1.2.3',
      '192.168.0.1',
      '172.31.0.1',
      '0.0.0.0',
      '100.64.0.1',
    ]
    const privateV6 = [
      '::1',
      '::',
      'fd12::1',
      '::ffff:127.0.0.1',
      '::ffff:a01:203',
      '64:ff9b::a01:203',
    ]
    for (const address of [...privateV4, ...privateV6]) {
      assert.ok(isForbidden(address, false), address)
      assert.ok(!isForbidden(address, true), address)
    }
    const metadata = ['169.254.169.254', '::ffff:169.254.169.254', 'fe80::1', 'fd00:ec2::254']
    for (const address of metadata) assert.ok(isForbidden(address, true), address)
    for (const address of ['1.1.1.1', '8.8.8.8', '2606:4700::1111', '172.32.0.1']) {
      assert.ok(!isForbidden(address, false), address)
    }
  })
  it('rejects plain HTTP and hosts that resolve to private addresses', async () => {
    await assertRejected(origin)
    await assertRejected('http://example.com', ['http://example.com'])
    await assertRejected('ftp://127.0.0.1')
    await assertRejected('nonsense')
    for (const host of [
      'localhost',
      '127.0.0.1',
      '2130706433',
      '0x7f.1',
      '[::1]',
      '[::ffff:7f00:1]',
    ]) {
      await assertRejected(`https://${host}:1/`)
    }
    await assertRejected('https://169.254.169.254/', ['https://169.254.169.254'])
  })
  it('reaches an allowed origin, without redirects or oversized responses', async () => {
    assert.deepEqual(await fetchJson(origin, [origin]), { a: 1 })
    respond = (_request, response) => response.writeHead(307, { location: `${origin}/x` }).end()
    await assertRejected(origin, [origin])
    respond = (_request, response) => response.end(`"${'x'.repeat(300_000)}"`)
    await assertRejected(origin, [origin])
  })
  it('fails, and does not hang, if the provider switches protocols', async () => {
    respond = ({ socket }) =>
      socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n')
    await assertRejected(origin, [origin])
  })
})

describe('a token of an external issuer', () => {
  const ISSUER = 'https://login.corp'
  const record: IssuerRecord = {
    issuer: ISSUER,
    audience: 'plasma',
    subjectClaim: 'sub',
    required: [{ claim: 'groups', values: ['staff'] }],
    origins: [],
  }
  const clock = new ManualClock()
  const cache = new TokenCache()
  const pages = new Map<string, unknown>()
  const fetched: string[] = []
  const fetch = async (url: string): Promise<unknown> => {
    fetched.push(url)
    if (!pages.has(url)) throw new FetchError('gone')
    return pages.get(url)
  }
  const federation = new Federation({ cache, clock, fetch, catchUp: async () => true })
  const keyPair = async (kid: string, algorithm: string): Promise<[SigningKey, JWK]> => {
    const { privateKey, publicKey } = await generateKeyPair(algorithm)
    const jwk = { ...(await exportJWK(publicKey)), kid, alg: algorithm, use: 'sig' }
    return [{ kid, key: privateKey, algorithm }, jwk]
  }
  let signer: SigningKey
  const token = (overrides: object = {}, signingKey = signer): Promise<string> => {
    const iat = Math.floor(clock.wallMs() / 1000)
    const claims = { iss: ISSUER, aud: 'plasma', sub: 'u1', iat, exp: iat + 60, groups: ['staff'] }
    return signJwt({ ...claims, ...overrides }, 'JWT', signingKey)
  }
  before(async () => {
    const [key, jwk] = await keyPair('k1', 'RS256')
    signer = key
    cache.apply({ kind: 'issuer', id: 'corp', record })
    const keys = 'https://keys.corp/set'
    pages.set(`${ISSUER}/.well-known/openid-configuration`, { issuer: ISSUER, jwks_uri: keys })
    pages.set(keys, { keys: [jwk, { kty: 'oct', k: 'c2VjcmV0', kid: 'k2' }] })
  })

  it('is rejected if the issuer is replaced while the token is being verified', async (t) => {
    const login = federation.authenticate(await token())
    cache.apply({ kind: 'issuer', id: 'corp', record: { ...record, issuer: 'https://other.corp' } })
    t.after(() => cache.apply({ kind: 'issuer', id: 'corp', record }))
    assert.equal(reasonOf(await login), 'denied')
  })

  it('maps to a principal of that issuer only if its claims match', async () => {
    const principal = { kind: 'federated', id: 'corp#u1' }
    assert.deepEqual(unwrap(await federation.authenticate(await token())), principal)
    const wrong = [{ iss: `${ISSUER}/` }, { aud: 'other' }, { groups: ['guests'] }, { sub: '' }]
    for (const overrides of [...wrong, { groups: undefined }, { exp: 1 }]) {
      assert.equal(
        reasonOf(await federation.authenticate(await token(overrides))),
        'denied',
        JSON.stringify(overrides),
      )
    }
    assert.equal(fetched.length, 2)
  })
  it('is verified with the cached keys after an edit of its issuer', async () => {
    const before = fetched.length
    cache.apply({ kind: 'issuer', id: 'corp', record: { ...record } })
    assert.equal(reasonOf(await federation.authenticate(await token())), 'done')
    assert.equal(fetched.length, before)
  })
  it('is accepted if its issuer was just registered on another node', async () => {
    const staleCache = new TokenCache()
    const catchUp = async () => staleCache.apply({ kind: 'issuer', id: 'corp', record })
    const staleNode = new Federation({
      cache: staleCache,
      clock,
      fetch: async (url) => pages.get(url),
      catchUp,
    })
    assert.equal(unwrap(await staleNode.authenticate(await token())).id, 'corp#u1')
  })
  it('is not rejected by a node that does not know its issuer and cannot catch up', async () => {
    const fetch = async (url: string) => pages.get(url)
    const cutOff = new Federation({
      cache: new TokenCache(),
      clock,
      fetch,
      catchUp: async () => false,
    })
    assert.equal(reasonOf(await cutOff.authenticate(await token())), 'unavailable')
  })
  it('with an unknown key causes one fetch per 30 s and evicts no cached key', async () => {
    const [unknownKey] = await keyPair('k9', 'RS256')
    for (let i = 0; i < 5; i++)
      assert.ok(!(await federation.authenticate(await token({}, unknownKey))).ok)
    assert.equal(fetched.length, 2)
    clock.advance(30_000)
    pages.clear()
    const attempts = [token({}, unknownKey), token({}, unknownKey), token()].map(async (pending) =>
      federation.authenticate(await pending),
    )
    assert.deepEqual((await Promise.all(attempts)).map(reasonOf), [
      'unavailable',
      'unavailable',
      'done',
    ])
    assert.equal(fetched.length, 3)
  })
  it('is accepted for a limited time while its issuer is unreachable', async () => {
    clock.advance(3_600_000)
    assert.equal(reasonOf(await federation.authenticate(await token())), 'done')
    clock.advance(86_400_000)
    assert.equal(reasonOf(await federation.authenticate(await token())), 'unavailable')
  })
})
