/** JWT verification resists the known attacks of RFC 8725. */

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { before, describe, it } from 'node:test'
import { generateKeyPair } from 'jose'
import type { AccessClaims } from '../../src/core/iam/token/claims.ts'
import {
  hasDuplicateKeys,
  MAX_TOKEN_LENGTH,
  type SigningKey,
  signAccessToken,
  signJwt,
  verifyAccessToken,
  verifyOwnJwt,
} from '../../src/formats/iam/jwt.ts'
import {
  type KeyPair,
  newKeyPair,
  newRootKey,
  openKeyPair,
  publicKeyOf,
} from '../../src/formats/iam/keys.ts'
import { secureRandomBytes } from '../../src/runtime/threads/system.ts'

const NOW = 1_800_000_000
const claims: AccessClaims = {
  iss: 'https://here',
  sub: 'user/ada',
  aud: 'https://here',
  exp: NOW + 900,
  iat: NOW,
  jti: 't1',
  client_id: 'user/ada',
}
/** The verifier's expected issuer and audience, and its current time. */
const verifierOptions = { issuer: 'https://here', audience: 'https://here', nowMs: NOW * 1000 }

describe('an access token', () => {
  const root = newRootKey(secureRandomBytes)
  let pair: KeyPair
  let signer: SigningKey
  before(async () => {
    pair = await newKeyPair(root, secureRandomBytes)
    signer = (await openKeyPair(pair, root)) as SigningKey
  })
  const lookup = async (kid: string) => (kid === pair.kid ? publicKeyOf(pair.publicX) : undefined)
  const read = (token: string, overrides: Partial<typeof verifierOptions> = {}) =>
    verifyAccessToken(token, lookup, { ...verifierOptions, ...overrides })
  const faultOf = async (token: string, overrides: Partial<typeof verifierOptions> = {}) => {
    const result = await read(token, overrides)
    return result.ok ? 'none' : result.fault
  }
  const encodeSegment = (value: object | string): string =>
    Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString('base64url')

  it('round-trips its claims', async () => {
    assert.deepEqual(await read(await signAccessToken(claims, signer)), { ok: true, claims })
  })

  it('cannot choose its algorithm: none, HMAC with the public key, or another key type', async () => {
    const body = encodeSegment(claims)
    for (const alg of ['none', 'None', '']) {
      const token = `${encodeSegment({ alg, typ: 'at+jwt', kid: pair.kid })}.${body}.`
      assert.match(await faultOf(token), /forged|malformed/, alg)
    }
    const head = encodeSegment({ alg: 'HS256', typ: 'at+jwt', kid: pair.kid })
    const secrets = [pair.publicX, Buffer.from(pair.publicX, 'base64url')]
    for (const secret of secrets) {
      const mac = createHmac('sha256', secret).update(`${head}.${body}`).digest('base64url')
      assert.equal(await faultOf(`${head}.${body}.${mac}`), 'forged')
    }
    const { privateKey } = await generateKeyPair('ES256')
    const other = { kid: pair.kid, key: privateKey, algorithm: 'ES256' }
    assert.equal(await faultOf(await signAccessToken(claims, other)), 'forged')
  })

  it('needs a known key, a well-formed key ID and no critical headers', async () => {
    const attackerPair = await newKeyPair(root, secureRandomBytes)
    const { key } = (await openKeyPair(attackerPair, root)) as SigningKey
    assert.equal(await faultOf(await signAccessToken(claims, { ...signer, key })), 'forged')
    assert.equal(
      await faultOf(await signAccessToken(claims, { ...signer, kid: 'other' })),
      'unknown-key',
    )
    for (const kid of ['../key', "a' or 1", 'a/b', 'k'.repeat(129), '']) {
      assert.equal(
        await faultOf(await signAccessToken(claims, { ...signer, kid })),
        'malformed',
        kid,
      )
    }
    const critical = { alg: 'EdDSA', typ: 'at+jwt', kid: pair.kid, crit: ['new'], new: 1 }
    assert.equal(
      await faultOf(`${encodeSegment(critical)}.${encodeSegment(claims)}.AAAA`),
      'malformed',
    )
  })

  it('needs the right type, issuer, audience, claims, size and syntax', async () => {
    assert.equal(await faultOf(await signJwt(claims, 'JWT', signer)), 'invalid-claims')
    for (const name of ['iss', 'aud', 'exp', 'iat', 'jti', 'sub', 'client_id']) {
      const { [name as 'iss']: _, ...rest } = claims
      assert.equal(await faultOf(await signJwt(rest, 'at+jwt', signer)), 'invalid-claims', name)
    }
    const token = await signAccessToken(claims, signer)
    assert.equal(await faultOf(token, { issuer: 'https://here/' }), 'invalid-claims')
    assert.equal(await faultOf(token, { audience: 'https://there' }), 'invalid-claims')
    const twoAudiences = { ...claims, aud: ['https://here', 'https://there'] }
    assert.equal(await faultOf(await signJwt(twoAudiences, 'at+jwt', signer)), 'invalid-claims')
    assert.equal(await faultOf('e'.repeat(MAX_TOKEN_LENGTH + 1)), 'malformed')
    const duplicated = JSON.stringify(claims).replace('{', '{"sub":"user/root",')
    const [head, , signature] = token.split('.')
    const text = `${head}.${encodeSegment(duplicated)}`
    const signed = await crypto.subtle.sign('Ed25519', signer.key, Buffer.from(text))
    assert.equal(await faultOf(`${text}.${Buffer.from(signed).toString('base64url')}`), 'malformed')
    // Without a valid signature, the payload is not looked at.
    assert.equal(await faultOf(`${text}.${signature}`), 'forged')
    for (const junk of ['', '.', '..', 'a.b.c', 'eyJ', `${token}.x`]) {
      assert.equal(await faultOf(junk), 'malformed', junk)
    }
  })

  it('tolerates 30 s of clock skew and no more', async () => {
    const token = await signAccessToken(claims, signer)
    const faultAt = (seconds: number) => faultOf(token, { nowMs: (NOW + seconds) * 1000 })
    assert.deepEqual([await faultAt(929), await faultAt(931)], ['none', 'expired'])
    assert.deepEqual([await faultAt(-29), await faultAt(-31)], ['none', 'invalid-claims'])
  })

  it('is signed by a key that only the root key decrypts', async () => {
    assert.equal(await openKeyPair(pair, newRootKey(secureRandomBytes)), undefined)
    assert.equal(await openKeyPair({ ...pair, kid: 'other' }, root), undefined)
  })

  it('cannot be replaced by an ID token', async () => {
    const token = await signJwt({ ...claims, nonce: 'n' }, 'JWT', signer)
    assert.equal(await faultOf(token), 'invalid-claims')
    const expected = { ...verifierOptions, type: undefined, claims: ['sub'] }
    assert.ok((await verifyOwnJwt(token, lookup, expected)).ok)
  })
})

describe('duplicate JSON keys', () => {
  it('are detected at any depth and with any escaping', () => {
    for (const duplicated of [
      '{"a":1,"a":2}',
      '[{"b":{"a":1 , "\\u0061" : 2}}]',
      '{"a":{},"b":[],"a":0}',
    ]) {
      assert.ok(hasDuplicateKeys(duplicated), duplicated)
    }
    for (const valid of [
      '{"a":{"a":1},"b":["a","a"]}',
      '[{"a":1},{"a":1}]',
      '{"a":"a","b":"\\"a\\":"}',
    ]) {
      assert.ok(!hasDuplicateKeys(valid), valid)
    }
  })
})
