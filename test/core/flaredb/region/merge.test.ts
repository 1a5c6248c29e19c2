/** Merging in the machine: what sealing stops, what a target takes over, and that only the target's log decides. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import type { MergeSourceState } from '../../../../src/core/flaredb/region/applied.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { validateMerge } from '../../../../src/core/flaredb/region/merge.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import { SessionTable } from '../../../../src/core/flaredb/region/sessions.ts'
import {
  type RegionDescriptor,
  regionId,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf, descriptorOf, metaOf } from './region-bed.ts'

const peersOf = (first: number): RegionDescriptor['peers'] =>
  [0, 1, 2].map((i) => ({
    peer: peerId(first + i),
    store: nodeName(`n${i + 1}`),
    incarnation: `${i}`,
    role: 'voter',
  }))

const LEFT = descriptorOf({
  id: regionId(8),
  to: bytesOf('m'),
  epoch: { version: 4, confVer: 2 },
  peers: peersOf(80),
})
const RIGHT = descriptorOf({
  from: bytesOf('m'),
  epoch: { version: 3, confVer: 5 },
  peers: peersOf(70),
})

class Log {
  readonly replica: RegionReplica
  #index = 5

  constructor(descriptor: RegionDescriptor) {
    this.replica = new RegionReplica(metaOf(descriptor), [], [])
  }

  apply(entry: RegionEntry, source?: MergeSourceState) {
    this.#index += 1
    return this.replica.apply({ index: this.#index, term: 6 }, entry, source)
  }

  /** What lies on its disk. */
  get sealed(): MergeSourceState {
    const locks: MergeSourceState['locks'][number][] = []
    this.replica.locks.walk({ from: EMPTY, to: EMPTY }, (lock) => locks.push(lock) > 0)
    return { meta: this.replica.meta(), sessions: this.replica.sessions.records(), locks }
  }
}

const seal = (source: Log, target: RegionDescriptor) =>
  source.apply({
    type: 'prepare-merge',
    epoch: source.replica.descriptor.epoch,
    driverEpoch: 0,
    target,
  })

const commit = (target: Log, source: Log) => {
  const { sealedFor, descriptor } = source.replica
  assert.ok(sealedFor)
  const entry = {
    type: 'commit-merge',
    epoch: sealedFor.epoch,
    driverEpoch: 0,
    source: descriptor,
  } as const
  return target.apply(entry, source.sealed)
}

describe('A sealed source', () => {
  it('has another epoch, in both numbers, and what comes after changes nothing', () => {
    const source = new Log(LEFT)
    assert.equal(seal(source, RIGHT).outcome, 'done')
    const { epoch } = source.replica.descriptor
    assert.deepEqual(epoch, { version: 5, confVer: 3 })
    const before = { ...source.replica.meta(), appliedIndex: 0 }
    const late: RegionEntry[] = [
      { type: 'driver', driverEpoch: 9 },
      { type: 'digest', version: 5, at: timestamp(1n) },
      { type: 'announce', epoch, driverEpoch: 9, peer: { ...peersOf(90)[0] } as never },
      { type: 'prepare-merge', epoch, driverEpoch: 9, target: RIGHT },
      {
        type: 'data',
        version: 5,
        writes: [],
        freed: { rows: 0, bytes: 0 },
        sessionResults: [],
        safePoint: timestamp(7n),
      },
    ]
    for (const entry of late) assert.equal(source.apply(entry).outcome, 'epoch', entry.type)
    assert.deepEqual({ ...source.replica.meta(), appliedIndex: 0 }, before)
  })

  it('goes on only under the very epoch under which it was sealed', () => {
    const source = new Log(LEFT)
    seal(source, RIGHT)
    const rollback = { type: 'rollback-merge', driverEpoch: 0 } as const
    assert.equal(source.apply({ ...rollback, epoch: LEFT.epoch }).outcome, 'epoch')
    const { epoch } = source.replica.descriptor
    assert.equal(source.apply({ ...rollback, epoch }).outcome, 'done')
    assert.equal(source.replica.sealedFor, undefined)
    assert.deepEqual(source.replica.descriptor.epoch, { version: 6, confVer: 3 })
    assert.equal(source.apply({ ...rollback, epoch }).outcome, 'epoch', 'once')
  })
})

describe('A target', () => {
  it('has all that its source had, under a version above both', () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, RIGHT)
    assert.equal(commit(target, source).outcome, 'done')
    const { descriptor, absorbed } = target.replica
    assert.deepEqual(descriptor, { ...RIGHT, from: EMPTY, epoch: { version: 6, confVer: 5 } })
    assert.deepEqual(absorbed, source.replica.descriptor)
  })

  it('takes nobody in once its epoch moved, whoever is sealed', () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, RIGHT)
    const refuse = { type: 'refuse-merge', epoch: RIGHT.epoch, driverEpoch: 0 } as const
    assert.equal(target.apply(refuse).outcome, 'done')
    assert.equal(commit(target, source).outcome, 'epoch')
    assert.equal(target.apply(refuse).outcome, 'epoch', 'once')
    assert.equal(target.replica.descriptor.epoch.version, RIGHT.epoch.version + 1)
  })

  it('takes nobody in who was sealed for it as it was before', () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, { ...RIGHT, epoch: { version: 2, confVer: 5 } })
    const { descriptor } = source.replica
    const entry = { type: 'commit-merge', driverEpoch: 0, source: descriptor } as const
    assert.equal(target.apply({ ...entry, epoch: RIGHT.epoch }, source.sealed).outcome, 'epoch')
    assert.equal(target.replica.descriptor, RIGHT)
  })

  it('refuses strangers: other stores, other namespaces, no neighbours, learners', () => {
    const [first, ...rest] = LEFT.peers
    assert.ok(first)
    const table: readonly (readonly [Partial<RegionDescriptor>, RegExp])[] = [
      [{ to: bytesOf('k') }, /no neighbours/],
      [{ namespace: 9 as never }, /two namespaces/],
      [{ peers: rest }, /different stores/],
      [{ peers: [{ ...first, incarnation: 'another' }, ...rest] }, /different stores/],
      [{ peers: [{ ...first, role: 'learner' }, ...rest] }, /learner/],
      [{ id: RIGHT.id }, /itself/],
    ]
    for (const [change, why] of table) {
      assert.match(`${validateMerge({ ...LEFT, ...change }, RIGHT)}`, why)
    }
    assert.equal(validateMerge(LEFT, RIGHT), undefined)
  })
})

const markOf = (session: number, sequence: number) => ({
  session: timestamp(BigInt(session)),
  sequence,
  ackedBelow: 0,
})

describe('Sessions of two regions', () => {
  for (const forgetful of ['the target', 'the source']) {
    it(`are forgotten where ${forgetful} forgot some answer, whatever the other knows`, () => {
      const [full, other] = [new SessionTable(), new SessionTable()]
      const version = timestamp(1n)
      for (let session = 1; session <= 1100; session++) {
        full.add({ idempotencyKey: markOf(session, 2), version })
      }
      // Used so often that it is not the first to go.
      for (let i = 0; i < 2000; i++) other.add({ idempotencyKey: markOf(5, 1), version })
      const [target, source] = forgetful === 'the target' ? [full, other] : [other, full]
      target.merge(source.records(), source.evicted)
      assert.equal(target.lookup(markOf(5, 2)).known, 'forgotten')
      assert.equal(target.lookup(markOf(1100, 2)).known, 'answered')
      assert.equal(target.lookup(markOf(1101, 1)).known, 'new')
    })
  }

  const marks = fc.array(
    fc.record({
      here: fc.boolean(),
      session: fc.bigInt({ min: 1n, max: 1400n }),
      sequence: fc.nat({ max: 400 }),
      answeredBelow: fc.nat({ max: 40 }),
    }),
    { maxLength: 3000, size: 'max' },
  )

  it('never call a write new that either has answered', () => {
    fc.assert(
      fc.property(marks, (drawn) => {
        const [one, other] = [new SessionTable(), new SessionTable()]
        for (const { here, session, sequence, answeredBelow } of drawn) {
          const mark = {
            session: timestamp(session),
            sequence: sequence + answeredBelow,
            ackedBelow: answeredBelow,
          }
          const region = here ? one : other
          if (region.lookup(mark).known !== 'new') continue
          region.add({ idempotencyKey: mark, version: timestamp(BigInt(sequence)) })
        }
        one.merge(other.records(), other.evicted)
        one.audit()
        for (const { session, sequence, answeredBelow } of drawn) {
          const mark = {
            session: timestamp(session),
            sequence: sequence + answeredBelow,
            ackedBelow: answeredBelow,
          }
          assert.notEqual(one.lookup(mark).known, 'new')
        }
        const again = new SessionTable(one.records(), one.evicted)
        assert.deepEqual(again.records(), one.records(), 'as a new life finds them')
      }),
      { numRuns: 60 },
    )
  })
})
