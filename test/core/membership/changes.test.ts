/** The rules for changes of the roster. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { groupId, nodeName } from '../../../src/base/ids.ts'
import {
  applyChange,
  type Change,
  hasTakenEffect,
  MAX_REPLICAS,
} from '../../../src/core/membership/changes.ts'
import { memberNamed, type Role, type Roster } from '../../../src/core/membership/roster.ts'
import { groupOf, healthOf, rosterOf } from './fixtures.ts'

const THREE = rosterOf({ a: {}, b: {}, c: {} })

const add = (name: string, replaces?: string, role: Role = 'voter'): Change => ({
  type: 'add',
  name: nodeName(name),
  role,
  peerUrls: [],
  replaces,
})
const identity = (name: string, key = 'new key') => ({
  name: nodeName(name),
  key,
  incarnation: 'i',
})
const join = (name: string, id?: string, key?: string): Change => ({
  type: 'join',
  id,
  role: 'voter',
  peerUrls: [],
  ...identity(name, key),
})
const remove = (id: string): Change => ({ type: 'remove', id })

function accepted(roster: Roster, change: Change, health = healthOf(roster)) {
  const outcome = applyChange(roster, change, health, `new${roster.version}`)
  assert.ok('roster' in outcome, inspect(outcome))
  return outcome
}

function refusal(roster: Roster, change: Change, health = healthOf(roster)): string {
  const outcome = applyChange(roster, change, health, 'new')
  assert.ok('code' in outcome, `${inspect(change)} was accepted`)
  return `${outcome.code}: ${outcome.message}`
}

test('a node joins a reserved place once, in the role of the place', () => {
  const reserved = accepted(THREE, add('', undefined, 'learner'))
  const { id } = reserved.member
  const { roster, member } = accepted(reserved.roster, join('d', id))
  assert.deepEqual([member.id, member.role, member.state], [id, 'learner', 'joining'])
  assert.equal(roster.version, THREE.version + 2)
  assert.equal(accepted(roster, join('d', id)).roster, roster)
  assert.match(refusal(roster, join('e', id, 'other')), /d has already joined/)
  assert.match(refusal(roster, join('e', 'x', 'other')), /^not-found/)
})

test('names, keys and peer URLs are unique', () => {
  assert.match(refusal(THREE, join('a')), /^name-exists/)
  assert.match(refusal(THREE, add('a')), /^name-exists/)
  assert.match(refusal(THREE, join('Not a name')), /not a valid node name/)
  assert.match(refusal(THREE, join('d', undefined, 'key-a')), /that of member a/)
  const removed = { ...THREE, removed: [{ id: 'x', name: nodeName('x'), key: 'new key' }] }
  assert.match(refusal(removed, join('d')), /that of member x/)
  const reserved = accepted(THREE, add('d'))
  assert.match(refusal(reserved.roster, join('d')), /^name-exists/)
  assert.match(refusal(reserved.roster, join('e', reserved.member.id)), /reserved for d/)
  const update = (id: string): Change => ({ type: 'update', id, peerUrls: ['udp://a:1', 'x'] })
  assert.match(refusal(THREE, update('b')), /^peer-url-exists/)
  assert.deepEqual(accepted(THREE, update('a')).member.peerUrls, ['udp://a:1', 'x'])
})

test('the number of voters and learners is limited', () => {
  const full = rosterOf(
    Object.fromEntries(Array.from({ length: MAX_REPLICAS }, (_, i) => [`n${i}`, {}])),
  )
  assert.match(refusal(full, join('d')), /^too-many-members/)
  accepted(full, add('d', undefined, 'store'))
})

test('an even number of voters and too few stores are explained', () => {
  assert.match(accepted(THREE, join('d')).warnings.join(), /4 voters.*no safer than a cluster of 3/)
  assert.match(accepted(THREE, add('d')).warnings.join(), /4 voters/)
  assert.match(accepted(THREE, remove('c')).warnings.join(), /either of them.*only 2 of 3 replicas/)
  assert.deepEqual(accepted(rosterOf({ a: {}, b: {} }), join('c')).warnings, [])
  assert.deepEqual(accepted(THREE, add('d', undefined, 'learner')).warnings, [])
  assert.deepEqual(accepted(THREE, add('d', 'c')).warnings, [])
})

test('the removal of a dead node points to recovery if regions may have lost their quorum', () => {
  const roster = rosterOf({ a: {}, b: {}, c: {}, d: {}, e: {}, f: { role: 'store' } })
  const warnings = (...down: string[]) =>
    accepted(roster, remove('f'), healthOf(roster, ...down)).warnings
  assert.deepEqual(warnings('f'), [])
  assert.match(warnings('e', 'f').join(), /on e, f may have no quorum.*plasma flare recover/)
})

test('a removal is refused if it would lose the quorum, the last voter or the last store', () => {
  const health = healthOf(THREE, 'c')
  assert.match(refusal(THREE, remove('b'), health), /^would-lose-quorum.*1 of 2.*start or remove c/)
  assert.equal(accepted(THREE, remove('c'), health).member.state, 'leaving')
  const last = rosterOf({ a: {}, b: { state: 'leaving' }, c: { state: 'joining' } })
  assert.match(refusal(last, remove('a')), /a is the last voter/)
  const stores = THREE.members.map(
    ({ name }) => ({ name, incarnation: '', state: name === 'a' ? 'up' : 'draining' }) as const,
  )
  const draining = { ...healthOf(THREE), flare: { replicas: 3, stores } }
  assert.match(refusal(THREE, remove('a'), draining), /nowhere to go/)
})

test('the lost replacement of a sole voter can be removed once another voter is active', () => {
  const stuck = { a: { state: 'leaving' }, b: { state: 'joining', replaces: 'a' } } as const
  const roster = rosterOf(stuck)
  const advice = refusal(roster, remove('b'), healthOf(roster, 'b'))
  assert.match(advice, /b is replacing the last voter.*plasma invite.*remove b$/)
  accepted(roster, join('c'), healthOf(roster, 'b'))
  const grown = rosterOf({ ...stuck, c: {} })
  accepted(grown, remove('b'), healthOf(grown, 'b'))
})

test('a removal ends admission by the secret, but a cancelled reservation does not', () => {
  const rejoin: Change = { type: 'rejoin', ...identity('a') }
  const { member } = accepted(THREE, rejoin)
  assert.deepEqual([member.id, member.key, member.state], ['a', 'new key', 'joining'])
  const reserved = accepted(THREE, add('d'))
  const cancelled = accepted(reserved.roster, remove(reserved.member.id)).roster
  assert.deepEqual({ ...cancelled, version: THREE.version }, THREE)
  const { roster } = accepted(THREE, remove('c'))
  assert.match(refusal(roster, rejoin), /plasma member replace a/)
  assert.equal(accepted(roster, remove('c')).roster, roster)
})

test('a promotion or removal can be repeated until it has taken effect', () => {
  const before = rosterOf({ a: {}, b: { role: 'learner' } })
  const promote: Change = { type: 'promote', id: 'b' }
  for (const [change, after] of [
    [promote, rosterOf({ a: {}, b: {} })],
    [remove('b'), rosterOf({ a: {} })],
  ] as const) {
    const { roster } = accepted(before, change)
    assert.equal(accepted(roster, change).roster, roster)
    assert.deepEqual([hasTakenEffect(change, roster), hasTakenEffect(change, after)], [false, true])
  }
})

test('only a learner that has caught up is promoted', () => {
  const roster = rosterOf({ a: {}, b: { role: 'learner' }, c: { role: 'store' } })
  const promote = (id: string): Change => ({ type: 'promote', id })
  assert.match(refusal(roster, promote('a')), /^not-learner/)
  assert.match(refusal(roster, promote('c')), /^not-learner/)
  assert.match(refusal(roster, promote('b'), healthOf(roster, 'b')), /^learner-behind/)
  const groups = new Map([[groupId('g'), groupOf({ a: {}, b: { replication: 'behind' } })]])
  assert.match(refusal(roster, promote('b'), { ...healthOf(roster), groups }), /^learner-behind/)
  const { member } = accepted(roster, promote('b'))
  assert.deepEqual([member.role, member.state], ['voter', 'joining'])
})

test('a replacement takes the name of the old member only while that is down', () => {
  assert.match(refusal(THREE, add('c', 'c')), /stop it first/)
  assert.match(refusal(THREE, add('d', 'c', 'store')), /must be one too/)
  const down = healthOf(THREE, 'c')
  const reserved = accepted(THREE, add('c', 'c'), down)
  const { id } = reserved.member
  assert.equal(memberNamed(reserved.roster, 'c')?.id, 'c')
  assert.match(refusal(reserved.roster, add('d', 'c')), /already replacing c/)
  assert.match(refusal(reserved.roster, join('c', id)), /stop it first/)
  const { roster } = accepted(reserved.roster, join('c', id), down)
  assert.deepEqual(
    roster.members.map((member) => member.id),
    ['a', 'b', id],
  )
  assert.deepEqual(roster.removed, [{ id: 'c', name: 'c', key: 'key-c' }])
  assert.equal(roster.secretAdmits, false)
})

test('the replacement of a dead node points to recovery if regions may have lost their quorum', () => {
  const warnings = (roster: Roster, role: Role) =>
    accepted(roster, add('c', 'c', role), healthOf(roster, 'c')).warnings.join()
  assert.equal(warnings(THREE, 'voter'), '')
  const two = rosterOf({ a: {}, c: { role: 'store' } })
  assert.match(warnings(two, 'store'), /on c may have no quorum.*plasma flare recover/)
})
