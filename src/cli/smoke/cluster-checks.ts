/** Smoke checks for the cluster: leader agreement, health probes and metrics. */

import { getPage } from '../ask.ts'
import { type Check, ensure, retryFor } from './check.ts'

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
            `${scheme}://${endpoint}${path}`,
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
