/** Which snapshots a region's peer accepts, and what it deletes to install one. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  emptyState,
  regionGroup,
  regionKeys,
  stateOps,
} from '../../../../src/actors/flaredb/peer-bootstrap.ts'
import {
  planInstall,
  RegionSnapshots,
  type SnapshotOwner,
} from '../../../../src/actors/flaredb/region/snapshots.ts'
import { NamespaceKeys } from '../../../../src/actors/flaredb/rows/keyspace.ts'
import type { NodeActorOptions } from '../../../../src/actors/options.ts'
import { stagingForCopy } from '../../../../src/actors/raft-peer/snapshot-install.ts'
import { type Bytes, equalBytes } from '../../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../../src/base/ids.ts'
import type { ReplicaMeta } from '../../../../src/core/flaredb/region/replica-state.ts'
import {
  namespaceId,
  type RegionDescriptor,
  regionId,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { contains, type PutOp } from '../../../../src/storage/store.ts'
import { LEFT, MergeCluster } from '../../../support/merge-cluster.ts'
import { FIRST } from '../../../support/region-cluster.ts'
import { bytes } from '../../../support/requests.ts'

test('a peer accepts no older version, and a sealed source only a newer one', async () => {
  const cluster = await MergeCluster.withTwoRegions()
  const leader = await cluster.waitForServing(LEFT)
  const state = cluster.peer(leader, LEFT)?.state
  const snapshots = new RegionSnapshots({ replica: { state } } as SnapshotOwner, () => true)
  const accepts = (versionsAhead: number): boolean => {
    const { epoch, ...rest } = cluster.descriptorOf(LEFT, leader)
    const version = epoch.version + versionsAhead
    return snapshots.accepts({ ...rest, epoch: { ...epoch, version } })
  }
  assert.deepEqual([-1, 0, 1].filter(accepts), [0, 1])
  await cluster.seal(LEFT, FIRST)
  assert.deepEqual([-1, 0, 1].filter(accepts), [1])
})

test('an empty merge target never clears the versions in its range, even after a crash', () => {
  const [node, incarnation] = [nodeName('n1'), 'first']
  const region = (id: number, from: string, to: string, version: number): RegionDescriptor => ({
    ...{ id: regionId(id), namespace: namespaceId(1), from: bytes(from), to: bytes(to) },
    epoch: { version, confVer: 1 },
    peers: [{ peer: peerId(id), store: node, incarnation, role: 'voter' }],
  })
  const [target, source, merged] = [
    region(1, 'm', '', 2),
    region(2, '', 'm', 3),
    region(1, '', '', 4),
  ]
  const rowsOf = (meta: ReplicaMeta) =>
    stateOps(regionKeys(meta.descriptor.id), meta, []) as PutOp[]
  const snapshot = rowsOf({ ...emptyState(merged, 20), mergedSource: source })
  const staged = stagingForCopy(regionGroup(target.id)).puts(
    snapshot.map(({ key, value }) => [key, value]),
  )
  const sealed = rowsOf({ ...emptyState(source, 9), mergeTarget: target })

  function clears(descriptor: RegionDescriptor, key: string): boolean {
    const rows = [...rowsOf(emptyState(descriptor, 0)), ...sealed, ...staged]
    const read = (wanted: Bytes) => rows.find((row) => equalBytes(row.key, wanted))?.value
    const context = { read, mark: () => {} }
    const { clear } = planInstall(context, target.id, { node, incarnation } as NodeActorOptions)
    const row = new NamespaceKeys(target.namespace).version(bytes(key), timestamp(1n))
    return clear.some((range) => contains(range, row))
  }
  assert.deepEqual([clears(target, 'a'), clears(target, 'x')], [true, false])
  // The installation has copied the merged region's descriptor, but not yet its applied index.
  assert.equal(clears(merged, 'x'), false)
})
