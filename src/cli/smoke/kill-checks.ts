/** Kills and restarts each node in turn, and checks that it serves every acknowledged write. */

import { textOf } from '../../client/shapes.ts'
import type { KnownNode } from '../nodes.ts'
import { keysOf } from './chainfire-checks.ts'
import { type Check, demand, patiently, type Service, type Site } from './check.ts'
import type { OwnCluster } from './own-cluster.ts'

/** Writes per round, half of them while the node is down. */
const WRITES = 20
const ELECTION_MS = 20_000

interface Store {
  put(site: Site, key: string, value: string): Promise<unknown>
  get(site: Site, key: string, endpoint: string): Promise<string | undefined>
}

const STORES: Readonly<Partial<Record<Service, Store>>> = {
  chainfire: {
    put: (site, key, value) => site.client.kv.put(`${keysOf(site)}${key}`, value),
    async get(site, key, endpoint) {
      const { kvs } = await site.client.kv.get(`${keysOf(site)}${key}`, { endpoint })
      return kvs[0] && textOf(kvs[0].value)
    },
  },
  flaredb: {
    put: (site, key, value) => site.flare.namespace(site.name).put(key, value),
    async get(site, key, endpoint) {
      const row = await site.flare.namespace(site.name).get(key, { endpoint })
      return row && textOf(row.value)
    },
  },
}

export function killChecks(cluster: OwnCluster, services: readonly Service[]): readonly Check[] {
  const stores = services.flatMap((service) => STORES[service] ?? [])
  const acknowledged = new Set<string>()
  return cluster.nodes.map((node) => ({
    service: 'cluster',
    name: `no data is lost when ${node.config.node} is killed and restarted`,
    async run(site) {
      await write(site, stores, `${node.config.node}/before`, acknowledged)
      await cluster.kill(node)
      await write(site, stores, `${node.config.node}/without`, acknowledged)
      await cluster.startNode(node)
      await readAll(site, stores, node, acknowledged)
      return `${acknowledged.size * stores.length} writes verified`
    },
  }))
}

/** The writes are idempotent, so failed ones are retried. */
async function write(
  site: Site,
  stores: readonly Store[],
  name: string,
  acknowledged: Set<string>,
): Promise<void> {
  for (let i = 0; i < WRITES / 2; i++) {
    const key = `kept/${name}/${i}`
    for (const store of stores) await patiently(ELECTION_MS, () => store.put(site, key, key))
    acknowledged.add(key)
  }
}

async function readAll(
  site: Site,
  stores: readonly Store[],
  { config }: KnownNode,
  keys: ReadonlySet<string>,
): Promise<void> {
  const endpoint = `${config.client.host}:${config.client.port}`
  for (const store of stores) {
    for (const key of keys) {
      const value = await patiently(ELECTION_MS, () => store.get(site, key, endpoint))
      demand(value === key, `${key} was acknowledged, and ${config.node} reads ${value}`)
    }
  }
}
