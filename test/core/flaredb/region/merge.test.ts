/**
 * Merges in the region state machine: sealing the source, absorbing it, and the epoch checks that
 * make the target's log decide.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { mergedMeta, validateMerge } from '../../../../src/core/flaredb/region/merge.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import type { MergeSourceState } from '../../../../src/core/flaredb/region/replica-state.ts'
import { SessionTable } from '../../../../src/core/flaredb/region/sessions.ts'
import {
  namespaceId,
  type RegionDescriptor,
  regionId,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf, descriptorOf, metaOf } from './region-fixture.ts'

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

  /** The state that a target would load from disk. */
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
  const { mergeTarget, descriptor } = source.replica
  assert.ok(mergeTarget)
  const entry = {
    type: 'commit-merge',
    epoch: mergeTarget.epoch,
    driverEpoch: 0,
    source: descriptor,
  } as const
  return target.apply(entry, source.sealed)
}

describe('A sealed source', () => {
  it('raises both epoch numbers and rejects later entries', () => {
    const source = new Log(LEFT)
    assert.equal(seal(source, RIGHT).outcome, 'done')
    const { epoch } = source.replica.descriptor
    assert.deepEqual(epoch, { version: 5, confVer: 3 })
    const before = { ...source.replica.meta(), appliedIndex: 0 }
    const late: RegionEntry[] = [
      { type: 'driver', driverEpoch: 9 },
      { type: 'digest', version: 5, ts: timestamp(1n) },
      { type: 'announce', epoch, driverEpoch: 9, peer: peersOf(90)[0]! },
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

  it('is rolled back only at its sealed epoch', () => {
    const source = new Log(LEFT)
    seal(source, RIGHT)
    const rollback = { type: 'rollback-merge', driverEpoch: 0 } as const
    assert.equal(source.apply({ ...rollback, epoch: LEFT.epoch }).outcome, 'epoch')
    const { epoch } = source.replica.descriptor
    assert.equal(source.apply({ ...rollback, epoch }).outcome, 'done')
    assert.equal(source.replica.mergeTarget, undefined)
    assert.deepEqual(source.replica.descriptor.epoch, { version: 6, confVer: 3 })
    assert.equal(source.apply({ ...rollback, epoch }).outcome, 'epoch', 'once')
  })
})

describe('A merge target', () => {
  it("takes over the source's state, with an epoch version above both", () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, RIGHT)
    assert.equal(commit(target, source).outcome, 'done')
    const { descriptor, mergedSource } = target.replica
    assert.deepEqual(descriptor, { ...RIGHT, from: EMPTY, epoch: { version: 6, confVer: 5 } })
    assert.deepEqual(mergedSource, source.replica.descriptor)
  })

  it('rejects the merge after its epoch has changed', () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, RIGHT)
    const refuse = { type: 'refuse-merge', epoch: RIGHT.epoch, driverEpoch: 0 } as const
    assert.equal(target.apply(refuse).outcome, 'done')
    assert.equal(commit(target, source).outcome, 'epoch')
    assert.equal(target.apply(refuse).outcome, 'epoch', 'once')
    assert.equal(target.replica.descriptor.epoch.version, RIGHT.epoch.version + 1)
  })

  it('rejects a source that was sealed for an earlier epoch', () => {
    const [source, target] = [new Log(LEFT), new Log(RIGHT)]
    seal(source, { ...RIGHT, epoch: { version: 2, confVer: 5 } })
    const { descriptor } = source.replica
    const entry = { type: 'commit-merge', driverEpoch: 0, source: descriptor } as const
    assert.equal(target.apply({ ...entry, epoch: RIGHT.epoch }, source.sealed).outcome, 'epoch')
    assert.equal(target.replica.descriptor, RIGHT)
  })

  it('rejects different stores or namespaces, non-adjacent regions and learners', () => {
    const [first, ...rest] = LEFT.peers
    assert.ok(first)
    const table: readonly (readonly [Partial<RegionDescriptor>, RegExp])[] = [
      [{ to: bytesOf('k') }, /not adjacent/],
      [{ namespace: namespaceId(9) }, /different namespaces/],
      [{ peers: rest }, /different stores/],
      [{ peers: [{ ...first, incarnation: 'another' }, ...rest] }, /different stores/],
      [{ peers: [{ ...first, role: 'learner' }, ...rest] }, /learner/],
      [{ id: RIGHT.id }, /itself/],
    ]
    for (const [change, expected] of table) {
      assert.match(`${validateMerge({ ...LEFT, ...change }, RIGHT)}`, expected)
    }
    assert.equal(validateMerge(LEFT, RIGHT), undefined)
  })

  it('keeps the time of the latest recovery of either region', () => {
    const metaAt = (region: RegionDescriptor, recoveredMs?: number) =>
      metaOf({ ...region, recoveredMs })
    const merged = (target?: number, source?: number) =>
      mergedMeta(metaAt(RIGHT, target), metaAt(LEFT, source)).descriptor.recoveredMs
    assert.deepEqual([merged(), merged(undefined, 1), merged(2, 1)], [undefined, 1, 2])
  })
})

const idempotencyKeyOf = (session: number, sequence: number) => ({
  session: timestamp(BigInt(session)),
  sequence,
  ackedBelow: 0,
})

describe('Merging session tables', () => {
  for (const evicting of ['the target', 'the source']) {
    it(`evicts a session that ${evicting} may have evicted, even if the other has it`, () => {
      const [full, other] = [new SessionTable(), new SessionTable()]
      const version = timestamp(1n)
      for (let session = 1; session <= 1100; session++) {
        full.add({ idempotencyKey: idempotencyKeyOf(session, 2), version })
      }
      // Use it often, so that it is not the first to be evicted.
      for (let i = 0; i < 2000; i++) other.add({ idempotencyKey: idempotencyKeyOf(5, 1), version })
      const [target, source] = evicting === 'the target' ? [full, other] : [other, full]
      target.merge(source.records(), source.evicted)
      assert.equal(target.lookup(idempotencyKeyOf(5, 2)).status, 'unknown')
      assert.equal(target.lookup(idempotencyKeyOf(1100, 2)).status, 'applied')
      assert.equal(target.lookup(idempotencyKeyOf(1101, 1)).status, 'new')
    })
  }

  const idempotencyKeys = fc.array(
    fc.record({
      here: fc.boolean(),
      session: fc.bigInt({ min: 1n, max: 1400n }),
      sequence: fc.nat({ max: 400 }),
      ackedBelow: fc.nat({ max: 40 }),
    }),
    { maxLength: 3000, size: 'max' },
  )

  it('never reports a write as new that either region has applied', () => {
    fc.assert(
      fc.property(idempotencyKeys, (generated) => {
        const [one, other] = [new SessionTable(), new SessionTable()]
        for (const { here: inTarget, session, sequence, ackedBelow } of generated) {
          const idempotencyKey = {
            session: timestamp(session),
            sequence: sequence + ackedBelow,
            ackedBelow: ackedBelow,
          }
          const region = inTarget ? one : other
          if (region.lookup(idempotencyKey).status !== 'new') continue
          region.add({ idempotencyKey, version: timestamp(BigInt(sequence)) })
        }
        one.merge(other.records(), other.evicted)
        one.checkInvariants()
        for (const { session, sequence, ackedBelow } of generated) {
          const idempotencyKey = {
            session: timestamp(session),
            sequence: sequence + ackedBelow,
            ackedBelow: ackedBelow,
          }
          assert.notEqual(one.lookup(idempotencyKey).status, 'new')
        }
        const recovered = new SessionTable(one.records(), one.evicted)
        assert.deepEqual(recovered.records(), one.records(), 'a restart restores the same order')
      }),
      { numRuns: 60 },
    )
  })
})
