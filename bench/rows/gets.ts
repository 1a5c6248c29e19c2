/** Linearizable gets of one key through etcd's API. */

import { getValue, keyAt, load } from './data.ts'
import { closedLoop, cycle, type Row, randomBelow, scaled } from './row.ts'

const PREFIX = 'get'
const KEYS = 10_000
const VALUE_BYTES = 256
const WARM_UP_WORKERS = 30

export const GET_ROW: Row = {
  name: 'get-single',
  title: 'Gets of 256 B, one client',
  metric: 'rate',
  cluster: 'puts',
  inRounds: true,
  async prepare(cluster, scale) {
    const count = scaled(KEYS, scale)
    await load(cluster, PREFIX, { count, valueBytes: VALUE_BYTES })
    const clients = cluster.lightClients(cluster.nodes.length)
    let gets = 0
    // The client visits the nodes in turn.
    const get = () =>
      getValue(cycle(clients, gets++), keyAt(PREFIX, randomBelow(count)), VALUE_BYTES)
    return {
      run: (seconds) => closedLoop(1, { seconds }, get),
      runConcurrently: (seconds) => closedLoop(WARM_UP_WORKERS, { seconds }, get),
    }
  },
}
