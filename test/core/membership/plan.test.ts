/** The next steps that follow from a roster and the observed cluster. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, nodeName } from '../../../src/base/ids.ts'
import { type GroupView, planGroup } from '../../../src/core/membership/group-plan.ts'
import { plan, type StoreStatus } from '../../../src/core/membership/plan.ts'
import { memberNamed, type Roster } from '../../../src/core/membership/roster.ts'
import { groupOf, rosterOf } from './fixtures.ts'

const LEARNER = { role: 'learner' } as const
const LEAVING = { state: 'leaving' } as const
const JOINING = { state: 'joining' } as const
const DOWN = { replication: 'unreachable' } as const

function stepOf(roster: Roster, peers: Parameters<typeof groupOf>[0], isDrained = false): string {
  return Object.values(planGroup(roster, groupOf(peers), () => isDrained) ?? {}).join(' ')
}

/** Plans for two groups, and the store of `b`. */
function planFor(roster: Roster, views: (GroupView | undefined)[], store?: Partial<StoreStatus>) {
  const groups = new Map(views.map((view, i) => [groupId(`g${i}`), view]))
  const stores = store && [{ name: nodeName('b'), incarnation: '', state: 'up' as const, ...store }]
  const result = plan(roster, { groups, flare: { replicas: 3, stores } })
  const state = memberNamed(result.roster, 'b')?.state ?? 'removed'
  return { ...result, b: result.progress.find(({ id }) => id === 'b')?.phase ?? state }
}

test('a voter is announced, added as a learner, and promoted once it has caught up', () => {
  const roster = rosterOf({ a: {}, b: JOINING, c: { role: 'store' }, d: { state: 'added' } })
  assert.equal(stepOf(roster, { a: {} }), 'announce 2 b ')
  assert.equal(stepOf(roster, { a: {}, b: { role: 'none' } }), 'add-learner 2')
  assert.equal(stepOf(roster, { a: {}, b: { ...LEARNER, replication: 'behind' } }), '')
  assert.equal(stepOf(roster, { a: {}, b: LEARNER }), 'promote 2')
  assert.equal(stepOf(rosterOf({ a: {}, b: LEARNER }), { a: {}, b: LEARNER }), '')
})

test('the peer of a lost data directory is removed, and its name gets a new ID', () => {
  const roster = rosterOf({ a: {}, b: {}, c: { ...JOINING, incarnation: 'new' } })
  assert.equal(stepOf(roster, { a: {}, b: {}, c: {} }), 'remove 3')
  assert.equal(stepOf(roster, { a: {}, b: {}, c: { role: 'none' } }), 'announce 4 c new')
})

test('a voter leaves by giving up its leadership, then its vote, and at last its log', () => {
  const roster = rosterOf({ a: LEAVING, b: {}, c: {} })
  assert.equal(stepOf(roster, { a: {}, b: DOWN, c: {} }), 'transfer 3')
  assert.equal(stepOf(roster, { b: {}, a: {}, c: DOWN }), '', 'b alone is no majority of two')
  assert.equal(stepOf(roster, { b: {}, a: {}, c: {} }), 'demote 2')
  assert.equal(stepOf(roster, { b: {}, a: LEARNER, c: {} }), '')
  assert.equal(stepOf(roster, { b: {}, a: LEARNER, c: {} }, true), 'remove 2')
})

test('a replacement is swapped in once it is ready in all groups', () => {
  const before = rosterOf({ a: {}, b: {}, c: {}, d: { ...JOINING, replaces: 'b' } })
  const ready = { a: {}, b: DOWN, c: {}, d: LEARNER }
  const behind = { ...ready, d: { ...LEARNER, ...DOWN } }
  const store = { name: nodeName('d') }
  assert.equal(stepOf(before, ready), '')
  assert.equal(planFor(before, [groupOf(ready), groupOf(behind)], store).b, 'active')
  assert.equal(planFor(before, [groupOf(ready), groupOf(ready)]).b, 'active')
  const { roster } = planFor(before, [groupOf(ready), groupOf(ready)], store)
  assert.equal(stepOf(roster, behind), '')
  assert.equal(stepOf(roster, ready), 'swap 2 4')
  const sole = rosterOf({ a: LEAVING, b: { ...JOINING, replaces: 'a' } })
  assert.equal(stepOf(sole, { a: {}, b: LEARNER }), 'promote 2')
})

test('a member is active only when it has its role in all groups, and a store', () => {
  const roster = rosterOf({ a: {}, b: { ...JOINING, incarnation: 'i' } })
  const store = { incarnation: 'i' }
  const done = groupOf({ a: {}, b: store })
  const learner = groupOf({ a: {}, b: { ...store, ...LEARNER } })
  assert.equal(planFor(roster, [done, undefined], store).b, 'connecting')
  assert.equal(planFor(roster, [done, learner], store).b, 'promoting')
  assert.equal(planFor(roster, [done, { ...done, isChanging: true }], store).b, 'promoting')
  assert.equal(planFor(roster, [done, done], { incarnation: 'earlier' }).b, 'registering')
  const joined = planFor(roster, [done, done], store)
  assert.equal(joined.b, 'active')
  assert.ok(planFor(joined.roster, [done, done], store).isSettled)
  assert.ok(!planFor(joined.roster, [done, undefined], store).isSettled)
})

test('a member is dropped only when its removal is committed in all groups, and its store is gone', () => {
  const roster = rosterOf({ a: {}, b: LEAVING })
  const done = groupOf({ a: {}, b: { role: 'none' } })
  const gone = { state: 'gone' } as const
  assert.equal(planFor(roster, [done, groupOf({ a: {}, b: {} })], gone).b, 'demoting')
  assert.equal(planFor(roster, [done, done]).b, 'draining')
  assert.equal(planFor(roster, [done, done], { state: 'draining' }).drain.length, 1)
  assert.equal(planFor(roster, [done, undefined], gone).b, 'removing')
  assert.equal(planFor(roster, [done, { ...done, isChanging: true }], gone).b, 'removing')
  assert.equal(planFor(roster, [done, done], gone).b, 'removed')
})

test('the tombstone of an earlier store with the same name does not count', () => {
  const roster = rosterOf({ a: {}, b: { ...LEAVING, incarnation: 'i' } })
  const views = [groupOf({ a: {} })]
  assert.equal(planFor(roster, views, { state: 'gone', incarnation: 'earlier' }).b, 'draining')
  assert.equal(planFor(roster, views, { state: 'gone', incarnation: 'i' }).b, 'removed')
})
