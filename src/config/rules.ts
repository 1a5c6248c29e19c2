/** What the keys of a config must satisfy together. */

import { canonicalHost, isLoopback, isWildcard } from './addresses.ts'
import type { BrokenRule } from './problem.ts'
import type { NodeConfig } from './schema.ts'
import { clientAuthOf } from './tls-files.ts'

type Rule = (config: NodeConfig) => BrokenRule | undefined

const RULES: readonly Rule[] = [
  ({ cluster }) => {
    const twice = cluster.nodes.find((name, i) => cluster.nodes.indexOf(name) !== i)
    if (twice === undefined) return undefined
    return { path: ['cluster', 'nodes'], what: `${twice} stands there twice`, fix: 'name it once' }
  },
  // A node of another name is a store of FlareDB.
  ({ cluster, node, flare }) => {
    if (cluster.nodes.includes(node) || flare.enabled) return undefined
    const what = `${node} is not among cluster.nodes`
    return { path: ['node'], what, fix: `use one of ${cluster.nodes.join(', ')}` }
  },
  ({ client, http, links }) => {
    const places = [client, http, links].filter(({ port }) => port !== 0)
    const twice = places.find(
      ({ host, port }, i) => places.findIndex((p) => p.host === host && p.port === port) !== i,
    )
    if (twice === undefined) return undefined
    const what = `port ${twice.port} is used twice in this file`
    return { path: ['http', 'port'], what, fix: 'give client, http and links ports of their own' }
  },
  ({ cluster, links, node }) => {
    const alone = cluster.nodes.every((founder) => founder === node)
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
    const what = `is open while ${reached.host} lets other machines connect`
    return { path: ['access'], what, fix: 'make it iam, or listen on 127.0.0.1' }
  },
  ({ client, http, links, debug }) => {
    // Their pages ask nobody who he is.
    const open = debug.faults ? 'faults' : debug.groups > 0 ? 'groups' : undefined
    if (open === undefined || [client, http, links].every(({ host }) => isLoopback(host)))
      return undefined
    const what = 'is refused while a listener is open to other machines'
    return { path: ['debug', open], what, fix: 'listen on 127.0.0.1, or turn it off' }
  },
  ({ client, http }) => {
    const overlap = client.host !== http.host && [client.host, http.host].some(isWildcard)
    if (!overlap || client.port === 0 || client.port !== http.port) return undefined
    const what = `port ${http.port} is used twice: a wildcard host includes every other`
    return { path: ['http', 'port'], what, fix: 'give client and http different ports' }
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
    const what = 'is above limits.clientLevelZeroFiles: bulk would go before clients'
    return { path: ['limits', 'bulkLevelZeroFiles'], what, fix: 'lower it, or raise that' }
  },
  ({ tls }) => {
    if (tls === undefined || tls.ca !== undefined || clientAuthOf(tls) === 'none') return undefined
    const what = `is ${tls.clientAuth}, but tls.ca does not say who signs the certificates of clients`
    return { path: ['tls', 'clientAuth'], what, fix: 'add tls.ca, or make it none' }
  },
]

export function brokenRules(config: NodeConfig): BrokenRule[] {
  return RULES.flatMap((rule) => rule(config) ?? [])
}
