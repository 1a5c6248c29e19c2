/** The next step of a replica move for each region status. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import { type MoveStatus, nextMoveStep } from '../../../../src/core/flaredb/placement/move.ts'
import { namespaceId, regionId } from '../../../../src/core/flaredb/region/types.ts'

const add = { peer: peerId(4), store: nodeName('n4'), incarnation: 'n4-1' }
const base = { region: regionId(1), rule: 'drain', reason: '', sinceMs: 0 }
const moves = {
  replace: { ...base, add, remove: peerId(1) },
  grow: { ...base, add, remove: undefined },
  shrink: { ...base, add: undefined, remove: peerId(1) },
}

/** Builds a status from peers like `1v 2v 4l`: voters 1 and 2, learner 4. By default n2 leads. */
function statusOf(peers: string, overrides: Partial<MoveStatus> = {}): MoveStatus {
  const list = peers.split(' ').map((text) => {
    const id = Number(text[0])
    const role = text[1] === 'v' ? ('voter' as const) : ('learner' as const)
    return { peer: peerId(id), store: nodeName(`n${id}`), incarnation: `n${id}-1`, role }
  })
  return {
    descriptor: {
      id: regionId(1),
      namespace: namespaceId(1),
      from: EMPTY,
      to: EMPTY,
      epoch: { version: 1, confVer: 1 },
      peers: list,
    },
    leader: nodeName('n2'),
    joint: false,
    caughtUp: list.map(({ peer }) => peer),
    ...overrides,
  }
}

const order = (fields: object) => ({ step: 'send', operatorStep: fields })
const ledByN1 = { leader: nodeName('n1') }

const TABLE: readonly [keyof typeof moves, MoveStatus, object][] = [
  ['replace', statusOf('1v 2v 3v'), order({ type: 'add-learner', ...add })],
  [
    'replace',
    statusOf('1v 2v 3v 4l', { caughtUp: [peerId(2)] }),
    { step: 'wait', reason: 'the learner on n4 is catching up' },
  ],
  ['replace', statusOf('1v 2v 3v 4l'), order({ type: 'switch', promote: [4], demote: [1] })],
  ['replace', statusOf('1v 2v 3v 4l', ledByN1), order({ type: 'transfer', to: 2 })],
  [
    'replace',
    statusOf('1v 2v 3v 4l', { ...ledByN1, unfit: [peerId(2)] }),
    order({ type: 'transfer', to: 3 }),
  ],
  [
    'replace',
    statusOf('1v 2v 3v 4l', { ...ledByN1, unfit: [peerId(2), peerId(3)] }),
    order({ type: 'switch', promote: [4], demote: [] }),
  ],
  [
    'replace',
    statusOf('1v 2v 3v 4l', { joint: true }),
    { step: 'wait', reason: 'the region is leaving a joint configuration' },
  ],
  ['replace', statusOf('1l 2v 3v 4v'), order({ type: 'remove', peer: 1 })],
  ['replace', statusOf('2v 3v 4v'), { step: 'done' }],
  ['replace', statusOf('2v 3v'), { step: 'done' }],
  ['replace', statusOf('1v 4l', ledByN1), order({ type: 'switch', promote: [4], demote: [] })],
  ['replace', statusOf('1v 4v', ledByN1), order({ type: 'transfer', to: 4 })],
  ['grow', statusOf('2v'), order({ type: 'add-learner', ...add })],
  ['grow', statusOf('2v 4l'), order({ type: 'switch', promote: [4], demote: [] })],
  ['grow', statusOf('2v 4v'), { step: 'done' }],
  ['shrink', statusOf('1v 2v'), order({ type: 'switch', promote: [], demote: [1] })],
  ['shrink', statusOf('1v 2v', ledByN1), order({ type: 'transfer', to: 2 })],
  [
    'shrink',
    statusOf('1v 2v', { ...ledByN1, caughtUp: [] }),
    { step: 'blocked', reason: 'the other voters would have no majority' },
  ],
  [
    'shrink',
    statusOf('1v 2v', { ...ledByN1, unfit: [peerId(2)] }),
    { step: 'blocked', reason: 'no other voter is fit to lead, and has caught up' },
  ],
  ['shrink', statusOf('1l 2v'), order({ type: 'remove', peer: 1 })],
  ['shrink', statusOf('2v'), { step: 'done' }],
]

for (const [move, status, expected] of TABLE) {
  const peers = status.descriptor.peers.map(({ peer, role }) => `${peer}${role[0]}`).join(' ')
  const expectedText = JSON.stringify(expected)
  test(`${move} over ${peers}, led by ${status.leader}${status.joint ? ', joint' : ''}: ${expectedText}`, () => {
    assert.deepEqual(nextMoveStep(moves[move], status), expected)
  })
}
