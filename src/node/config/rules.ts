/** Validation rules that involve several config keys. */

import { canonicalHost, isLoopback, isWildcard } from './addresses.ts'
import type { Violation } from './problem.ts'
import type { NodeConfig } from './schema.ts'
import { clientAuthOf } from './tls-files.ts'

type Rule = (config: NodeConfig) => Violation | undefined

const RULES: readonly Rule[] = [
  ({ cluster }) => {
    const duplicate = cluster.nodes.find((name, i) => cluster.nodes.indexOf(name) !== i)
    if (duplicate === undefined) return undefined
    return {
      path: ['cluster', 'nodes'],
      what: `${duplicate} is listed twice`,
      fix: 'remove the duplicate',
    }
  },
  // With FlareDB enabled, a node outside `cluster.nodes` joins as a store.
  ({ cluster, node, flare }) => {
    if (cluster.nodes.includes(node) || flare.enabled) return undefined
    const what = `${node} is not in cluster.nodes`
    return { path: ['node'], what, fix: `use one of ${cluster.nodes.join(', ')}` }
  },
  ({ client, http, links }) => {
    const listeners = [client, http, links].filter(({ port }) => port !== 0)
    const duplicate = listeners.find(
      ({ host, port }, i) => listeners.findIndex((p) => p.host === host && p.port === port) !== i,
    )
    if (duplicate === undefined) return undefined
    const what = `port ${duplicate.port} is used twice in this file`
    return { path: ['http', 'port'], what, fix: 'use different ports for client, http and links' }
  },
  ({ cluster, links, node }) => {
    const alone = cluster.nodes.every((member) => member === node)
    if (alone || links.bootstrap.length > 0) return undefined
    const what = 'is empty, so the nodes cannot find each other'
    return { path: ['links', 'bootstrap'], what, fix: "list the nodes' link addresses" }
  },
  ({ links }) => {
    const wrong = links.bootstrap.find((entry) => {
      const [, port, ...rest] = entry.split(':')
      return rest.length > 0 || Number(port) < 1 || Number(port) > 65_535
    })
    if (wrong === undefined) return undefined
    const fix = 'use an IPv4 address or a host name, and a port from 1 to 65535'
    return { path: ['links', 'bootstrap'], what: `${wrong} is not a link address`, fix }
  },
  ({ access, client, http }) => {
    const reached = [client, http].find(({ host }) => !isLoopback(host))
    if (access !== 'open' || reached === undefined) return undefined
    const what = `cannot be open while listening on ${reached.host}, which other machines can reach`
    return { path: ['access'], what, fix: 'set it to iam, or listen on 127.0.0.1' }
  },
  ({ client, http, links, debug }) => {
    // The debug endpoints are unauthenticated.
    const open = debug.faults ? 'faults' : debug.groups > 0 ? 'groups' : undefined
    if (open === undefined || [client, http, links].every(({ host }) => isLoopback(host)))
      return undefined
    const what = 'requires all listeners to be on loopback'
    return { path: ['debug', open], what, fix: 'listen on 127.0.0.1, or turn it off' }
  },
  ({ client, http }) => {
    const overlap = client.host !== http.host && [client.host, http.host].some(isWildcard)
    if (!overlap || client.port === 0 || client.port !== http.port) return undefined
    const what = `port ${http.port} is used twice: a wildcard host includes every other`
    return { path: ['http', 'port'], what, fix: 'use different ports for client and http' }
  },
  ({ links }) => {
    if (!links.host.includes(':')) return undefined
    const what = `${links.host} is an IPv6 address, but links between nodes use IPv4 only`
    return { path: ['links', 'host'], what, fix: 'use an IPv4 address, a host name, or 0.0.0.0' }
  },
  ({ iam }) => {
    const host = iam.issuer && canonicalHost(new URL(iam.issuer).hostname)
    if (!host || !isWildcard(host)) return undefined
    const what = `names the wildcard ${host}, which clients cannot dial`
    return { path: ['iam', 'issuer'], what, fix: 'use the URL at which they reach the HTTP ports' }
  },
  ({ limits }) => {
    if (limits.bulkLevelZeroFiles <= limits.clientLevelZeroFiles) return undefined
    const what = 'must not exceed limits.clientLevelZeroFiles'
    return { path: ['limits', 'bulkLevelZeroFiles'], what, fix: 'lower it, or raise that limit' }
  },
  ({ tls }) => {
    if (tls === undefined || tls.ca !== undefined || clientAuthOf(tls) === 'none') return undefined
    const what = `is ${tls.clientAuth}, but tls.ca is not set`
    return { path: ['tls', 'clientAuth'], what, fix: 'set tls.ca, or set tls.clientAuth to none' }
  },
]

export function findViolations(config: NodeConfig): Violation[] {
  return RULES.flatMap((rule) => rule(config) ?? [])
}
