/** Sessions: refresh tokens that rotate, honest races, and tokens used again. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { GRACE_MS, refresh, type Session } from '../../../../src/core/iam/token/session.ts'

const session: Session = {
  principal: { kind: 'user', id: 'ada' },
  client: 'user/ada',
  scope: '',
  createdMs: 1_000,
  cut: 0,
  expiresMs: 1_000_000,
  generation: 1,
  rotatedMs: 1_000,
  ended: undefined,
}

function rotated(from: Session, nowMs: number): Session {
  const result = refresh(from, from.generation, nowMs)
  assert.equal(result.is, 'rotated')
  return (result as { readonly session: Session }).session
}

describe('security 7: a refresh token', () => {
  it('is good once, and makes the next', () => {
    const next = rotated(session, 5_000)
    assert.deepEqual([next.generation, next.rotatedMs], [2, 5_000])
    assert.equal(rotated(next, 6_000).generation, 3)
  })
  it('gives the same successor again for a moment, as for clients that asked twice at once', () => {
    const next = rotated(session, 5_000)
    assert.deepEqual(refresh(next, 1, 5_000 + GRACE_MS - 1), { is: 'again' })
    assert.deepEqual(refresh(next, 1, 4_000), { is: 'again' })
  })
  it('that comes again later ends the session for everybody', () => {
    const next = rotated(session, 5_000)
    const caught = refresh(next, 1, 5_000 + GRACE_MS)
    assert.equal(caught.is, 'reused')
    const ended = (caught as { readonly session: Session }).session
    assert.deepEqual(refresh(ended, 2, 20_000), { is: 'over' })
  })
  it('two uses old ends it even at once: nobody races that far', () => {
    const third = rotated(rotated(session, 5_000), 5_001)
    assert.equal(refresh(third, 1, 5_002).is, 'reused')
  })
  it('is over with its session', () => {
    assert.deepEqual(refresh(session, 1, 1_000_000), { is: 'over' })
    assert.deepEqual(refresh({ ...session, ended: 'revoked' }, 1, 2_000), { is: 'over' })
  })
})
