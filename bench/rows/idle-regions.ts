/** What thousands of idle FlareDB regions cost, and how long one takes to wake up. */

import { setTimeout as sleep } from 'node:timers/promises'
import { createNamespace } from './data.ts'
import { closedLoop, type Row, randomBelow, scaled } from './row.ts'

const NAMESPACE = 'idle'
const REGIONS = 5000
/** Time for the placement driver to finish balancing, and for the regions to quiesce. */
const QUIESCE_MS = 60_000
const IDLE_SECONDS = 20
const WRITES = 100

const keyOf = (region: number): string => String(region).padStart(8, '0')

const common = { cluster: 'regions', peers: [] } as const

const splitAndWait: Row['prepare'] = async (cluster, scale) => {
  const regions = scaled(REGIONS, scale)
  if (!cluster.loaded.has(NAMESPACE)) {
    const splitKeys = Array.from({ length: regions - 1 }, (_, i) => keyOf(i + 1))
    await createNamespace(cluster.flareClient(), NAMESPACE, splitKeys)
    cluster.loaded.set(NAMESPACE, regions)
    await sleep(QUIESCE_MS * scale)
  }
  return {
    async run() {
      await sleep(IDLE_SECONDS * 1000 * scale)
      // An operation is one second of one region.
      return { operations: regions * IDLE_SECONDS * scale }
    },
  }
}

export const IDLE_REGION_ROWS: readonly Row[] = [
  {
    ...common,
    name: 'regions-idle',
    title: '5,000 idle regions',
    metric: 'cpu',
    prepare: splitAndWait,
  },
  {
    ...common,
    name: 'regions-wake',
    title: 'First put to one of 5,000 idle regions',
    metric: 'rate',
    async prepare(cluster, scale) {
      await splitAndWait(cluster, scale)
      const namespace = cluster.flareClient().namespace(NAMESPACE)
      const put = () => namespace.put(keyOf(randomBelow(scaled(REGIONS, scale))), 'awake')
      return { run: () => closedLoop(1, { operations: scaled(WRITES, scale) }, put) }
    },
  },
]
