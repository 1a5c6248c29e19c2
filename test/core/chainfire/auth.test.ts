/** The limits of etcd's users and roles. `sim/etcd-auth` checks the rest. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type AuthChange, applyAuthChange } from '../../../src/core/chainfire/auth/changes.ts'
import {
  type AuthState,
  INITIAL_STATE,
  MAX_ROLES,
  MAX_ROLES_PER_USER,
  MAX_STATE_BYTES,
  MAX_USERS,
  sizeOf,
} from '../../../src/core/chainfire/auth/state.ts'

function after(state: AuthState, ...changes: readonly AuthChange[]): AuthState {
  return changes.reduce((before: AuthState, change) => {
    const next = applyAuthChange(before, change)
    if (typeof next === 'string') assert.fail(`${change.op}: ${next}`)
    return next
  }, state)
}

const addUser = (user: string): AuthChange => ({ op: 'add-user', user, password: undefined })
const addRole = (role: string): AuthChange => ({ op: 'add-role', role })
const grant = (role: string): AuthChange => ({ op: 'grant-role', user: 'root', role })
const permit = (key: string): AuthChange => ({
  op: 'grant-permission',
  role: 'r',
  permission: { type: 'read', key, rangeEnd: '' },
})
const names = (length: number): string[] => Array.from({ length }, (_, i) => `n${i}`)
const WITH_ROOT = after(INITIAL_STATE, addUser('root'), grant('root'), addRole('r'))

it('bounds the number of users, roles and roles of a user', () => {
  const users = names(MAX_USERS).map((name) => ({ ...WITH_ROOT.users[0]!, name }))
  assert.equal(applyAuthChange({ ...WITH_ROOT, users }, addUser('x')), 'too-many')
  const roles = names(MAX_ROLES).map((name) => ({ name, permissions: [] }))
  assert.equal(applyAuthChange({ ...WITH_ROOT, roles }, addRole('x')), 'too-many')
  const full = after({ ...WITH_ROOT, roles }, ...names(MAX_ROLES_PER_USER - 1).map(grant))
  assert.equal(applyAuthChange(full, grant('n1000')), 'too-many')
})

it('bounds names, keys and the total size, and a full state can still shrink', () => {
  for (const change of [
    addUser('x'.repeat(257)),
    addRole('x'.repeat(257)),
    permit('x'.repeat(4097)),
  ])
    assert.equal(applyAuthChange(WITH_ROOT, change), 'too-long')
  const full = after(WITH_ROOT, ...names(127).map((name) => permit(name.padEnd(4096))))
  assert.ok(sizeOf(full) <= MAX_STATE_BYTES)
  assert.equal(applyAuthChange(full, permit('x'.repeat(4096))), 'too-many')
  assert.ok(sizeOf(after(full, { op: 'delete-role', role: 'r' })) < 100)
})
