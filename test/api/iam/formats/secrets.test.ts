/** API keys, refresh tokens and the root key: what is kept tells nothing, and what is changed is refused. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  apiKeyParts,
  isSameHash,
  newApiKey,
} from '../../../../src/api/iam/formats/tokens/api-key.ts'
import { readRefresh, writeRefresh } from '../../../../src/api/iam/formats/tokens/refresh-token.ts'
import {
  keyOfSecret,
  newRootKey,
  seal,
  secretName,
  unseal,
} from '../../../../src/api/iam/formats/tokens/root-key.ts'
import { secureRandomBytes } from '../../../../src/runtime/threads/real-clock.ts'

const SESSION = 'ab'.repeat(16)

describe('security 25, 29: an API key', () => {
  const made = newApiKey(secureRandomBytes)
  it('is known by the hash of its secret, which says nothing of it', () => {
    const parts = apiKeyParts(made.text)
    assert.deepEqual(parts, { id: made.id, hash: made.hash })
    assert.ok(isSameHash(made.hash, made.hash))
    assert.ok(!isSameHash(made.hash, newApiKey(secureRandomBytes).hash))
  })
  it('that does not exist is compared all the same, and never right', () => {
    assert.ok(!isSameHash(made.hash, undefined))
    assert.ok(!isSameHash(new Uint8Array(32), undefined))
  })
  it('mistyped anywhere is none', () => {
    for (let i = 0; i < made.text.length; i++) {
      const other = made.text[i] === 'a' ? 'b' : 'a'
      assert.equal(apiKeyParts(made.text.slice(0, i) + other + made.text.slice(i + 1)), undefined)
    }
  })
})

describe('a refresh token', () => {
  const root = newRootKey(secureRandomBytes)
  const token = { session: SESSION, generation: 7 }
  it('is the same whenever it is written, and read by the same root key alone', () => {
    const text = writeRefresh(token, root)
    assert.equal(writeRefresh(token, root), text)
    assert.deepEqual(readRefresh(text, root), token)
    assert.equal(readRefresh(text, newRootKey(secureRandomBytes)), undefined)
  })
  it('of another generation or session cannot be made from it', () => {
    const text = writeRefresh(token, root)
    assert.equal(readRefresh(text.replace('_7_', '_8_'), root), undefined)
    assert.equal(readRefresh(text.replace(SESSION, 'cd'.repeat(16)), root), undefined)
    assert.equal(readRefresh('', root), undefined)
  })
})

describe('security 5: the root key', () => {
  const root = newRootKey(secureRandomBytes)
  it('opens under the secret that sealed it, for what it was sealed', () => {
    const sealed = seal(root, keyOfSecret('current'), 'root', secureRandomBytes)
    assert.deepEqual(unseal(sealed, keyOfSecret('current'), 'root'), root)
    assert.equal(unseal(sealed, keyOfSecret('next'), 'root'), undefined)
    assert.equal(unseal(sealed, keyOfSecret('current'), 'other'), undefined)
    const changed = sealed.with(-1, (sealed.at(-1) as number) ^ 1)
    assert.equal(unseal(changed, keyOfSecret('current'), 'root'), undefined)
    assert.equal(unseal(new Uint8Array(3), keyOfSecret('current'), 'root'), undefined)
  })
  it('secrets have names that differ', () => {
    assert.notEqual(secretName('current'), secretName('next'))
  })
})
