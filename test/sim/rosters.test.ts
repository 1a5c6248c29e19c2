/** Tests the checker of rosters on histories that are known to be wrong. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RosterChecker } from '../../sim/engine/checkers/rosters.ts'
import { initialRoster, withLeaving, withoutMember } from '../../src/core/membership/roster.ts'

const FIRST = initialRoster('c', [
  { name: 'n1', key: 'a1' },
  { name: 'n2', key: 'a2' },
])
const LEAVING = withLeaving(FIRST, FIRST.members[1]!)
const REMOVED = withoutMember(LEAVING, LEAVING.members[1]!)

function createChecker() {
  const reported: string[] = []
  const marks: string[] = []
  const checker = new RosterChecker({
    mark: (name) => marks.push(name),
    report: (invariant) => reported.push(invariant),
  })
  return { checker, reported, marks }
}

it('marks each step once, and reports two rosters with one version', () => {
  const { checker, reported, marks } = createChecker()
  for (const roster of [FIRST, LEAVING, FIRST, REMOVED, LEAVING]) checker.observe(roster, 'n1')
  assert.deepEqual(marks, ['roster.leaving', 'roster.removed'])
  assert.deepEqual(reported, [])
  checker.observe({ ...LEAVING, version: REMOVED.version }, 'n2')
  assert.deepEqual(reported, ['roster.equal'])
})

it('reports a version that goes back in the system group or in a cache', () => {
  const { checker, reported } = createChecker()
  checker.onStored(REMOVED, 5, 'n1')
  checker.onStored(FIRST, 2, 'n2')
  checker.onCached(REMOVED, { name: 'n1', files: { roster: FIRST } })
  assert.deepEqual(reported, [])
  checker.onStored(LEAVING, 6, 'n1')
  checker.onCached(LEAVING, { name: 'n1', files: { roster: REMOVED } })
  assert.deepEqual(reported, ['roster.version', 'roster.version'])
})

it('reports input from a removed key only if the node knows of the removal', () => {
  const { checker, reported } = createChecker()
  checker.onPeerInput({ name: 'n1', files: { roster: LEAVING } }, 'a2')
  assert.deepEqual(reported, [])
  checker.onPeerInput({ name: 'n1', files: { roster: REMOVED } }, 'a2')
  assert.deepEqual(reported, ['roster.revoked'])
})
