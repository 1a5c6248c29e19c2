/** `Maintenance.Snapshot` at the leader: its duration, and its effect on writes. */

import { ETCD } from '../clients/methods.ts'
import type { Cluster } from '../cluster.ts'
import { keyAt, load, putter } from './data.ts'
import { closedLoop, cycle, type Row, scaled } from './row.ts'

const DATA = { keys: 200_000, valueBytes: 1024 }
const PUTS = { connections: 30, streams: 10, keys: 10_000, valueBytes: 256 }

/** Loads the data. Returns a function that downloads and discards a snapshot, unless `isOver`. */
async function prepareSnapshots(cluster: Cluster, scale: number) {
  const count = scaled(DATA.keys, scale)
  await load(cluster, 'saved', { count, valueBytes: DATA.valueBytes })
  await cluster.writeThroughEveryNode()
  const client = cluster.grpcClient(await cluster.leader())
  return async (isOver = () => false): Promise<void> => {
    const stream = client.stream(ETCD.snapshot, {}).end()
    let bytes = 0
    for await (const { blob } of stream) {
      if (isOver()) return stream.cancel()
      bytes += blob.length
    }
    if (bytes < count * DATA.valueBytes) throw new Error(`the snapshot has only ${bytes} bytes`)
  }
}

const save: Row = {
  name: 'backup-save',
  title: 'Snapshot of 200,000 keys of 1 KiB',
  metric: 'time',
  cluster: 'backup',
  async prepare(cluster, scale) {
    const download = await prepareSnapshots(cluster, scale)
    return { run: () => download().then(() => ({ operations: scaled(DATA.keys, scale) })) }
  },
}

/** Each has its own cluster, so that both start with the same data. */
function putRow(name: string, title: string, isDuringBackup: boolean): Row {
  return {
    name,
    title,
    metric: 'rate',
    cluster: name,
    inRounds: true,
    async prepare(cluster, scale) {
      const download = await prepareSnapshots(cluster, scale)
      const clients = cluster.lightClients(PUTS.connections)
      const put = putter(PUTS.valueBytes)
      let puts = 0
      return {
        async run(seconds) {
          let isOver = !isDuringBackup
          const backUp = async (): Promise<void> => {
            while (!isOver) await download(() => isOver)
          }
          const writing = closedLoop(PUTS.connections * PUTS.streams, { seconds }, (worker) =>
            put(cycle(clients, worker), keyAt(name, puts++ % PUTS.keys)),
          ).finally(() => {
            isOver = true
          })
          return (await Promise.all([writing, backUp()]))[0]
        },
      }
    },
  }
}

export const BACKUP_ROWS: readonly Row[] = [
  save,
  putRow('backup-none', 'Puts of 256 B, 300 in flight, without a backup', false),
  putRow('backup-puts', 'The same puts during backups', true),
]
