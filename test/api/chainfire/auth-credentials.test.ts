/** The passwords and tokens of etcd's users. */

import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { createHashLock, PasswordHasher } from '../../../src/api/chainfire/auth/hasher.ts'
import { Passwords } from '../../../src/api/chainfire/auth/passwords.ts'
import { AuthTokens, TOKEN_TTL_MS } from '../../../src/api/chainfire/auth/tokens.ts'
import { ETCD_ERRORS } from '../../../src/api/chainfire/errors.ts'
import { AccessTable } from '../../../src/core/chainfire/auth/access.ts'
import { INITIAL_STATE, type User } from '../../../src/core/chainfire/auth/state.ts'

const { authFailed, tooManyRequests } = ETCD_ERRORS
const STORED = { salt: randomBytes(16), hash: hash('sha256', 'right', 'buffer') }

function manualClock() {
  const clock = { nowMs: 1e6, monotonicMs: () => clock.nowMs, wallMs: () => clock.nowMs }
  return clock
}

describe('a login', () => {
  function setUp() {
    const clock = manualClock()
    const hasher = {
      hashes: 0,
      async hash(_source: string, password: string) {
        hasher.hashes++
        return hash('sha256', password, 'buffer')
      },
    }
    const passwords = new Passwords(hasher, clock, randomBytes)
    const logIn = (name: string, password: string, address = '10.0.0.1') =>
      passwords.verify({ address, name, password }, name.startsWith('ada') ? STORED : undefined)
    return { clock, hasher, logIn }
  }

  it('of an unknown user costs the same hashes, and has the same limit, as a wrong password', async () => {
    for (const name of ['ada', 'nobody']) {
      const { hasher, logIn } = setUp()
      for (let i = 0; i < 10; i++) assert.equal(await logIn(name, 'wrong'), authFailed)
      assert.equal(await logIn(name, 'wrong'), tooManyRequests)
      assert.equal(hasher.hashes, 10)
    }
  })

  it('is limited only at the address of the failures, and only for a time', async () => {
    const { clock, logIn } = setUp()
    assert.equal(await logIn('ada', 'right'), undefined)
    for (let i = 0; i < 10; i++) await logIn('ada', `guess ${i}`)
    assert.equal(await logIn('ada', 'right'), tooManyRequests)
    assert.equal(await logIn('ada', 'right', '10.0.0.2'), undefined)
    clock.nowMs += 6000
    assert.equal(await logIn('ada', 'right'), undefined)
  })

  it('counts while its hash is computed, and no longer once it has succeeded', async () => {
    const { hasher, logIn } = setUp()
    await Promise.all(Array.from({ length: 50 }, (_, i) => logIn('ada', `guess ${i}`)))
    assert.equal(hasher.hashes, 10)
    await Promise.all(Array.from({ length: 200 }, (_, i) => logIn(`user ${i}`, 'guess')))
    assert.equal(hasher.hashes, 100)
    for (let i = 0; i < 200; i++)
      assert.equal(await logIn(`ada ${i}`, 'right', '10.0.0.2'), undefined)
    for (let i = 0; i < 9; i++) await logIn('ada 0', `guess ${i}`, '10.0.0.2')
    assert.equal(await logIn('ada 0', 'right', '10.0.0.2'), undefined)
  })

  it('that succeeded before needs no hash, even from an address at its limit', async () => {
    const { hasher, logIn } = setUp()
    await Promise.all([logIn('ada', 'right'), logIn('ada', 'right')])
    for (let i = 0; i < 100; i++) await logIn(`user ${i}`, 'guess')
    assert.equal(await logIn('ada 2', 'right'), tooManyRequests)
    assert.equal(await logIn('ada', 'right'), undefined)
    assert.equal(hasher.hashes, 101)
    // Guesses that are compared only with the remembered password count too.
    for (let i = 0; i < 10; i++) await logIn('ada', `guess ${i}`)
    assert.equal(await logIn('ada', 'right'), tooManyRequests)
  })
})

describe('the hasher', () => {
  it('waits for the lock of another thread, and lets sources take turns', async () => {
    const lock = createHashLock()
    Atomics.store(lock, 0, process.hrtime.bigint() + 3_600_000_000_000n)
    const hasher = new PasswordHasher(lock)
    const order: string[] = []
    const hashes = ['a', 'a', 'b'].map((source) =>
      hasher.hash(source, 'password', STORED.salt)?.then(() => order.push(source)),
    )
    await setTimeout(300)
    assert.equal(order.length, 0)
    // The lock of a thread that died has timed out.
    Atomics.store(lock, 0, 1n)
    await Promise.all(hashes)
    assert.deepEqual(order, ['a', 'b', 'a'])
  })
})

describe('a token', () => {
  const ada: User = { name: 'ada.\u00e9', password: STORED, noPassword: false, roles: [] }
  const table = new AccessTable({ ...INITIAL_STATE, users: [ada, { ...ada, name: 'root' }] })

  it('needs one of the secrets, its cluster and its own name', () => {
    const tokensOf = (secrets: string[], id = 'c1') =>
      new AuthTokens(secrets, manualClock(), () => id)
    const token = tokensOf(['old']).issue(table, ada)
    assert.equal(tokensOf(['new', 'old']).verify(table, token, false), ada)
    assert.equal(tokensOf(['new']).verify(table, token, false), undefined)
    assert.equal(tokensOf(['old'], 'c2').verify(table, token, false), undefined)
    const forged = token.replace(/^[^.]+/, Buffer.from('root').toString('base64url'))
    assert.equal(tokensOf(['old']).verify(table, forged, false), undefined)
  })

  it('expires when it is not used, and is not revived by a call that accepts expired ones', () => {
    const clock = manualClock()
    const tokens = new AuthTokens(['secret'], clock, () => 'c1')
    const token = tokens.issue(table, ada)
    for (let i = 0; i < 3; i++) {
      clock.nowMs += TOKEN_TTL_MS - 1
      assert.equal(tokens.verify(table, token, false), ada)
    }
    clock.nowMs += TOKEN_TTL_MS
    assert.equal(tokens.verify(table, token, false), undefined)
    assert.equal(tokens.verify(table, token, true), ada)
    assert.equal(tokens.verify(table, token, false), undefined)
  })
})
