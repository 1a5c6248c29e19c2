/** Outside issuers: where a node lets itself be sent, how often, and whom it believes. */

import assert from 'node:assert/strict'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { exportJWK, generateKeyPair, type JWK } from 'jose'
import { type SigningKey, signJwt } from '../../../../src/api/iam/formats/tokens/jwt.ts'
import { isForbidden } from '../../../../src/api/iam/tokens/outside/forbidden-addresses.ts'
import { FetchRefused, fetchJson } from '../../../../src/api/iam/tokens/outside/guarded-fetch.ts'
import { Guests } from '../../../../src/api/iam/tokens/outside/guests.ts'
import { TokenBook } from '../../../../src/core/iam/token/book.ts'
import type { IssuerRecord } from '../../../../src/core/iam/token/records.ts'
import { MovedClock, must, why } from '../../../support/token-world.ts'

describe('security 11: an address from outside', { timeout: 60_000 }, () => {
  let server: Server
  let origin: string
  let answer: RequestListener = (_request, response) => response.end('{"a":1}')
  before(async () => {
    server = createServer((request, response) => answer(request, response))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  after(() => server.close())
  const refused = (url: string, origins: readonly string[] = []): Promise<void> =>
    assert.rejects(fetchJson(url, origins), FetchRefused, url)

  it('is none of this machine, of its network, or of its cloud, however it is written', () => {
    const inside = ['127.0.0.1', '10.1.2.3', '192.168.0.1', '172.31.0.1', '0.0.0.0', '100.64.0.1']
    const six = ['::1', '::', 'fd12::1', '::ffff:127.0.0.1', '::ffff:a01:203', '64:ff9b::a01:203']
    for (const address of [...inside, ...six]) {
      assert.ok(isForbidden(address, false), address)
      assert.ok(!isForbidden(address, true), address)
    }
    const metadata = ['169.254.169.254', '::ffff:169.254.169.254', 'fe80::1', 'fd00:ec2::254']
    for (const address of metadata) assert.ok(isForbidden(address, true), address)
    for (const address of ['1.1.1.1', '8.8.8.8', '2606:4700::1111', '172.32.0.1']) {
      assert.ok(!isForbidden(address, false), address)
    }
  })
  it('is not asked in plain text, nor under a name or number that leads inside', async () => {
    await refused(origin)
    await refused('http://example.com', ['http://example.com'])
    await refused('ftp://127.0.0.1')
    await refused('nonsense')
    for (const host of [
      'localhost',
      '127.0.0.1',
      '2130706433',
      '0x7f.1',
      '[::1]',
      '[::ffff:7f00:1]',
    ]) {
      await refused(`https://${host}:1/`)
    }
    await refused('https://169.254.169.254/', ['https://169.254.169.254'])
  })
  it('is asked if an administrator opened it, and sends nobody on', async () => {
    assert.deepEqual(await fetchJson(origin, [origin]), { a: 1 })
    answer = (_request, response) => response.writeHead(307, { location: `${origin}/x` }).end()
    await refused(origin, [origin])
    answer = (_request, response) => response.end(`"${'x'.repeat(300_000)}"`)
    await refused(origin, [origin])
  })
})

describe('a token of an outside issuer', () => {
  const ISSUER = 'https://login.corp'
  const record: IssuerRecord = {
    issuer: ISSUER,
    audience: 'plasma',
    subjectClaim: 'sub',
    required: [{ claim: 'groups', values: ['staff'] }],
    origins: [],
  }
  const clock = new MovedClock()
  const book = new TokenBook()
  const pages = new Map<string, unknown>()
  const asked: string[] = []
  const fetch = async (url: string): Promise<unknown> => {
    asked.push(url)
    if (!pages.has(url)) throw new FetchRefused('gone')
    return pages.get(url)
  }
  const guests = new Guests({ book, clock, fetch, catchUp: async () => true })
  const keyPair = async (kid: string, algorithm: string): Promise<[SigningKey, JWK]> => {
    const { privateKey, publicKey } = await generateKeyPair(algorithm)
    const jwk = { ...(await exportJWK(publicKey)), kid, alg: algorithm, use: 'sig' }
    return [{ kid, key: privateKey, algorithm }, jwk]
  }
  let signer: SigningKey
  const token = (more: object = {}, by = signer): Promise<string> => {
    const iat = Math.floor(clock.wallMs() / 1000)
    const claims = { iss: ISSUER, aud: 'plasma', sub: 'u1', iat, exp: iat + 60, groups: ['staff'] }
    return signJwt({ ...claims, ...more }, 'JWT', by)
  }
  before(async () => {
    const [key, jwk] = await keyPair('k1', 'RS256')
    signer = key
    book.take({ of: 'issuer', id: 'corp', now: record })
    const keys = 'https://keys.corp/set'
    pages.set(`${ISSUER}/.well-known/openid-configuration`, { issuer: ISSUER, jwks_uri: keys })
    pages.set(keys, { keys: [jwk, { kty: 'oct', k: 'c2VjcmV0', kid: 'k2' }] })
  })

  it('security 12: names somebody of that issuer, and nobody else', async () => {
    const guest = { kind: 'federated', id: 'corp#u1' }
    assert.deepEqual(must(await guests.known(await token())), guest)
    const wrong = [{ iss: `${ISSUER}/` }, { aud: 'other' }, { groups: ['guests'] }, { sub: '' }]
    for (const more of [...wrong, { groups: undefined }, { exp: 1 }]) {
      assert.equal(why(await guests.known(await token(more))), 'denied', JSON.stringify(more))
    }
    assert.equal(asked.length, 2)
  })
  it('is believed though another node was told of its issuer only a moment ago', async () => {
    const behind = new TokenBook()
    const catchUp = async () => behind.take({ of: 'issuer', id: 'corp', now: record })
    const late = new Guests({ book: behind, clock, fetch: async (url) => pages.get(url), catchUp })
    assert.equal(must(await late.known(await token())).id, 'corp#u1')
  })
  it('security 10: with a key that nobody knows causes one look in half a minute, and no key is lost by it', async () => {
    const [stranger] = await keyPair('k9', 'RS256')
    for (let i = 0; i < 5; i++) assert.ok(!(await guests.known(await token({}, stranger))).ok)
    assert.equal(asked.length, 2)
    clock.pass(30_000)
    pages.clear()
    const many = [token({}, stranger), token({}, stranger), token()].map(async (it) =>
      guests.known(await it),
    )
    assert.deepEqual((await Promise.all(many)).map(why), ['denied', 'denied', 'done'])
    assert.equal(asked.length, 3)
  })
  it('security 10: is believed while its issuer cannot be reached, but not for ever', async () => {
    clock.pass(3_600_000)
    assert.equal(why(await guests.known(await token())), 'done')
    clock.pass(86_400_000)
    assert.equal(why(await guests.known(await token())), 'denied')
  })
})
