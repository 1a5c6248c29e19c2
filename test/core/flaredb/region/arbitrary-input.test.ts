/**
 * A region's replica and evaluator under arbitrary input: nothing throws, and rejected input
 * changes no state.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import {
  decodeRegionEntry,
  encodeRegionEntry,
} from '../../../../src/actors/flaredb/region/log-entry.ts'
import { readReplicaMeta, replicaOps } from '../../../../src/actors/flaredb/rows/region.ts'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { groupId, nodeName, peerId } from '../../../../src/base/ids.ts'
import { MalformedMessage } from '../../../../src/base/schema.ts'
import type { RegionEntry } from '../../../../src/core/flaredb/region/entry.ts'
import { RegionReplica } from '../../../../src/core/flaredb/region/replica.ts'
import type { MergeSourceState } from '../../../../src/core/flaredb/region/replica-state.ts'
import {
  type RegionCommand,
  type RegionDescriptor,
  regionId,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { GroupKeys } from '../../../../src/storage/keyspace.ts'
import { regionCommand } from './arbitraries.ts'
import { bytesOf, descriptorOf, metaOf, RegionFixture } from './region-fixture.ts'

const KEYS = new GroupKeys(groupId('region-7'))
const ALL = { from: EMPTY, to: EMPTY }

function stateOf(replica: RegionReplica) {
  const locks: unknown[] = []
  replica.locks.walk(ALL, (lock) => locks.push(lock) > 0)
  const meta = { ...replica.meta(), appliedIndex: 0, appliedTerm: 0 }
  return { meta, locks, sessions: replica.sessions.records() }
}

/** Results that mean the command was not executed. */
const REJECTIONS = new Set(['mismatch', 'locked', 'conflict'])

test('a command that the evaluator rejects changes nothing', () => {
  fc.assert(
    fc.property(fc.array(regionCommand, { maxLength: 30, size: 'max' }), (commands) => {
      const fixture = new RegionFixture()
      const state = () => ({ ...stateOf(fixture.replica), versions: fixture.disk.versions() })
      for (const command of commands) {
        const before = state()
        const outcome = fixture.run(command)
        fixture.replica.locks.checkInvariants()
        fixture.replica.sessions.checkInvariants()
        const rejected = outcome.type !== 'result' || REJECTIONS.has(outcome.result.op)
        if (rejected) assert.deepEqual(state(), before)
      }
    }),
    { numRuns: 300 },
  )
})

/** An entry built for the replica's state `age` steps earlier. */
type PlannedEntry = { readonly age: number; make(descriptor: RegionDescriptor): RegionEntry }

const key = fc.constantFrom('', 'a', 'b', 'c', 'd').map(bytesOf)
const driverEpoch = fc.nat(3)
const SIZE = { rows: 1, bytes: 10 }

/** The sealed left neighbor of a region. */
const sourceOf = (target: RegionDescriptor): RegionDescriptor => ({
  ...target,
  id: regionId(30),
  from: EMPTY,
  to: target.from,
})

const make = fc.oneof<fc.Arbitrary<PlannedEntry['make']>[]>(
  fc
    .tuple(driverEpoch, fc.array(key, { maxLength: 2 }), fc.nat(2))
    .map(([driverEpoch, keys, parts]) => ({ epoch, peers }) => {
      const children = Array.from({ length: parts }, (_, i) => ({
        region: regionId(20 + i),
        peers: peers.map(({ peer }) => peerId(100 * (i + 1) + peer)),
      }))
      return { type: 'split', epoch, driverEpoch, keys, children, sizes: keys.map(() => SIZE) }
    }),
  fc.tuple(driverEpoch, fc.nat(12)).map(([driverEpoch, id]) => ({ epoch }) => {
    const store = nodeName(`s${id}`)
    const peer = { peer: peerId(2 + id), store, incarnation: 'a', role: 'learner' } as const
    return { type: 'announce', epoch, driverEpoch, peer }
  }),
  driverEpoch.map((driverEpoch) => (descriptor) => {
    const { epoch } = descriptor
    return { type: 'prepare-merge', epoch, driverEpoch, target: sourceOf(descriptor) }
  }),
  driverEpoch.map((driverEpoch) => (descriptor) => {
    const { epoch } = descriptor
    return { type: 'commit-merge', epoch, driverEpoch, source: sourceOf(descriptor) }
  }),
  fc
    .record({ type: fc.constantFrom('refuse-merge', 'rollback-merge'), driverEpoch })
    .map((entry) => ({ epoch }) => ({ ...entry, epoch })),
  fc
    .record({
      driverEpoch,
      step: fc.constantFrom('seal', 'unseal', 'convert', 'switch'),
      mode: fc.constantFrom('strong', 'eventual'),
      modeEpoch: fc.nat(3),
    })
    .map((entry) => ({ epoch: { version } }) => {
      return { type: 'mode', version, ts: timestamp(9n), size: SIZE, ...entry }
    }),
  driverEpoch.map((driverEpoch) => () => ({ type: 'driver', driverEpoch })),
  fc.constant(({ epoch: { version } }) => ({ type: 'digest', version, ts: timestamp(9n) })),
)

const planned: fc.Arbitrary<PlannedEntry> = fc.record({ age: fc.constantFrom(0, 0, 1, 4), make })

function sealedSource(entry: RegionEntry, target: RegionDescriptor): MergeSourceState | undefined {
  if (entry.type !== 'commit-merge') return undefined
  return { meta: { ...metaOf(entry.source), mergeTarget: target }, sessions: [], locks: [] }
}

test('no entry throws, whatever was applied since it was proposed, and a rejected one changes nothing', () => {
  const steps = fc.array(fc.oneof(planned, regionCommand), { maxLength: 40, size: 'max' })
  fc.assert(
    fc.property(steps, (all: readonly (PlannedEntry | RegionCommand)[]) => {
      const fixture = new RegionFixture(descriptorOf({ from: bytesOf('\0') }))
      const follower = new RegionReplica(fixture.replica.meta(), [], [])
      const descriptors: RegionDescriptor[] = []
      const apply = (data: Uint8Array, proposedFor: RegionDescriptor): void => {
        const entry = decodeRegionEntry(data)
        const before = stateOf(follower)
        const at = { index: follower.appliedIndex + 1, term: 6 }
        const applied = follower.apply(at, entry, sealedSource(entry, proposedFor))
        assertStorable(follower)
        if (applied.outcome === 'done') return
        assert.deepEqual(applied, { outcome: applied.outcome, writes: [], adminResult: undefined })
        assert.deepEqual(stateOf(follower), before)
      }
      for (const step of all) {
        descriptors.unshift(follower.descriptor)
        if ('op' in step) {
          // The leader's own replica gets no admin entries, so its entries also become stale.
          fixture.submit(step)
          while (fixture.reads.length + fixture.pendingTimestamps.length > 0) fixture.step(0)
          for (const { data } of fixture.proposals) apply(data, follower.descriptor)
          fixture.settle()
        } else {
          const descriptor = descriptors[step.age] ?? follower.descriptor
          apply(encodeRegionEntry(step.make(descriptor)), descriptor)
        }
      }
    }),
    { numRuns: 300 },
  )
})

function assertStorable(replica: RegionReplica): void {
  const ops = replicaOps(KEYS, { ...replica.takeChanges(), descriptorChanged: true })
  const [applied, shape] = ops.flatMap((op) => (op.type === 'put' ? [op.value] : []))
  assert.ok(applied && shape)
  assert.deepEqual(readReplicaMeta(KEYS, applied, shape), replica.meta())
}

test('an entry that replicas could not decode is not encoded', () => {
  const keys = Array.from({ length: 257 }, (_, i) => bytesOf(`k${i}`))
  const epoch = { version: 1, confVer: 1 }
  const split = { type: 'split', epoch, driverEpoch: 0, keys, children: [], sizes: [] } as const
  assert.throws(() => encodeRegionEntry(split), MalformedMessage)
})
