/** The staged rows of a snapshot must stay unchanged once Raft has accepted the snapshot. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupActor } from '../../../src/actors/chainfire/group/protocol.ts'
import { stagingForCopy } from '../../../src/actors/raft-peer/snapshot-install.ts'
import { SnapshotReceiver } from '../../../src/actors/raft-peer/snapshot-receiver.ts'
import type { SnapshotLoader } from '../../../src/actors/raft-peer/state-machine.ts'
import { groupId, nodeName, peerId } from '../../../src/base/ids.ts'
import { RaftMachine } from '../../../src/core/raft/machine.ts'
import { RAFT_DEFAULTS } from '../../../src/core/raft/types.ts'
import type { KeyRange } from '../../../src/storage/store.ts'
import { ScriptedContext } from '../../support/scripted-context.ts'
import { UNUSED_CALLER, UNUSED_SNAPSHOTS, unused } from '../../support/unused.ts'

const [self, leader] = [peerId(1), peerId(2)]
const configuration = { voters: [self, leader], outgoing: [], learners: [], autoLeave: false }

function createFollower(loader: Partial<SnapshotLoader> = {}) {
  const raft = new RaftMachine(
    { ...RAFT_DEFAULTS, self, seed: 1 },
    {
      hardState: { term: 1, vote: undefined, commit: 0 },
      base: { index: 0, term: 0, configuration },
      entries: [],
      applied: 0,
    },
  )
  /** The ranges that the receiver has scanned in order to delete their rows. */
  const cleared: KeyRange[] = []
  const context = new ScriptedContext(groupActor.ref(nodeName('n1'), 'one'))
  context.scan = (range, _limit, onPage) => {
    cleared.push(range)
    onPage({ rows: [], more: false })
  }
  const receiver = new SnapshotReceiver<undefined>({
    context,
    raft,
    admission: { admitsBulk: () => true },
    snapshots: {
      ...UNUSED_SNAPSHOTS,
      rangesOf: () => [],
      staging: () => stagingForCopy(groupId('one')),
      createLoader: () => ({ finish: unused, ...loader }),
    },
  })
  const replies: unknown[] = []
  const record = (reply: unknown) => replies.push(reply)
  const sender = { ...UNUSED_CALLER, reply: record, reject: record }
  function offer(id: string, index: number): unknown {
    const meta = { index, term: 1, configuration }
    receiver.onOffer({ id, from: leader, to: self, term: 1, meta, header: undefined }, sender)
    return replies.pop()
  }
  function sendChunk(id: string, sequence: number, last = false): void {
    receiver.onChunk({ kind: 'snapshot-chunk', id, sequence, rows: [], last }, sender)
  }
  const sendLastChunk = (id: string) => sendChunk(id, 0, true)
  const sync = () => context.syncs.shift()?.()
  return { raft, receiver, cleared, replies, offer, sendChunk, sendLastChunk, sync }
}

test('the loader gets each chunk once, and the next one waits for it', () => {
  const loads: (() => void)[] = []
  const { offer, sendChunk, replies } = createFollower({ add: (_, done) => loads.push(done) })
  offer('first', 10)
  for (const sequence of [0, 0, 1, 2]) sendChunk('first', sequence)
  assert.deepEqual([loads.length, replies], [1, [1]])
  loads[0]?.()
  assert.deepEqual([loads.length, replies], [2, [1, 1, 2]])
})

test('a new offer does not replace a staged snapshot that Raft has accepted', () => {
  const { raft, receiver, cleared, offer, sendLastChunk, sync } = createFollower()
  assert.equal(offer('first', 10), 0)
  sendLastChunk('first')
  sync()
  // The Raft peer has not started the installation yet, as when applying is paused.
  assert.equal(raft.core.installing?.index, 10)
  assert.equal(offer('second', 20), 'unwanted')
  assert.equal(receiver.incoming?.offer.id, 'first')
  assert.equal(cleared.length, 1, 'the staged rows are not deleted')
})

test('Raft never gets a snapshot that was replaced before it was durable', () => {
  const { raft, offer, sendLastChunk, sync } = createFollower()
  offer('first', 10)
  sendLastChunk('first')
  assert.equal(offer('second', 20), 0)
  sendLastChunk('second')
  sync()
  assert.equal(raft.status().leader, undefined, 'Raft has received no snapshot')
  sync()
  assert.equal(raft.core.installing?.index, 20)
})
