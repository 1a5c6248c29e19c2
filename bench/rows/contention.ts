/**
 * Eight clients increment the same two counters in transactions. In FlareDB the counters are in
 * different regions. With etcd, a client reads them and retries a compare-and-swap of both.
 */

import { textOf } from '../../src/client/flaredb/index.ts'
import { ETCD } from '../clients/methods.ts'
import type { Cluster } from '../cluster.ts'
import { createNamespace, modRevisionIs, putOp } from './data.ts'
import { closedLoop, cycle, expectCount, type Row } from './row.ts'

const CLIENTS = 8
const KEYS = ['a', 'z']

interface Counters {
  increment(keys: readonly string[]): Promise<unknown>
  read(key: string): Promise<number>
}

const countOf = (stored: { readonly value: Uint8Array } | undefined): number =>
  stored === undefined ? 0 : Number(textOf(stored.value))

function flareCounters(cluster: Cluster, namespace: string, client: number): Counters {
  const db = cluster.flareClient(client)
  return {
    increment: (keys) =>
      db.transact(async (txn) => {
        const counters = txn.namespace(namespace)
        for (const key of keys) counters.put(key, String(countOf(await counters.get(key)) + 1))
      }),
    read: async (key) => countOf(await db.namespace(namespace).get(key)),
  }
}

function etcdCounters(cluster: Cluster, prefix: string, client: number): Counters {
  const etcd = cluster.grpcClient(cycle(cluster.nodes, client))
  const get = async (name: string) => {
    const key = Buffer.from(`${prefix}/${name}`)
    const [stored] = (await etcd.call(ETCD.range, { key })).kvs
    return { key, count: countOf(stored), revision: stored?.modRevision ?? 0n }
  }
  return {
    async increment(keys) {
      for (;;) {
        const counters = []
        for (const key of keys) counters.push(await get(key))
        const { succeeded } = await etcd.call(ETCD.txn, {
          compare: counters.map(({ key, revision }) => modRevisionIs(key, revision)),
          success: counters.map(({ key, count }) =>
            putOp({ key, value: Buffer.from(`${count + 1}`) }),
          ),
        })
        if (succeeded) return
      }
    },
    read: async (key) => (await get(key)).count,
  }
}

function contentionRow(name: string, title: string, orders: readonly (readonly string[])[]): Row {
  return {
    name,
    title,
    metric: 'rate',
    cluster: 'flaredb',
    inRounds: true,
    async prepare(cluster) {
      if (cluster.isPlasma) await createNamespace(cluster.flareClient(), name, ['m'])
      const connect = cluster.isPlasma ? flareCounters : etcdCounters
      const clients = Array.from({ length: CLIENTS }, (_, i) => connect(cluster, name, i))
      let commits = 0
      const increment = async (i: number): Promise<void> => {
        await cycle(clients, i).increment(cycle(orders, i))
        commits++
      }
      return {
        run: (seconds) => closedLoop(CLIENTS, { seconds: seconds / 2 }, increment),
        async verify() {
          for (const key of KEYS) {
            expectCount('increments', await cycle(clients, 0).read(key), commits)
          }
        },
      }
    },
  }
}

export const CONTENTION_ROWS: readonly Row[] = [
  contentionRow('contention-same', 'Transactions on two keys, same order', [KEYS]),
  contentionRow('contention-opposite', 'Transactions on two keys, opposite orders', [
    KEYS,
    KEYS.toReversed(),
  ]),
]
