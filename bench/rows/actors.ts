/** Users' actors, beside FlareDB's puts and beside the ways in which Node.js passes messages itself. */

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { Piscina } from 'piscina'
import { connect } from '../../src/client/connect.ts'
import { packageFile } from '../../src/node/config/own-files.ts'
import { ACTORS, FLAREDB } from '../clients/methods.ts'
import { type Cluster, retry } from '../cluster.ts'
import { createNamespace } from './data.ts'
import { closedLoop, cycle, expectCount, type Outcome, type Row, scaled } from './row.ts'

const CONNECTIONS = 30
const WORKERS = 300
/** Each worker has its own keys, so that it knows what every reply must be. */
const KEYS_PER_WORKER = 30
const IDLE_ACTORS = 1_000_000
const MESSAGES_PER_CALL = 200_000
const READY_SECONDS = 60
const NAMESPACE = 'counters'

const common = {
  metric: 'rate',
  plasmaOnly: true,
  inRounds: true,
  cluster: 'actors',
  actors: [packageFile('bench/actors.ts')],
} as const

/** Returns a function that increments a counter and returns its value. A key has one call at a time. */
async function incrementer(cluster: Cluster) {
  const clients = cluster.lightClients(CONNECTIONS)
  const open = () => cycle(clients, 0).call(ACTORS.openSession, {})
  const { session } = await retry(READY_SECONDS, open)
  let sequence = 0n
  const increment = async (worker: number, key: string): Promise<number> => {
    sequence++
    const request = { kind: 'counter', key, handler: 'add', input: '1', session, sequence }
    const response = await cycle(clients, worker).call(ACTORS.call, {
      ...request,
      ackedBelow: sequence,
    })
    return Number(response.reply)
  }
  // The first call creates the namespace.
  await retry(READY_SECONDS, () => increment(0, 'first'))
  return increment
}

/** Each worker visits its keys in turn. `count` is the number of this visit, from 1. */
function overKeys(write: (worker: number, key: string, count: number) => Promise<unknown>) {
  const writes = new Uint32Array(WORKERS)
  const operation = (worker: number): Promise<unknown> => {
    const index = (writes[worker] as number)++
    const key = `${worker}-${index % KEYS_PER_WORKER}`
    return write(worker, key, Math.floor(index / KEYS_PER_WORKER) + 1)
  }
  return { run: (seconds: number) => closedLoop(WORKERS, { seconds }, operation) }
}

/** Without latencies, whose measurement would cost as much as the operation. */
async function repeat(seconds: number, operation: () => Promise<unknown>): Promise<Outcome> {
  const deadlineMs = performance.now() + seconds * 1000
  let operations = 0
  for (; performance.now() < deadlineMs; operations++) await operation()
  return { operations }
}

/** If memory is bounded, the second half adds little. */
const idleRow = (name: string, half: string): Row => ({
  ...common,
  name,
  title: `Memory growth for the ${half} half of 1,000,000 durable actors`,
  metric: 'memory',
  inRounds: false,
  cluster: 'idle actors',
  timeoutSeconds: 900,
  async prepare(cluster, scale) {
    const increment = await incrementer(cluster)
    let created = 0
    const create = async (worker: number) =>
      expectCount('calls', await increment(worker, `${half}-${created++}`), 1)
    return {
      run: () => closedLoop(WORKERS, { operations: scaled(IDLE_ACTORS / 2, scale) }, create),
    }
  },
})

export const ACTOR_ROWS: readonly Row[] = [
  {
    ...common,
    name: 'actors-local',
    title: 'Messages between two node-local actors on one thread',
    async prepare(cluster, scale) {
      const { actors } = cluster.closeAfterRow(connect({ endpoints: cluster.endpoints }))
      const messages = 2 * scaled(MESSAGES_PER_CALL / 2, Math.min(1, scale))
      const exchange = async () => {
        const received = await actors.callLocal('n1', 'pinger', '', 'exchange', { messages })
        expectCount('messages', received as number, messages)
      }
      return {
        run: async (seconds) => ({
          operations: messages * (await repeat(seconds, exchange)).operations,
        }),
      }
    },
  },
  {
    ...common,
    name: 'actors-message-port',
    title: 'Round trips to a thread, through a bare MessagePort',
    withoutNodes: true,
    async prepare(cluster) {
      const worker = new Worker(packageFile('bench/echo.ts'), { workerData: 'port' })
      cluster.closeAfterRow({ close: () => void worker.terminate() })
      await once(worker, 'online')
      let onReply = (_: unknown): void => {}
      worker.on('message', (reply) => onReply(reply))
      const roundTrip = () =>
        new Promise((resolve) => {
          onReply = resolve
          worker.postMessage({ count: 1 })
        })
      return { run: (seconds) => repeat(seconds, roundTrip) }
    },
  },
  {
    ...common,
    name: 'actors-piscina',
    title: 'Round trips to a thread, through piscina',
    withoutNodes: true,
    async prepare(cluster) {
      const filename = packageFile('bench/echo.ts')
      const pool = new Piscina({ filename, minThreads: 1, maxThreads: 1 })
      cluster.closeAfterRow({ close: () => void pool.destroy() })
      await pool.run({})
      return { run: (seconds) => repeat(seconds, () => pool.run({ count: 1 })) }
    },
  },
  {
    ...common,
    name: 'actors-put',
    title: 'FlareDB puts to 9,000 keys, 300 in flight',
    async prepare(cluster) {
      await createNamespace(cluster.flareClient(), NAMESPACE)
      const clients = cluster.lightClients(CONNECTIONS)
      return overKeys((worker, key, count) =>
        cycle(clients, worker).call(FLAREDB.put, {
          namespace: NAMESPACE,
          key: Buffer.from(key),
          value: Buffer.from(`{"count":${count}}`),
        }),
      )
    },
  },
  {
    ...common,
    name: 'actors-call',
    title: 'Calls to 9,000 durable actors, 300 in flight',
    async prepare(cluster) {
      const increment = await incrementer(cluster)
      return overKeys(async (worker, key, count) =>
        expectCount('calls', await increment(worker, key), count),
      )
    },
  },
  idleRow('actors-idle-first', 'first'),
  idleRow('actors-idle-second', 'second'),
]
