/** Refresh token rotation, its grace period and reuse detection. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { GRACE_MS, rotateSession, type Session } from '../../../../src/core/iam/token/session.ts'

const session: Session = {
  principal: { kind: 'user', id: 'ada' },
  client: 'user/ada',
  scope: '',
  createdMs: 1_000,
  epoch: 0,
  expiresMs: 1_000_000,
  generation: 1,
  rotatedMs: 1_000,
  ended: undefined,
}

function rotated(from: Session, nowMs: number): Session {
  const result = rotateSession(from, from.generation, nowMs)
  assert.equal(result.type, 'rotated')
  return (result as { readonly session: Session }).session
}

describe('a refresh token', () => {
  it('is rotated on each use', () => {
    const next = rotated(session, 5_000)
    assert.deepEqual([next.generation, next.rotatedMs], [2, 5_000])
    assert.equal(rotated(next, 6_000).generation, 3)
  })
  it('yields the same successor within the grace period', () => {
    const next = rotated(session, 5_000)
    assert.deepEqual(rotateSession(next, 1, 5_000 + GRACE_MS - 1), { type: 'retried' })
    assert.deepEqual(rotateSession(next, 1, 4_000), { type: 'retried' })
  })
  it('ends the session if it is reused after the grace period', () => {
    const next = rotated(session, 5_000)
    const caught = rotateSession(next, 1, 5_000 + GRACE_MS)
    assert.equal(caught.type, 'reused')
    const ended = (caught as { readonly session: Session }).session
    assert.deepEqual(rotateSession(ended, 2, 20_000), { type: 'expired' })
  })
  it('ends the session at once if it is two generations old', () => {
    const third = rotated(rotated(session, 5_000), 5_001)
    assert.equal(rotateSession(third, 1, 5_002).type, 'reused')
  })
  it('expires with its session', () => {
    assert.deepEqual(rotateSession(session, 1, 1_000_000), { type: 'expired' })
    assert.deepEqual(rotateSession({ ...session, ended: 'revoked' }, 1, 2_000), { type: 'expired' })
  })
})
