/** Tests the checker of admission on handshakes that are known to be right or wrong. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdmissionChecker } from '../../sim/engine/checkers/admission.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import type { Decision } from '../../src/core/membership/admission.ts'
import type { NodeProcess, NodeProfile, NodeStart } from '../../src/core/membership/identity.ts'
import { initialRoster, type Roster } from '../../src/core/membership/roster.ts'

const config = { members: ['n1', 'n2', 'n3'], settings: [] }
const self = { name: 'n1', key: 'a1', start: 's1', address: 'here' }
const COPY = { ...self, start: 's0', address: 'elsewhere' }
const WAIT: Decision = { type: 'wait', reason: '' }
const EXIT: Decision = { type: 'exit', reason: 'a node named n1 is already running' }

const peer = (...linked: NodeProcess[]): NodeProfile => ({
  name: 'n2',
  key: 'a2',
  start: 's2',
  address: 'there',
  config,
  roster: undefined,
  running: true,
  established: false,
  isBootstrapNode: true,
  maxVersion: VERSIONS.max,
  incarnation: '',
  linked,
  lastStarts: [],
})

function createChecker(roster?: Roster) {
  const reported: string[] = []
  const files = { roster, lastStarts: [] as NodeStart[] }
  const report = (invariant: string) => reported.push(invariant)
  return { checker: new AdmissionChecker({ self, config, files, report }), files, reported }
}

it('reports a duplicate process that exits too early, too late or without cause', () => {
  const replaced = { ...COPY, key: 'old' }
  const cases: [other: NodeProcess, second: Decision, afterMs: number, violations: number][] = [
    [COPY, WAIT, 5999, 0],
    [COPY, EXIT, 6000, 0],
    [COPY, WAIT, 6000, 1],
    [COPY, EXIT, 3499, 1],
    [COPY, { type: 'accept' }, 1, 1],
    [{ ...COPY, address: self.address }, EXIT, 6000, 1],
    [replaced, WAIT, 6000, 0],
    [replaced, EXIT, 6000, 1],
  ]
  for (const [i, [other, second, afterMs, violations]] of cases.entries()) {
    const { checker, reported } = createChecker(initialRoster('c', [self]))
    checker.onDecision(peer(other), WAIT, 10_000)
    checker.onDecision(peer(other), second, 10_000 + afterMs)
    assert.equal(reported.length, violations, `case ${i}`)
  }
})

it('reports a start that is not saved or announced, and a link that has ended', () => {
  const { checker, files, reported } = createChecker()
  files.lastStarts = [peer()]
  checker.onLinkUp(peer())
  checker.onLinkDown('n2')
  checker.onProfile({ linked: [], lastStarts: [peer()] })
  assert.deepEqual(reported, [])
  checker.onProfile({ linked: [], lastStarts: [] })
  checker.onProfile({ linked: [peer()], lastStarts: [peer()] })
  checker.onLinkUp({ ...peer(), start: 's3' })
  assert.deepEqual(reported, Array(3).fill('identity.profile'))
})

it('reports a wrong list of missing members', () => {
  const { checker, reported } = createChecker()
  checker.onDecision(peer(), WAIT, 0)
  checker.onMissing(['n3'], 4999)
  checker.onMissing(['n2', 'n3'], 5000)
  assert.deepEqual(reported, [])
  checker.onMissing(['n1', 'n3'], 4999)
  checker.onMissing(['n2', 'n3'], 4999)
  checker.onMissing(['n3'], 5000)
  assert.deepEqual(reported, Array(3).fill('identity.missing'))
})
