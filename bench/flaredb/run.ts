/** `npm run bench -- flaredb`. Measures the systems one at a time. */

import { type BareScan, measureBareScan } from '../bare/rows-scan.ts'
import { BareWriters } from '../bare/writers.ts'
import { type BenchCluster, startEtcd, startPlasma } from '../clusters.ts'
import { LoadProcess } from '../load/load-process.ts'
import { VALUE_BYTES } from '../load/loads.ts'
import { hasRedis, Redis } from '../redis.ts'
import { FlareBench, revisionTarget } from './flare-rows.ts'
import { emptyRow, measureRow, type Row } from './measure.ts'
import {
  BARE_BLOCKS,
  BARE_SCAN_ROWS,
  BARE_WINDOW,
  BATCH,
  CHAINFIRE_PUT,
  KEYS,
  OPERATIONS,
  type Operation,
  PAGE,
  REDIS_PIPELINE,
  REDIS_SETS,
  REGIONS,
  type RowPlan,
  scaled,
} from './plan.ts'

export interface FlareBenchOptions {
  /** Multiplier for the operation counts. */
  readonly scale: number
  /** Config overrides, `key=value`. */
  readonly sets: readonly string[]
  /** Numbers of regions to measure. */
  readonly regions: readonly number[]
  /** The operations to measure, each with its baseline. */
  readonly operations: readonly Operation[]
  /** Called as each result becomes available. */
  readonly onRow: (row: Row) => void
}

export const QUICK = 0.2

export async function measureFlare(options: FlareBenchOptions): Promise<Row[]> {
  const { scale, onRow, operations } = options
  const measures = (operation: Operation): boolean => operations.includes(operation)
  const rows: Row[] = []
  const report = (...more: readonly Row[]): void => {
    for (const row of more) {
      rows.push(row)
      onRow(row)
    }
  }
  const load = new LoadProcess()
  try {
    if (measures('eventual')) report(...(await redisRows(scale)))
    if (measures('scan')) {
      report(...scanRows(await measureBareScan(KEYS, PAGE, BARE_SCAN_ROWS * scale)))
    }
    if (measures('batch')) report(await bareRow(scale))
    if (measures('put')) report(await etcdRow(load, scale))
    await plasmaRows(load, options, report)
    // Repeat the baseline, because the machine's speed may have drifted.
    if (measures('batch')) report(await bareRow(scale))
  } finally {
    load.end()
  }
  return rows
}

export const allRegions = REGIONS
export const allOperations = OPERATIONS

async function redisRows(scale: number): Promise<Row[]> {
  const plan = (load: number): RowPlan => ({
    ...CHAINFIRE_PUT,
    operation: 'put',
    connections: 50,
    streams: load,
    unit: 'SETs',
  })
  const pipelines = [1, REDIS_PIPELINE]
  if (!hasRedis()) {
    const missing = 'redis-server is not installed: apt-get install redis-server'
    return pipelines.map((pipeline) => emptyRow('redis', plan(pipeline), missing))
  }
  const redis = await Redis.start()
  try {
    const rows: Row[] = []
    for (const pipeline of pipelines) {
      const sets = Math.round(REDIS_SETS * scale)
      const row = await redis.sets(sets, KEYS, VALUE_BYTES, pipeline)
      rows.push({
        ...emptyRow('redis', plan(pipeline), row.void),
        perSecond: row.perSecond,
        rowsPerSecond: row.perSecond,
        cpuPerRow: (1e6 * row.cpuSeconds) / sets,
        memoryBytes: row.memoryBytes,
      })
    }
    return rows
  } finally {
    await redis.stop()
  }
}

function scanRows({ perSecond, pagedPerSecond }: BareScan): Row[] {
  const plan: RowPlan = {
    ...CHAINFIRE_PUT,
    operation: 'scan',
    connections: 1,
    streams: 1,
    unit: 'pages',
  }
  const row = (who: string, rows: number): Row => ({
    ...emptyRow(who, plan, ''),
    perSecond: rows / PAGE,
    rowsPerSecond: rows,
  })
  return [row('bare nextv', perSecond), row('bare nextv, one iterator per page', pagedPerSecond)]
}

async function bareRow(scale: number): Promise<Row> {
  const writers = await BareWriters.start()
  try {
    const job = { rows: BATCH, keys: KEYS, window: BARE_WINDOW }
    await writers.run({ ...job, blocks: 1000 })
    const { blocks, perSecond, cpuSeconds, memoryBytes } = await writers.run({
      ...job,
      blocks: Math.round(BARE_BLOCKS * scale),
    })
    const plan: RowPlan = {
      ...CHAINFIRE_PUT,
      operation: 'batch',
      connections: BARE_WINDOW,
      streams: 1,
      unit: 'batches',
    }
    return {
      ...emptyRow('bare writers', plan, ''),
      perSecond,
      rowsPerSecond: perSecond * BATCH,
      cpuPerRow: (1e6 * cpuSeconds) / (blocks * BATCH),
      memoryBytes,
    }
  } finally {
    await writers.stop()
  }
}

async function etcdRow(load: LoadProcess, scale: number): Promise<Row> {
  return withCluster(await startEtcd(), async (cluster) => {
    const plan = scaled(CHAINFIRE_PUT, scale)
    const warm = await revisionTarget('etcd', { cluster, load, tag: 1 }, false)
    await measureRow(warm, scaled(plan, 0.3))
    return measureRow(await revisionTarget('etcd', { cluster, load, tag: 2 }, false), plan)
  })
}

async function plasmaRows(
  load: LoadProcess,
  { scale, sets, regions, operations }: FlareBenchOptions,
  report: (...rows: readonly Row[]) => void,
): Promise<void> {
  await withCluster(await startPlasma(sets), async (cluster) => {
    const bench = new FlareBench(cluster, load, scale, operations)
    try {
      await bench.warm()
      for (const count of regions) report(...(await bench.rows(count)))
      if (operations.includes('eventual')) report(await bench.eventual())
    } finally {
      bench.close()
    }
  })
}

async function withCluster<T>(
  cluster: BenchCluster,
  run: (at: BenchCluster) => Promise<T>,
): Promise<T> {
  try {
    return await run(cluster)
  } finally {
    await cluster.stop()
  }
}
