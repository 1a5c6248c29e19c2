/** What holds for tokens whoever signs them: exchange, revocation, the clock, the life of keys, key sets of others. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { TokenBook } from '../../../../src/core/iam/token/book.ts'
import {
  ACTORS_MAX,
  type AccessClaims,
  narrow,
  principalIn,
  subjectOf,
} from '../../../../src/core/iam/token/claims.ts'
import { KEY_LIFE, keysDue } from '../../../../src/core/iam/token/key-life.ts'
import {
  FETCH_GAP_MS,
  FRESH_MS,
  keySetDue,
  STALE_MAX_MS,
} from '../../../../src/core/iam/token/key-set-cache.ts'
import type { TokenChange } from '../../../../src/core/iam/token/records.ts'
import { isVoid } from '../../../../src/core/iam/token/revocation.ts'

const claims: AccessClaims = {
  iss: 'here',
  sub: 'user/ada',
  aud: 'here',
  exp: 2_000,
  iat: 1_000,
  jti: 't1',
  client_id: 'user/ada',
}

describe('security 8: an exchanged token', () => {
  it('reaches no further, lasts no longer and names who uses it', () => {
    const scoped = { ...claims, scope: 'a:b:*' }
    assert.deepEqual(narrow(scoped, { scope: 'a:b:c', actor: 'service-account/ci' }), {
      ok: true,
      scope: 'a:b:c',
      act: { sub: 'service-account/ci' },
      exp: 2_000,
    })
    assert.deepEqual(narrow(scoped, { scope: 'a:*', actor: undefined }), {
      ok: false,
      why: 'wider',
    })
    const same = narrow(scoped, { scope: '', actor: undefined })
    assert.equal(same.ok && same.scope, 'a:b:*')
  })
  it('is not passed on for ever', () => {
    let act: AccessClaims['act']
    for (let i = 0; i < ACTORS_MAX; i++) {
      const next = narrow({ ...claims, ...(act && { act }) }, { scope: '', actor: `user/${i}` })
      assert.ok(next.ok)
      act = next.act
    }
    const last = narrow({ ...claims, ...(act && { act }) }, { scope: '', actor: 'user/x' })
    assert.deepEqual(last, { ok: false, why: 'too-many-actors' })
  })
})

describe('a subject', () => {
  it('is a kind and an id; a group holds no token', () => {
    const ref = { kind: 'federated', id: 'corp/a/b' } as const
    assert.deepEqual(principalIn(subjectOf(ref)), ref)
    for (const wrong of ['group/all', 'user/', 'user', '/x', '']) {
      assert.equal(principalIn(wrong), undefined)
    }
  })
})

describe('security 6: revocation', () => {
  const bookOf = (...changes: readonly TokenChange[]): TokenBook => {
    const book = new TokenBook()
    for (const change of changes) book.take(change)
    return book
  }
  const cut = (id: string, untilMs: number): TokenChange => ({ of: 'cut', id, now: { untilMs } })

  it('takes back one token, a session, or all before a moment', () => {
    const now = { untilMs: 0 }
    assert.ok(!isVoid(bookOf(), claims))
    assert.ok(isVoid(bookOf({ of: 'revoked', id: 't1', now }), claims))
    const session = bookOf({ of: 'revoked', id: 's1', now })
    assert.ok(!isVoid(session, claims))
    assert.ok(isVoid(session, { ...claims, sid: 's1' }))
    assert.ok(isVoid(bookOf(cut('user/ada', 1_000_000)), claims))
    assert.ok(!isVoid(bookOf(cut('user/ada', 1_000_999)), { ...claims, cuts: [1_000_999] }))
    assert.ok(!isVoid(bookOf(cut('user/bob', 1_000_999)), claims))
  })
  it('of one who acts for another ends that too', () => {
    const act = { sub: 'user/bob', act: { sub: 'user/eve' } }
    assert.ok(isVoid(bookOf(cut('user/eve', 5_000_000)), { ...claims, act }))
  })
  it('holds while all records come anew', () => {
    const book = bookOf({ of: 'revoked', id: 't1', now: { untilMs: 0 } })
    book.renew()
    assert.ok(isVoid(book, claims))
    book.renewed()
    assert.ok(!isVoid(book, claims))
  })
  it('of an issuer ends all whom it vouched for', () => {
    const eve = { kind: 'federated', id: 'corp#eve' } as const
    const now = { issuer: 'x', audience: 'y', subjectClaim: 'sub', required: [], origins: [] }
    assert.ok(!bookOf().vouchesFor(eve))
    assert.ok(bookOf({ of: 'issuer', id: 'corp', now }).vouchesFor(eve))
    assert.ok(bookOf().vouchesFor({ kind: 'user', id: 'corp#eve' }))
  })
  it('is forgotten when its record is', () => {
    const book = bookOf({ of: 'revoked', id: 't1', now: { untilMs: 0 } }, cut('user/ada', 9e9))
    book.take({ of: 'revoked', id: 't1', now: undefined })
    book.take({ of: 'cut', id: 'user/ada', now: undefined })
    assert.ok(!isVoid(book, claims))
  })
})

describe('security 5: signing keys', () => {
  const { periodMs, keptMs, tokenMs } = KEY_LIFE
  const first = { kid: 'a', signsFromMs: 1_000 }

  it('the first signs at once', () => {
    const due = keysDue([], 1_000)
    assert.deepEqual(due, { signer: undefined, over: [], makeFromMs: 1_000 })
    assert.equal(keysDue([first], 1_000).signer, first)
    assert.equal(keysDue([first], 1_000).makeFromMs, undefined)
  })
  it('the next is published long before it signs', () => {
    const nowMs = 1_000 + periodMs - 2 * keptMs
    const { signer, makeFromMs } = keysDue([first], nowMs)
    assert.equal(signer, first)
    assert.ok((makeFromMs as number) >= nowMs + keptMs)
    const next = { kid: 'b', signsFromMs: makeFromMs as number }
    assert.deepEqual(keysDue([first, next], nowMs), {
      signer: first,
      over: [],
      makeFromMs: undefined,
    })
    assert.equal(keysDue([next, first], next.signsFromMs).signer, next)
  })
  it('K4 a key dated far ahead does not hold up rotation', () => {
    const stray = { kid: 'b', signsFromMs: 100 * periodMs }
    assert.notEqual(keysDue([first, stray], 1_000 + periodMs).makeFromMs, undefined)
  })
  it('the old stays until its last token is over', () => {
    const next = { kid: 'b', signsFromMs: 5_000 }
    assert.deepEqual(keysDue([first, next], 5_000 + tokenMs - 1).over, [])
    assert.deepEqual(keysDue([first, next], 5_000 + tokenMs).over, [first])
  })
})

describe('security 10: key sets of outside issuers', () => {
  const held = { triedMs: 0, fetchedMs: 0 }
  it('unknown keys cause one fetch in 30 seconds, also when there is no set or the last fetch failed', () => {
    assert.ok(keySetDue({ triedMs: undefined, fetchedMs: undefined }, false, 0).fetch)
    for (const age of [held, { triedMs: 0, fetchedMs: undefined }]) {
      assert.ok(!keySetDue(age, false, FETCH_GAP_MS - 1).fetch)
      assert.ok(keySetDue(age, false, FETCH_GAP_MS).fetch)
    }
  })
  it('a known key needs no fetch while the set is fresh, and is believed for a while when none succeeds', () => {
    assert.deepEqual(keySetDue(held, true, FRESH_MS - 1), { fetch: false, usable: true })
    assert.deepEqual(keySetDue(held, true, FRESH_MS), { fetch: true, usable: true })
    assert.equal(keySetDue(held, true, STALE_MAX_MS).usable, false)
  })
})
