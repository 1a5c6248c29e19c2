/** The points of FlareDB's growth curves, up to 2 GB of YCSB's records in random order. */

import type { LightClient } from '../clients/light-client.ts'
import { keyAt, randomValue } from './data.ts'
import { closedLoop, expectCount, type Row, randomBelow, scaled } from './row.ts'
import { FLAREDB_STORE, RECORD_BYTES, routerOf, TABLE } from './ycsb.ts'

const SIZES = [125_000, 250_000, 500_000, 1_000_000, 2_000_000]
const CONNECTIONS = 12
const WORKERS = 96

type Operation = (client: LightClient, key: Buffer) => Promise<unknown>

const put: Operation = (client, key) => FLAREDB_STORE.put(client, key, randomValue(RECORD_BYTES))

const get: Operation = async (client, key) =>
  expectCount('bytes', (await FLAREDB_STORE.get(client, key))?.length ?? 0, RECORD_BYTES)

const pointRow = (size: number, name: string, title: string, operation: Operation): Row => ({
  name: `flaredb-${name}`,
  title: `${title} of a random record of 1 kB, 96 in flight`,
  metric: 'rate',
  cluster: 'flaredb-growth',
  peers: [],
  inRounds: true,
  // LevelDB compacts after every 64 MB, which shorter rounds of puts would mostly miss.
  roundSeconds: operation === put ? 20 : 5,
  timeoutSeconds: 1800,
  keys: (scale) => scaled(size, scale),
  async prepare(cluster, scale) {
    const count = scaled(size, scale)
    await FLAREDB_STORE.load(cluster, count)
    const findRoutes = routerOf(cluster, cluster.lightClients(CONNECTIONS))
    return {
      async run(seconds) {
        const route = await findRoutes()
        return closedLoop(WORKERS, { seconds }, (worker) => {
          const key = keyAt(TABLE, randomBelow(count))
          return operation(route(worker, key), key)
        })
      },
    }
  },
})

export const FLAREDB_GROWTH_ROWS: readonly Row[] = SIZES.flatMap((size) => [
  pointRow(size, 'put', 'Put', put),
  pointRow(size, 'get', 'Get', get),
])
