/** Read-only transactions, and waiting for a physical compaction. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { NodeName } from '../../../../src/base/ids.ts'
import type { RequestOp, TxnRequest } from '../../../../src/core/chainfire/kv/types.ts'
import { InlineCluster } from '../../../support/inline-cluster.ts'
import { put, range, text } from '../../../support/requests.ts'
import { unwrap } from './helpers.ts'

const readOnlyTxn = (serializable: boolean, ...keys: readonly string[]): TxnRequest => ({
  compare: [],
  success: keys.map((key): RequestOp => ({ op: 'range', request: range(key, { serializable }) })),
  failure: [],
})

const values = async (cluster: InlineCluster, node: NodeName, request: TxnRequest) => {
  const response = unwrap(await cluster.resolve(cluster.router(node).readTxn(request)))
  return response.responses.map((result) => {
    assert.ok(result.op === 'range')
    return result.response.kvs.map((kv) => text(kv.value)).join()
  })
}

test('every member serves a linearizable read-only transaction without a log entry', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  unwrap(await cluster.resolve(cluster.router(leader).write(put('a', '1'))))
  for (let i = 0; i < 5; i++) {
    unwrap(await cluster.resolve(cluster.router(leader).write(put('b', `${i}`))))
    const { lastIndex } = await cluster.status(leader)
    for (const name of cluster.names) {
      assert.deepEqual(await values(cluster, name, readOnlyTxn(false, 'a', 'b', 'c')), [
        '1',
        `${i}`,
        '',
      ])
    }
    assert.equal((await cluster.status(leader)).lastIndex, lastIndex)
  }
})

test('without a quorum only a transaction of serializable ranges succeeds', async () => {
  const cluster = new InlineCluster({ nodes: 3 })
  const leader = await cluster.leader()
  unwrap(await cluster.resolve(cluster.router(leader).write(put('a', '1'))))
  for (const name of cluster.names) if (name !== leader) cluster.crash(name)
  const outcome = await cluster.resolve(cluster.router(leader).readTxn(readOnlyTxn(false, 'a')))
  assert.ok(!outcome.ok && 'unavailable' in outcome, inspect(outcome))
  assert.deepEqual(await values(cluster, leader, readOnlyTxn(true, 'a')), ['1'])
})

test('a physical compaction completes once the superseded rows are deleted', async () => {
  const limits = { compactionBatchLimit: 10, compactionPauseMs: 50 }
  const cluster = new InlineCluster({ nodes: 1, limits })
  const leader = await cluster.leader()
  const router = cluster.router(leader)
  for (let i = 0; i < 60; i++) unwrap(await cluster.resolve(router.write(put('a', `${i}`))))
  const { revision } = await cluster.status(leader)
  unwrap(await cluster.resolve(router.write({ op: 'compact', revision })))
  const { kv } = cluster.group(leader)
  assert.ok(kv.finishedCompactRevision < revision, 'the physical compaction is still running')
  unwrap(await cluster.resolve(router.waitForCompaction(revision)))
  assert.equal(kv.finishedCompactRevision, revision)
  unwrap(await cluster.resolve(router.waitForCompaction(revision)))
})

test('a physical compaction that a snapshot delayed resumes without further writes', async () => {
  const cluster = new InlineCluster({ nodes: 1 })
  const leader = await cluster.leader()
  const router = cluster.router(leader)
  for (let i = 0; i < 5; i++) unwrap(await cluster.resolve(router.write(put('a', `${i}`))))
  const { kv } = cluster.group(leader)
  const { revision } = kv
  const pin = kv.pin(kv.compactRevision)
  unwrap(await cluster.resolve(router.write({ op: 'compact', revision })))
  await cluster.world.advance(10_000)
  assert.ok(kv.finishedCompactRevision < revision, 'the pin delays the physical compaction')
  pin.release()
  await cluster.world.advance(1000)
  assert.equal(kv.finishedCompactRevision, revision)
})
