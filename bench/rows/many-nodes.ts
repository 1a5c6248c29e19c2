/** A cluster of a hundred nodes: what it costs at rest, and how it recovers from losing ten. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../cluster.ts'
import type { NodeProcess } from '../node-process.ts'
import { underCheckedLoad } from './checked-load.ts'
import { createNamespace, inBatches, keyAt, randomValue } from './data.ts'
import { describeSpread, replicasByStore, untilPlaced } from './placement.ts'
import { expectCount, type Row, scaled, toArray } from './row.ts'

const NODES = 100
const LOST_SHARE = 1 / 10
const REGIONS_PER_NODE = 2
const RECORDS_PER_REGION = 100
const TABLE = 'spread'
const IDLE_SECONDS = 10

const SETTINGS = {
  cluster: 'many-nodes',
  peers: [],
  sets: ['memoryBytes=1073741824'],
  timeoutSeconds: 3600,
} as const

const nodeCount = (scale: number): number => Math.max(5, scaled(NODES, scale))
const recordCount = (scale: number): number =>
  nodeCount(scale) * REGIONS_PER_NODE * RECORDS_PER_REGION

/** Adds the stores and spreads the regions over them, unless an earlier row has. */
async function grow(cluster: Cluster, scale: number): Promise<string> {
  const db = cluster.flareClient()
  const nodes = nodeCount(scale)
  if (cluster.joined.length === 0) {
    const keys = Array.from({ length: recordCount(scale) }, (_, i) => keyAt(TABLE, i))
    const sorted = keys.toSorted(Buffer.compare)
    await createNamespace(
      db,
      TABLE,
      sorted.filter((_, i) => i > 0 && i % RECORDS_PER_REGION === 0),
    )
    await inBatches(0, keys.length, async (indexes) => {
      const ops = indexes.map(
        (i) => ({ op: 'put', key: keyAt(TABLE, i), value: randomValue(1000) }) as const,
      )
      for (const { error } of await db.namespace(TABLE).batch(ops)) if (error) throw error
    })
  }
  while (cluster.processes.length < nodes) {
    await cluster.join(() => ['invite', '--role', 'store'])
    if (cluster.processes.length % 10 === 0)
      console.error(`        ${cluster.processes.length} nodes`)
  }
  return describeSpread(await untilPlaced(db, (all) => replicasByStore(all).size === nodes))
}

/** Chooses stores of which no two share a region, because a region would otherwise be lost. */
async function chooseVictims(cluster: Cluster, count: number): Promise<NodeProcess[]> {
  const regions = await toArray(cluster.flareClient().admin.regions())
  const stores = regions.map(({ peers }) => peers.map(({ store }) => store))
  const victims: NodeProcess[] = []
  for (const node of cluster.joined) {
    const shares = ({ name }: NodeProcess) =>
      stores.some((each) => each.includes(name) && each.includes(node.name))
    if (victims.length < count && !victims.some(shares)) victims.push(node)
  }
  expectCount('stores that share no region', victims.length, count)
  return victims
}

const join: Row = {
  ...SETTINGS,
  name: 'many-nodes-join',
  title: '97 stores join three voters, and take their share of 200 regions',
  metric: 'time',
  prepare: async (cluster, scale) => ({
    async run() {
      let spread = ''
      const {
        peakBytes: _,
        notes = [],
        ...outcome
      } = await underCheckedLoad(cluster, async () => {
        spread = await grow(cluster, scale)
      })
      return { ...outcome, notes: [spread, ...notes] }
    },
  }),
}

const idle: Row = {
  ...SETTINGS,
  name: 'many-nodes-idle',
  title: 'A hundred nodes at rest',
  metric: 'time',
  async prepare(cluster, scale) {
    await grow(cluster, scale)
    return {
      async run() {
        const before = cluster.processes.map((node) => node.cpuSeconds())
        await sleep(IDLE_SECONDS * 1000)
        const percents = cluster.processes
          .map((node, i) => (100 * (node.cpuSeconds() - (before[i] as number))) / IDLE_SECONDS)
          .sort((a, b) => a - b)
        const [median, busiest] = [percents[percents.length >> 1], percents.at(-1)]
        const note = `${median?.toFixed(1)} % of a core on the median node, ${busiest?.toFixed(1)} % on the busiest`
        return { operations: 1, notes: [note] }
      },
    }
  },
}

const loss: Row = {
  ...SETTINGS,
  name: 'many-nodes-loss',
  title: 'Ten of a hundred nodes die at once, are removed, and their replicas are restored',
  metric: 'time',
  async prepare(cluster, scale) {
    await grow(cluster, scale)
    const victims = await chooseVictims(cluster, Math.ceil(nodeCount(scale) * LOST_SHARE))
    const db = cluster.flareClient()
    async function loseAndRepair(): Promise<void> {
      await Promise.all(victims.map((node) => node.kill()))
      for (const { name } of victims) await cluster.plasma('member', 'remove', name)
      await untilPlaced(
        db,
        (regions) => !victims.some(({ name }) => replicasByStore(regions).has(name)),
      )
    }
    return {
      run: () =>
        underCheckedLoad(cluster, loseAndRepair).then(({ peakBytes: _, ...outcome }) => outcome),
      async verify() {
        const rows = await toArray(db.namespace(TABLE).scan({ keysOnly: true }))
        expectCount('records', rows.length, recordCount(scale))
        await cluster.plasma('flare', 'fsck', '--all')
      },
    }
  },
}

export const MANY_NODES_ROWS: readonly Row[] = [join, idle, loss]
