/** The warning of a cluster's first node that its config still describes a cluster of one. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import { initialRoster, type Roster } from '../../../src/core/membership/roster.ts'
import { warnOfOutgrownConfig } from '../../../src/node/cluster/first-node.ts'
import { testConfig } from '../../support/node-spec.ts'

const rosterOf = (names: readonly string[]): Roster =>
  initialRoster(
    '0123456789abcdef',
    names.map((name) => ({ name, key: name })),
  )

/**
 * Returns the number of warnings after the start with the first roster, and after each further one.
 */
function countWarnings(
  rosters: readonly (readonly string[])[],
  { nodes = ['a'], host = '0.0.0.0', hasMadeSecret = false } = {},
): number[] {
  const [first = [], ...later] = rosters
  const config = testConfig({
    node: 'a',
    cluster: { name: 'test', secret: 'a secret of this test', nodes },
    links: { host, port: 0 },
  })
  const listeners: ((roster: Roster) => void)[] = []
  const membership = {
    roster: rosterOf(first),
    onRoster: (listener: (roster: Roster) => void) => void listeners.push(listener),
  }
  let count = 0
  warnOfOutgrownConfig(config, membership, hasMadeSecret, { ...NOOP_LOG, warn: () => count++ })
  const counts = [count]
  for (const names of later) {
    membership.roster = rosterOf(names)
    for (const listener of listeners) listener(membership.roster)
    counts.push(count)
  }
  return counts
}

it('warns once when the cluster grows, and at each later start', () => {
  assert.deepEqual(countWarnings([['a'], ['a', 'b'], ['a', 'b', 'c']]), [0, 1, 1])
  assert.deepEqual(countWarnings([['a', 'b']]), [1])
})

it('does not warn if the node could not begin a rival cluster', () => {
  const harmless = [
    { nodes: [] },
    { nodes: ['a', 'b'] },
    { host: '127.0.0.1' },
    { hasMadeSecret: true },
  ]
  for (const options of harmless) assert.deepEqual(countWarnings([['a', 'b']], options), [0])
})
