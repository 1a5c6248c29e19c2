/** Kills and restarts each node in turn, and checks that it serves every acknowledged write. */

import { textOf } from '../../client/shapes.ts'
import type { ConfiguredNode } from '../nodes.ts'
import { keyPrefix } from './chainfire-checks.ts'
import { type Check, ensure, retryFor, type Service, type SmokeContext } from './check.ts'
import type { TempCluster } from './own-cluster.ts'

/** Writes per round, half of them while the node is down. */
const WRITES = 20
const ELECTION_MS = 20_000

interface Store {
  put(context: SmokeContext, key: string, value: string): Promise<unknown>
  get(context: SmokeContext, key: string, endpoint: string): Promise<string | undefined>
}

const STORES: Readonly<Partial<Record<Service, Store>>> = {
  chainfire: {
    put: (context, key, value) => context.client.kv.put(`${keyPrefix(context)}${key}`, value),
    async get(context, key, endpoint) {
      const { kvs } = await context.client.kv.get(`${keyPrefix(context)}${key}`, { endpoint })
      return kvs[0] && textOf(kvs[0].value)
    },
  },
  flaredb: {
    put: (context, key, value) => context.flare.namespace(context.name).put(key, value),
    async get(context, key, endpoint) {
      const row = await context.flare.namespace(context.name).get(key, { endpoint })
      return row && textOf(row.value)
    },
  },
}

export function killChecks(cluster: TempCluster, services: readonly Service[]): readonly Check[] {
  const stores = services.flatMap((service) => STORES[service] ?? [])
  const acknowledged = new Set<string>()
  return cluster.nodes.map((node) => ({
    service: 'cluster',
    name: `no data is lost when ${node.config.node} is killed and restarted`,
    async run(context) {
      await write(context, stores, `${node.config.node}/before`, acknowledged)
      await cluster.kill(node)
      await write(context, stores, `${node.config.node}/without`, acknowledged)
      await cluster.startNode(node)
      await readAll(context, stores, node, acknowledged)
      return `${acknowledged.size * stores.length} writes verified`
    },
  }))
}

/** The writes are idempotent, so failed ones are retried. */
async function write(
  context: SmokeContext,
  stores: readonly Store[],
  name: string,
  acknowledged: Set<string>,
): Promise<void> {
  for (let i = 0; i < WRITES / 2; i++) {
    const key = `kept/${name}/${i}`
    for (const store of stores) await retryFor(ELECTION_MS, () => store.put(context, key, key))
    acknowledged.add(key)
  }
}

async function readAll(
  context: SmokeContext,
  stores: readonly Store[],
  { config }: ConfiguredNode,
  keys: ReadonlySet<string>,
): Promise<void> {
  const endpoint = `${config.client.host}:${config.client.port}`
  for (const store of stores) {
    for (const key of keys) {
      const value = await retryFor(ELECTION_MS, () => store.get(context, key, endpoint))
      ensure(value === key, `${key} was acknowledged, and ${config.node} reads ${value}`)
    }
  }
}
