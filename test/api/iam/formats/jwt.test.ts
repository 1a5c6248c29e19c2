/** Tokens that are not what they say: each way in which readers elsewhere were led astray. */

import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { before, describe, it } from 'node:test'
import { generateKeyPair } from 'jose'
import { readAccess, signAccess } from '../../../../src/api/iam/formats/tokens/access-token.ts'
import {
  readJwt,
  type SigningKey,
  signJwt,
  TOKEN_MAX,
} from '../../../../src/api/iam/formats/tokens/jwt.ts'
import { newRootKey } from '../../../../src/api/iam/formats/tokens/root-key.ts'
import {
  type KeyPair,
  newKeyPair,
  openKeyPair,
  publicKeyOf,
} from '../../../../src/api/iam/formats/tokens/signing-key.ts'
import { hasTwinKeys } from '../../../../src/api/iam/formats/tokens/twin-keys.ts'
import type { AccessClaims } from '../../../../src/core/iam/token/claims.ts'
import { secureRandomBytes } from '../../../../src/runtime/threads/real-clock.ts'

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
const here = { issuer: 'https://here', audience: 'https://here', nowMs: NOW * 1000 }

describe('an access token', () => {
  const root = newRootKey(secureRandomBytes)
  let pair: KeyPair
  let signer: SigningKey
  before(async () => {
    pair = await newKeyPair(root, secureRandomBytes)
    signer = (await openKeyPair(pair, root)) as SigningKey
  })
  const lookup = async (kid: string) => (kid === pair.kid ? publicKeyOf(pair.publicX) : undefined)
  const read = (token: string, at: Partial<typeof here> = {}) =>
    readAccess(token, lookup, { ...here, ...at })
  const faultOf = async (token: string, at: Partial<typeof here> = {}) => {
    const result = await read(token, at)
    return result.ok ? 'none' : result.fault
  }
  const part = (value: object | string): string =>
    Buffer.from(typeof value === 'string' ? value : JSON.stringify(value)).toString('base64url')

  it('is read as it was written', async () => {
    assert.deepEqual(await read(await signAccess(claims, signer)), { ok: true, claims })
  })

  it('security 1: chooses no algorithm: none, a secret made of the public key, or another sort of key', async () => {
    const body = part(claims)
    for (const alg of ['none', 'None', '']) {
      const token = `${part({ alg, typ: 'at+jwt', kid: pair.kid })}.${body}.`
      assert.match(await faultOf(token), /forged|malformed/, alg)
    }
    const head = part({ alg: 'HS256', typ: 'at+jwt', kid: pair.kid })
    const secrets = [pair.publicX, Buffer.from(pair.publicX, 'base64url')]
    for (const secret of secrets) {
      const mac = createHmac('sha256', secret).update(`${head}.${body}`).digest('base64url')
      assert.equal(await faultOf(`${head}.${body}.${mac}`), 'forged')
    }
    const { privateKey } = await generateKeyPair('ES256')
    const other = { kid: pair.kid, key: privateKey, algorithm: 'ES256' }
    assert.equal(await faultOf(await signAccess(claims, other)), 'forged')
  })

  it('security 2: brings no key and no address along; its key name is a name', async () => {
    const evil = await newKeyPair(root, secureRandomBytes)
    const { key } = (await openKeyPair(evil, root)) as SigningKey
    assert.equal(await faultOf(await signAccess(claims, { ...signer, key })), 'forged')
    assert.equal(
      await faultOf(await signAccess(claims, { ...signer, kid: 'other' })),
      'unknown-key',
    )
    for (const kid of ['../key', "a' or 1", 'a/b', 'k'.repeat(129), '']) {
      assert.equal(await faultOf(await signAccess(claims, { ...signer, kid })), 'malformed', kid)
    }
    const critical = { alg: 'EdDSA', typ: 'at+jwt', kid: pair.kid, crit: ['new'], new: 1 }
    assert.equal(await faultOf(`${part(critical)}.${part(claims)}.AAAA`), 'malformed')
  })

  it('security 3: must be of its type, by and for the right one, whole, small and plain', async () => {
    assert.equal(await faultOf(await signJwt(claims, 'JWT', signer)), 'unfit')
    for (const name of ['iss', 'aud', 'exp', 'iat', 'jti', 'sub', 'client_id']) {
      const { [name as 'iss']: _, ...rest } = claims
      assert.equal(await faultOf(await signJwt(rest, 'at+jwt', signer)), 'unfit', name)
    }
    const token = await signAccess(claims, signer)
    assert.equal(await faultOf(token, { issuer: 'https://here/' }), 'unfit')
    assert.equal(await faultOf(token, { audience: 'https://there' }), 'unfit')
    const both = { ...claims, aud: ['https://here', 'https://there'] }
    assert.equal(await faultOf(await signJwt(both, 'at+jwt', signer)), 'unfit')
    assert.equal(await faultOf('e'.repeat(TOKEN_MAX + 1)), 'malformed')
    const twins = JSON.stringify(claims).replace('{', '{"sub":"user/root",')
    const [head, , signature] = token.split('.')
    assert.equal(await faultOf(`${head}.${part(twins)}.${signature}`), 'malformed')
    for (const junk of ['', '.', '..', 'a.b.c', 'eyJ', `${token}.x`]) {
      assert.equal(await faultOf(junk), 'malformed', junk)
    }
  })

  it('security 4: half a minute between clocks is no fault, more is', async () => {
    const token = await signAccess(claims, signer)
    const at = (seconds: number) => faultOf(token, { nowMs: (NOW + seconds) * 1000 })
    assert.deepEqual([await at(929), await at(931)], ['none', 'expired'])
    assert.deepEqual([await at(-29), await at(-31)], ['none', 'unfit'])
  })

  it('security 5: is signed by a key that only the root key opens', async () => {
    assert.equal(await openKeyPair(pair, newRootKey(secureRandomBytes)), undefined)
    assert.equal(await openKeyPair({ ...pair, kid: 'other' }, root), undefined)
  })

  it('an ID token is no access token, and one without a type may be an ID token', async () => {
    const token = await signJwt({ ...claims, nonce: 'n' }, 'JWT', signer)
    assert.equal(await faultOf(token), 'unfit')
    const expected = { ...here, type: undefined, claims: ['sub'] }
    assert.ok((await readJwt(token, lookup, expected)).ok)
  })
})

describe('twin keys', () => {
  it('are found in any object, however they are written', () => {
    for (const twins of [
      '{"a":1,"a":2}',
      '[{"b":{"a":1 , "\\u0061" : 2}}]',
      '{"a":{},"b":[],"a":0}',
    ]) {
      assert.ok(hasTwinKeys(twins), twins)
    }
    for (const fine of [
      '{"a":{"a":1},"b":["a","a"]}',
      '[{"a":1},{"a":1}]',
      '{"a":"a","b":"\\"a\\":"}',
    ]) {
      assert.ok(!hasTwinKeys(fine), fine)
    }
  })
})
