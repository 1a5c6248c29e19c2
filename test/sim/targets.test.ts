/** Tests how the roles, lists and groups of a step resolve to nodes and links. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Target } from '../../sim/engine/faults/schedule.ts'
import { type Direction, Targets } from '../../sim/engine/faults/targets.ts'
import { Randomness } from '../../sim/engine/world/random.ts'

const nodes = ['n1', 'n2', 'n3', 'n4', 'n5']
const view = {
  nodes,
  members: nodes,
  replicas: nodes,
  leader: 'n2',
  trigger: undefined,
  leadsRegion: () => false,
}
const targets = (seed = 1): Targets => new Targets(view, new Randomness(seed).stream('test', ''))

const text = (directions: Direction[]): string =>
  directions
    .map((ends) => ends.join('>'))
    .sort()
    .join(' ')
const groups = (...groups: Target[]): string =>
  text(targets().blockedBy({ kind: 'partition', groups }))

it('rest is the complement on either side', () => {
  assert.equal(text(targets().between('rest', 'leader')), 'n1>n2 n3>n2 n4>n2 n5>n2')
  assert.equal(text(targets().between(['n1', 'n2', 'n3', 'n4'], 'rest')), 'n1>n5 n2>n5 n3>n5 n4>n5')
})

it('nodes stay connected if they share a group or are in none', () => {
  assert.equal(groups('n1', ['n2', 'n3']), 'n1>n2 n1>n3 n2>n1 n3>n1')
  assert.equal(groups(['n1', 'n2'], ['n2', 'n3']), 'n1>n3 n3>n1')
  assert.equal(groups(['rest', 'n2', 'n3', 'n4'], ['n1', 'n2', 'n3', 'n4']), 'n1>n5 n5>n1')
})

it('roles with a choice avoid the nodes that the step has selected', () => {
  for (let seed = 0; seed < 20; seed++) {
    assert.equal(targets(seed).between('minority', 'majority').length, 6)
    assert.equal(targets(seed).nodes(['follower', 'follower', 'leader', 'random']).length, 4)
    const links = targets(seed).between('majority', ['leader', 'follower'])
    assert.ok(links.every(([from]) => from !== 'n2'))
  }
})
