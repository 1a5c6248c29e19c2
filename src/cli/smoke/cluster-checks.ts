/** Smoke checks for the cluster: leader agreement, health probes, metrics and node failures. */

import { textOf } from '../../client/values.ts'
import type { LocalCluster, LocalNode } from '../../local/cluster.ts'
import { nodeArguments, startPlasma } from '../../local/process.ts'
import { getPage } from '../status/client.ts'
import { keyPrefix } from './chainfire-checks.ts'
import { type Check, ensure, retryFor, type Service, type SmokeContext } from './check.ts'

const ELECTION_TIMEOUT_MS = 30_000

export const CLUSTER_CHECKS: readonly Check[] = [
  {
    service: 'cluster',
    name: 'all nodes follow one leader',
    run: ({ client, endpoints }) =>
      retryFor(ELECTION_TIMEOUT_MS, async () => {
        const statuses = await Promise.all(
          endpoints.map((endpoint) => client.cluster.status({ endpoint })),
        )
        const leaders = new Set(statuses.map(({ leaderId }) => leaderId))
        ensure(
          leaders.size === 1 && !leaders.has(0n),
          'the nodes report different leaders, or none',
        )
        const members = await client.cluster.members()
        const leader = members.find(({ ID }) => leaders.has(ID))
        return `${members.length} members, leader ${leader?.name}`
      }),
  },
  {
    service: 'cluster',
    name: 'probes and metrics on every node',
    async run({ endpoints, credentials, token }) {
      const scheme = credentials === undefined ? 'http' : 'https'
      const paths = ['/livez', '/readyz', '/health', '/metrics']
      for (const endpoint of endpoints) {
        for (const path of paths) {
          const { status, body } = await getPage(
            // As in etcd, a learner is never ready.
            `${scheme}://${endpoint}${path}?exclude=non_learner`,
            credentials,
            token,
          )
          ensure(status === 200, `${endpoint}${path} returned ${status}: ${body.trim()}`)
          ensure(
            path !== '/metrics' || body.includes('# TYPE'),
            `${endpoint}${path} has no metrics`,
          )
        }
      }
      return paths.join(' ')
    },
  },
]

/** Writes per round, half of them while the node is down. */
const WRITES = 20
const FAILOVER_TIMEOUT_MS = 20_000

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

export async function startNode(cluster: LocalCluster, node: LocalNode): Promise<void> {
  const child = startPlasma(nodeArguments(node.file, []))
  cluster.processes.set(node, child)
  await child.waitUntilReady().catch(({ message }: Error) => {
    throw new Error(`${node.name} did not start: ${message}`)
  })
}

/** Kills and restarts each node in turn, and checks that it serves every acknowledged write. */
export function killChecks(cluster: LocalCluster, services: readonly Service[]): readonly Check[] {
  const stores = services.flatMap((service) => STORES[service] ?? [])
  const acknowledged = new Set<string>()
  return cluster.nodes.map((node) => ({
    service: 'cluster',
    name: `no data is lost when ${node.name} is killed and restarted`,
    async run(context) {
      await write(context, stores, `${node.name}/before`, acknowledged)
      await cluster.processes.get(node)?.stop('SIGKILL')
      await write(context, stores, `${node.name}/without`, acknowledged)
      await startNode(cluster, node)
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
    for (const store of stores)
      await retryFor(FAILOVER_TIMEOUT_MS, () => store.put(context, key, key))
    acknowledged.add(key)
  }
}

async function readAll(
  context: SmokeContext,
  stores: readonly Store[],
  { name, endpoint }: LocalNode,
  keys: ReadonlySet<string>,
): Promise<void> {
  for (const store of stores) {
    for (const key of keys) {
      const value = await retryFor(FAILOVER_TIMEOUT_MS, () => store.get(context, key, endpoint))
      ensure(value === key, `${key} was acknowledged, but ${name} returned ${value}`)
    }
  }
}
