/** Compares the computed fault tolerance with a model that tries every set of nodes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { subsetsOf, survives } from '../../../sim/placement/model.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { indirectLinksAmong } from '../../../src/core/membership/indirect-links.ts'
import {
  shortOfSpares,
  stoppedBy,
  toleranceOf,
  withLinks,
} from '../../../src/core/membership/tolerance.ts'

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

test('a group has spares after a stop if it survives the loss of any such number of further nodes', () => {
  const some = fc.subarray(NODES, { maxLength: 2 })
  const layouts = fc.subarray(NODES, { minLength: 1 })
  fc.assert(
    fc.property(layouts, some, fc.subarray(NODES), fc.nat(2), (voters, stopped, broken, spare) => {
      const withoutCode = voters.filter((node) => broken.includes(node))
      const quorum = { name: 'group', voters: voters.length, healthy: voters, withoutCode }
      const serves = (lost: readonly string[]): boolean => {
        const left = voters.filter((node) => !lost.includes(node))
        return 2 * left.length > voters.length && left.some((node) => !broken.includes(node))
      }
      const hasSpares = subsetsOf(NODES)
        .filter((further) => further.length <= spare)
        .every((further) => serves([...stopped, ...further]))
      assert.equal(shortOfSpares([quorum], stopped, spare).length === 0, hasSpares)
    }),
  )
})

/**
 * A network in which the `direct` pairs have links of their own. `tcp` means that UDP is blocked,
 * and a relay needs UDP to both ends.
 */
function networkOf(direct: ReadonlyMap<string, 'udp' | 'tcp'>) {
  const transportOf = (a: string, b: string) => direct.get([a, b].sort().join())
  const routeOf = (a: string, b: string, running: readonly string[]) => {
    const isRelay = (node: string) => [a, b].every((end) => transportOf(node, end) === 'udp')
    return transportOf(a, b) ?? (running.some(isRelay) ? ('relayed' as const) : undefined)
  }
  const linksOf = (node: string) =>
    NODES.flatMap((peer) => {
      const route = peer === node ? undefined : routeOf(node, peer, NODES)
      return route === undefined
        ? []
        : { peer: nodeName(peer), isRelayed: route === 'relayed', canRelay: route === 'udp' }
    })
  return { routeOf, reports: new Map(NODES.map((node) => [node, linksOf(node)])) }
}

test('with links that are relayed or down, the spare nodes and each verdict are those of the model', () => {
  const pairs = NODES.flatMap((a) => NODES.flatMap((b) => (a < b ? `${a},${b}` : [])))
  const transport = fc.constantFrom('udp', 'udp', 'udp', 'tcp', undefined, undefined)
  const transports = fc.array(transport, { minLength: pairs.length, maxLength: pairs.length })
  fc.assert(
    fc.property(fc.subarray(NODES, { minLength: 3 }), transports, (voters, chosen) => {
      const direct = new Map(pairs.flatMap((pair, i) => (chosen[i] ? [[pair, chosen[i]]] : [])))
      const { routeOf, reports } = networkOf(direct)
      const quorums = [
        withLinks({ name: 'g', voters: voters.length, healthy: voters }, undefined, reports),
      ]
      const relays = quorums
        .flatMap((each) => each.indirectLinks ?? [])
        .flatMap((each) => each.relays)
      const isFatal = (lost: readonly string[]) => {
        const running = NODES.filter((node) => !lost.includes(node))
        const left = voters.filter((node) => running.includes(node))
        const reaches = (a: string, b: string) => a === b || routeOf(a, b, running) !== undefined
        const majorities = subsetsOf(left).filter(({ length }) => 2 * length > voters.length)
        const reachesAll = (nodes: readonly string[]) => (a: string) =>
          nodes.every((b) => reaches(a, b))
        const keepsLeader = !lost.some((node) => [...voters, ...relays].includes(node))
        return !majorities.some((nodes) =>
          keepsLeader ? nodes.some(reachesAll(nodes)) : nodes.every(reachesAll(nodes)),
        )
      }
      const fatal = subsetsOf(NODES).filter(isFatal)
      assert.deepEqual(
        subsetsOf(NODES).filter((lost) => stoppedBy(quorums, lost).length > 0),
        fatal,
      )
      assert.equal(
        toleranceOf(quorums, ZONES).spareNodes,
        Math.min(...fatal.map((lost) => lost.length)) - 1,
      )
    }),
  )
})

test('a group cannot lose the only relay of its voters, even if that node does not vote', () => {
  const voters = ['a1', 'b1', 'c1']
  const { reports } = networkOf(new Map(voters.map((node) => [`${node},d1`, 'udp'])))
  const indirectLinks = indirectLinksAmong(voters, reports)
  const quorums = [{ name: 'group', voters: 3, healthy: voters, indirectLinks }]
  assert.equal(
    toleranceOf(quorums, new Map()).text,
    'The cluster can lose no more nodes. Group has 3 of 3 voters healthy (a1, b1, c1), but the link between a1 and b1 needs d1 as its relay.',
  )
})

test('a voter that alone would reach a majority is not enough, because its log may be behind', () => {
  const healthy = ['n1', 'n2', 'n3', 'n4', 'n5']
  const indirectLinks = [{ ends: ['n1', 'n2'], relays: [] }] as const
  const quorums = [{ name: 'group', voters: 5, healthy, indirectLinks }]
  assert.equal(stoppedBy(quorums, ['n4', 'n5']).length, 1)
  assert.equal(stoppedBy(quorums, ['n1', 'n5']).length, 0)
})

test('a region does not survive in a part of the network that cannot reach the system group', () => {
  const [voters, stores] = [
    ['a1', 'a2', 'b1'],
    ['b1', 'c1', 'd1'],
  ]
  const pairs = ['a1,a2', 'a1,b1', 'a2,b1', 'b1,c1', 'b1,d1', 'c1,d1']
  const { reports } = networkOf(new Map(pairs.map((pair) => [pair, 'udp'])))
  const system = { name: 'system', voters: 3, healthy: voters }
  const region = withLinks({ name: 'region', voters: 3, healthy: stores }, system, reports)
  assert.deepEqual(stoppedBy([system, region], ['b1']), [region])
  assert.deepEqual(stoppedBy([system, region], ['c1']), [])
  assert.equal(toleranceOf([system, region], new Map()).spareNodes, 0)
})

test('while some link is not direct, a group promises to survive at most three lost nodes', () => {
  const healthy = Array.from({ length: 11 }, (_, i) => `n${i + 1}`)
  const direct = { name: 'group', voters: healthy.length, healthy }
  const relayed = { ...direct, indirectLinks: [{ ends: ['n1', 'n2'], relays: ['n3'] }] } as const
  assert.equal(toleranceOf([direct], new Map()).spareNodes, 5)
  assert.equal(toleranceOf([relayed], new Map()).spareNodes, 3)
  // The verdict on particular nodes needs no search, so it stays exact.
  assert.deepEqual(stoppedBy([relayed], healthy.slice(1, 6)), [])
})

test('a group that is changing its voters can do without none of them', () => {
  const changing = [{ name: 'group', voters: 3, healthy: ['a1', 'b1', 'c1'], isChanging: true }]
  assert.deepEqual([stoppedBy(changing, ['a1']), stoppedBy(changing, ['d1'])], [changing, []])
})

test('nothing is promised about zones while a voter has none', () => {
  const { text } = toleranceOf([{ name: 'group', voters: 3, healthy: ['a1', 'b1', 'new'] }], ZONES)
  assert.match(text, /\)\. The zone of new is unknown, because it has no flare.labels\.$/)
})
