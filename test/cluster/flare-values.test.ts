/**
 * A load of large values on three processes with worker threads, which are killed again and again.
 * The full tier loads 2 GB through 50 kills.
 */

// @covers src/storage/values src/storage/level src/actors/flaredb/rows/value-area.ts

import assert from 'node:assert/strict'
import { globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { FLARE_OPERATION_NAMES, type WorkloadSpec } from '../../sim/engine/faults/schedule.ts'
import { FlareLoad } from '../../sim/flaredb/real-load.ts'
import { Clock } from '../../sim/real/history.ts'
import { RealHost } from '../../sim/real/host.ts'
import type { FlareClient } from '../../src/client/flaredb/index.ts'
import { BATCH_ROWS, checkBatches, writeBatch } from '../support/bulk-rows.ts'
import { until } from '../support/cluster.ts'
import { FlareCluster } from '../support/flare-cluster.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

const KILLS = IS_FULL_TIER ? 50 : 4
const BATCHES_PER_KILL = IS_FULL_TIER ? 160 : 16
/** In the first rounds, most values go to a namespace that is dropped, so the others must move. */
const ROUNDS_WITH_GARBAGE = 3
const GARBAGE_PER_BATCH = 3
const PATIENCE_MS = 180_000
/** Each of the two workers may keep its last file. */
const LEFTOVER_BYTES = 2 * 12e6

const WORKLOAD: WorkloadSpec = {
  ...{ clients: 2, watchers: 0, keys: 10, operations: 0, thinkTimeUs: 100_000, valueBytes: 0 },
  ...{ mix: FLARE_OPERATION_NAMES, background: [] },
}

/** The collector may remove a file between the listing and its measurement. */
const valueFileBytes = (data: string): number =>
  globSync(join(data, 'store', 'versions-*.seg'))
    .map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, size) => sum + size, 0)

/** Retries a change of a namespace, whose first attempt may have been applied. */
const untilExists = (db: FlareClient, name: string, exists: boolean): Promise<void> =>
  until(
    PATIENCE_MS,
    () => `${name} was not ${exists ? 'created' : 'dropped'}`,
    () =>
      (exists ? db.admin.createNamespace(name) : db.admin.dropNamespace(name)).then(
        () => true,
        ({ reason }) => reason === (exists ? 'exists' : 'not-found'),
      ),
  )

async function loadRound(db: FlareClient, round: number): Promise<void> {
  const garbage = round < ROUNDS_WITH_GARBAGE ? `garbage-${round}` : undefined
  if (garbage) await untilExists(db, garbage, true)
  let next = round * BATCHES_PER_KILL
  async function work(): Promise<void> {
    while (next < (round + 1) * BATCHES_PER_KILL) {
      const batch = next++
      await writeBatch(db.namespace('loaded'), batch)
      for (let i = 0; garbage && i < GARBAGE_PER_BATCH; i++)
        await writeBatch(db.namespace(garbage), batch + i / 10)
    }
  }
  await Promise.all([work(), work(), work()])
  if (garbage) await untilExists(db, garbage, false)
}

it('keeps every value through kills, and frees the space of those that are dropped', {
  timeout: IS_FULL_TIER ? 2_400_000 : 600_000,
}, async (t) => {
  const cluster = await FlareCluster.start({ regionMiB: IS_FULL_TIER ? 64 : 4 })
  t.after(() => cluster.stop())
  const { db, nodes } = cluster
  const names = new Map(nodes.nodes.map(({ name }, i) => [nodes.endpoints[i] as string, name]))
  const host = new RealHost({ nodes: names, seed: 1, clock: new Clock() })
  t.after(() => host.close())
  const checked = new FlareLoad(host, { spec: WORKLOAD, keepsEventualWrites: true })
  await untilExists(db, 'loaded', true)

  let isOver = false
  const checking = checked.run(
    () => !isOver,
    () => false,
  )
  try {
    for (let round = 0; round < KILLS; round++) {
      const restart = async (): Promise<void> => {
        await nodes.kill(round % 3)
        await nodes.startNode(round % 3)
      }
      await Promise.all([loadRound(db, round), restart()])
    }
  } finally {
    isOver = true
    await checking
  }
  const { violations, calls } = (await checked.finish())()
  t.diagnostic(`${calls.length} checked calls`)
  assert.deepEqual(violations, [])

  await checkBatches(db.namespace('loaded'), KILLS * BATCHES_PER_KILL)
  const rows = KILLS * BATCHES_PER_KILL * BATCH_ROWS
  await cluster.assertConsistent(PATIENCE_MS, '--namespace', 'loaded')

  const fileBytes = () => nodes.nodes.map(({ data }) => valueFileBytes(data))
  assert.ok(Math.min(...fileBytes()) > rows * 1000, `the files have only ${fileBytes()} bytes`)
  await untilExists(db, 'loaded', false)
  await until(
    IS_FULL_TIER ? 600_000 : PATIENCE_MS,
    () => `the files still have ${fileBytes()} bytes`,
    () => Math.max(...fileBytes()) < LEFTOVER_BYTES,
  )
})
