/** Compares the computed fault tolerance with a model that tries every set of nodes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { subsetsOf, survives } from '../../../sim/placement/model.ts'
import { stoppedBy, toleranceOf } from '../../../src/core/membership/tolerance.ts'

const NODES = ['a1', 'a2', 'a3', 'b1', 'b2', 'c1', 'd1']
const ZONES = new Map(NODES.map((node) => [node, node.slice(0, 1)]))

test('the spare nodes, the critical zones and each verdict are those of the model', () => {
  const layouts = fc.array(fc.subarray(NODES, { minLength: 1 }), { minLength: 1, maxLength: 3 })
  fc.assert(
    fc.property(layouts, fc.subarray(NODES, { maxLength: 2 }), (layout, down) => {
      const groups = layout.map((voters) => ({ name: 'group', voters, leader: undefined }))
      const quorums = layout.map((voters) => ({
        name: 'group',
        voters: voters.length,
        healthy: voters.filter((node) => !down.includes(node)),
      }))
      const isFatal = (lost: readonly string[]) => !survives(groups, [...down, ...lost])
      const fatal = subsetsOf(NODES).filter(isFatal)
      assert.deepEqual(
        subsetsOf(NODES).filter((lost) => stoppedBy(quorums, lost).length > 0),
        fatal,
      )
      const { spareNodes, criticalZones } = toleranceOf(quorums, ZONES)
      assert.equal(spareNodes, Math.min(...fatal.map((lost) => lost.length)) - 1)
      assert.deepEqual(
        criticalZones,
        [...'abcd'].filter((zone) => isFatal(NODES.filter((node) => node.startsWith(zone)))),
      )
    }),
  )
})

test('a group that is changing its voters can do without none of them', () => {
  const changing = [{ name: 'group', voters: 3, healthy: ['a1', 'b1', 'c1'], isChanging: true }]
  assert.deepEqual([stoppedBy(changing, ['a1']), stoppedBy(changing, ['d1'])], [changing, []])
})

test('nothing is promised about zones while a voter has none', () => {
  const { text } = toleranceOf([{ name: 'group', voters: 3, healthy: ['a1', 'b1', 'new'] }], ZONES)
  assert.match(text, /\)\. The zone of new is unknown, because it has no flare.labels\.$/)
})
