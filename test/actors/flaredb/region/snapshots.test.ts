/** Which snapshots a region's peer accepts. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  RegionSnapshots,
  type SnapshotOwner,
} from '../../../../src/actors/flaredb/region/snapshots.ts'
import { LEFT, MergeCluster } from '../../../support/merge-cluster.ts'
import { FIRST } from '../../../support/region-cluster.ts'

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
