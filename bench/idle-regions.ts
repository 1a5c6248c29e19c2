/**
 * `npm run bench -- regions`: measures the cost of thousands of idle regions and the latency of the
 * first write to one.
 */

import { connect, type FlareClient } from '../src/client/flaredb/index.ts'
import { startPlasma } from './clusters.ts'
import { regionsOf, until, withRetries } from './flaredb/namespaces.ts'
import { keyAt } from './load/loads.ts'
import { cpuSeconds, memoryOf, sleep } from './processes.ts'
import { columns } from './report.ts'

export interface IdleRegions {
  readonly regions: number
  /** Fraction of one core used by the busiest node while idle. */
  readonly restShare: number
  /** RSS of the largest node. */
  readonly restBytes: number
  /** Sorted latencies of single writes to randomly chosen regions. */
  readonly writeMs: readonly number[]
  /** Number of those writes that failed. */
  readonly failed: number
}

const NAMESPACE = 'idle'
/** Regions created by one split request. */
const REGIONS_PER_SPLIT = 200
const SPLIT_MS = 600_000
/** Time for regions to quiesce and the placement driver to finish balancing. */
const SETTLE_MS = 60_000
const IDLE_MS = 30_000
const SAMPLED_WRITES = 100

export async function measureIdleRegions(regions: number): Promise<IdleRegions> {
  const cluster = await startPlasma()
  const flare = connect({ endpoints: cluster.members.map(({ endpoint }) => endpoint) })
  try {
    await split(flare, regions)
    await sleep(SETTLE_MS)
    const pids = cluster.members.map(({ pid }) => pid)
    const before = pids.map(cpuSeconds)
    await sleep(IDLE_MS)
    const spent = pids.map((pid, i) => cpuSeconds(pid) - (before[i] as number))
    return {
      regions,
      restShare: Math.max(...spent) / (IDLE_MS / 1000),
      restBytes: Math.max(...pids.map((pid) => memoryOf(pid).now)),
      ...(await writeIntoSome(flare, regions)),
    }
  } finally {
    flare.close()
    await cluster.stop()
  }
}

/** Splits from left to right. The rightmost region keeps the ID and is split next. */
async function split(flare: FlareClient, regions: number): Promise<void> {
  await withRetries(() => flare.admin.createNamespace(NAMESPACE, 'strong'))
  const count = async () => (await regionsOf(flare, NAMESPACE)).length
  await until(async () => (await count()) === 1, 'there is a first region', SPLIT_MS)
  const [first] = await regionsOf(flare, NAMESPACE)
  const { id } = first as { readonly id: bigint }
  for (let have = 1; have < regions; ) {
    const more = Math.min(REGIONS_PER_SPLIT, regions - have)
    const keys = Array.from({ length: more }, (_, i) => keyAt(have + i))
    await withRetries(() => flare.admin.split(id, keys))
    have += more
    await until(async () => (await count()) === have, `there are ${have} regions`, SPLIT_MS)
  }
}

async function writeIntoSome(
  flare: FlareClient,
  regions: number,
): Promise<Pick<IdleRegions, 'writeMs' | 'failed'>> {
  const writeMs: number[] = []
  let failed = 0
  for (let i = 0; i < SAMPLED_WRITES; i++) {
    const startMs = performance.now()
    try {
      await flare.namespace(NAMESPACE).put(keyAt(Math.floor(Math.random() * regions)), 'awake')
      writeMs.push(performance.now() - startMs)
    } catch {
      failed++
    }
  }
  return { writeMs: writeMs.toSorted((a, b) => a - b), failed }
}

export function renderIdleRegions(row: IdleRegions): string {
  const { regions, restShare, restBytes, writeMs, failed } = row
  const median = writeMs[Math.floor(writeMs.length / 2)] ?? 0
  return columns([
    ['regions', 'idle CPU', 'memory MB', 'first write, median ms', 'worst ms', 'failed'],
    [
      String(regions),
      `${(restShare * 100).toFixed(1)} %`,
      (restBytes / 2 ** 20).toFixed(0),
      median.toFixed(1),
      (writeMs.at(-1) ?? 0).toFixed(1),
      String(failed),
    ],
  ])
}
