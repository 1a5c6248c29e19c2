/** YCSB's core workloads. Plasma serves them with FlareDB, and etcd with its own API. */

import type { LightClient } from '../clients/light-client.ts'
import { ETCD, FLAREDB } from '../clients/methods.ts'
import type { Cluster } from '../cluster.ts'
import { createNamespace, inBatches, keyAt, load, randomValue } from './data.ts'
import { closedLoop, cycle, expectCount, type Row, randomBelow, scaled } from './row.ts'

/** The key prefix, and FlareDB's namespace. */
export const TABLE = 'ycsb'
const RECORDS = 50_000
export const RECORD_BYTES = 1000
const MAX_SCAN_RECORDS = 100
const ZIPFIAN_EXPONENT = 0.99
const CONNECTIONS = 12
const WORKERS = 96

interface Store {
  load(cluster: Cluster, count: number): Promise<void>
  get(client: LightClient, key: Buffer): Promise<Uint8Array | undefined>
  put(client: LightClient, key: Buffer, value: Buffer): Promise<unknown>
  /** Returns the number of records read. */
  scan(client: LightClient, from: Buffer, to: Buffer, limit: number): Promise<number>
}

const ETCD_STORE: Store = {
  load: (cluster, count) => load(cluster, TABLE, { count, valueBytes: RECORD_BYTES }),
  get: async (client, key) => (await client.call(ETCD.range, { key })).kvs[0]?.value,
  put: (client, key, value) => client.call(ETCD.put, { key, value }),
  scan: async (client, key, rangeEnd, limit) =>
    (await client.call(ETCD.range, { key, rangeEnd, limit: BigInt(limit) })).kvs.length,
}

export const FLAREDB_STORE: Store = {
  async load(cluster, count) {
    const loaded = cluster.loaded.get(TABLE) ?? 0
    if (loaded >= count) return
    const db = cluster.flareClient()
    if (loaded === 0) await createNamespace(db, TABLE)
    const put = (i: number) =>
      ({ op: 'put', key: keyAt(TABLE, i), value: randomValue(RECORD_BYTES) }) as const
    await inBatches(loaded, count, async (indexes) => {
      const parts = await db.namespace(TABLE).batch(indexes.map(put))
      for (const { error } of parts) if (error !== undefined) throw error
    })
    cluster.loaded.set(TABLE, count)
  },
  get: async (client, key) =>
    (await client.call(FLAREDB.get, { namespace: TABLE, keys: [key] })).rows[0]?.value,
  put: (client, key, value) => client.call(FLAREDB.put, { namespace: TABLE, key, value }),
  async scan(client, from, endKey, limit) {
    let records = 0
    for (let startKey: Uint8Array = from; ; ) {
      const request = { namespace: TABLE, startKey, endKey, limit: limit - records }
      const { rows, hasMore, nextKey } = await client.call(FLAREDB.scan, request)
      records += rows.length
      if (!hasMore || records >= limit) return records
      startKey = nextKey
    }
  },
}

/** Chooses a connection for a worker's request. */
type Route = (worker: number, key: Buffer) => LightClient

/** Sends to the leader of the key's region, as the shipped client does. etcd's clients have no such choice to make. */
export function routerOf(cluster: Cluster, clients: readonly LightClient[]): () => Promise<Route> {
  if (!cluster.isPlasma) return async () => (worker) => cycle(clients, worker)
  const { admin } = cluster.flareClient()
  const names = cluster.nodes.map(({ name }) => name)
  return async () => {
    const regions: { readonly startKey: Uint8Array; readonly leader: string }[] = []
    for await (const region of admin.regions(TABLE)) regions.push(region)
    regions.sort((a, b) => Buffer.compare(a.startKey, b.startKey))
    return (worker, key) => {
      const leader = regions.findLast(({ startKey }) => key.compare(startKey) >= 0)?.leader ?? ''
      return cycle(clients, worker * names.length + Math.max(0, names.indexOf(leader)))
    }
  }
}

/** Returns a sampler of the numbers below `count`, of which 0 is the most frequent. */
export function zipfian(count: number): (uniform: number) => number {
  let total = 0
  const cumulative = Float64Array.from({ length: count }, (_, rank) => {
    total += (rank + 1) ** -ZIPFIAN_EXPONENT
    return total
  })
  return (uniform) => {
    let [low, high] = [0, count - 1]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((cumulative[middle] as number) <= uniform * total) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** With `scans`, reads are short scans and writes insert new records. */
function ycsbRow(letter: string, description: string, writeShare: number, scans = false): Row {
  return {
    name: `ycsb-${letter.toLowerCase()}`,
    title: `YCSB ${letter}: ${description}`,
    metric: 'rate',
    cluster: 'flaredb',
    inRounds: true,
    async prepare(cluster, scale) {
      const store = cluster.isPlasma ? FLAREDB_STORE : ETCD_STORE
      const count = scaled(RECORDS, scale)
      await store.load(cluster, count)
      const keys = Array.from({ length: count }, (_, i) => keyAt(TABLE, i))
      const sorted = [...keys.toSorted(Buffer.compare), Buffer.from(`${TABLE}0`)]
      const positions = new Map(sorted.map((key, position) => [key, position]))
      const findRoutes = routerOf(cluster, cluster.lightClients(CONNECTIONS))
      const sample = zipfian(count)
      let inserted = 0

      const operate = async (route: Route, worker: number): Promise<void> => {
        const key = cycle(keys, sample(Math.random()))
        if (Math.random() < writeShare) {
          const target = scans ? keyAt(TABLE, count + inserted++) : key
          await store.put(route(worker, target), target, randomValue(RECORD_BYTES))
        } else if (scans) {
          // The range has a near end, because etcd counts all its keys whatever the limit.
          const position = positions.get(key) as number
          const limit = Math.min(1 + randomBelow(MAX_SCAN_RECORDS), count - position)
          const records = await store.scan(
            route(worker, key),
            key,
            cycle(sorted, position + limit),
            limit,
          )
          expectCount('records', records, limit)
        } else {
          expectCount(
            'bytes',
            (await store.get(route(worker, key), key))?.length ?? 0,
            RECORD_BYTES,
          )
        }
      }
      return {
        async run(seconds) {
          const route = await findRoutes()
          return closedLoop(WORKERS, { seconds }, (worker) => operate(route, worker))
        },
      }
    },
  }
}

export const YCSB_ROWS: readonly Row[] = [
  ycsbRow('A', '50 % reads, 50 % updates', 0.5),
  ycsbRow('B', '95 % reads, 5 % updates', 0.05),
  ycsbRow('C', 'reads only', 0),
  ycsbRow('E', '95 % scans, 5 % inserts', 0.05, true),
]
