/** Validation rules that involve several config keys. */

import { isIPv6 } from 'node:net'
import { isWildcard } from '../../base/ip.ts'
import { isLoopback } from './addresses.ts'
import { type Listener, type NodeConfig, serviceListenersOf } from './format.ts'
import type { Violation } from './problem.ts'
import { clientAuthOf } from './tls-files.ts'

type Rule = (config: NodeConfig) => Violation | undefined

const RULES: readonly Rule[] = [
  ({ cluster }) => {
    const duplicate = cluster.nodes.find((name, i) => cluster.nodes.indexOf(name) !== i)
    if (duplicate === undefined) return undefined
    return {
      path: ['cluster', 'nodes'],
      message: `${duplicate} is listed twice`,
      fix: 'remove the duplicate',
    }
  },
  ({ cluster, links, node }) => {
    const isSoleMember = cluster.nodes.every((member) => member === node)
    if (isSoleMember || links.bootstrap.length > 0 || links.dht) return undefined
    const message = 'is empty, so the nodes cannot find each other'
    return { path: ['links', 'bootstrap'], message, fix: "list the nodes' link addresses" }
  },
  ({ links }) => checkLinkAddresses('bootstrap', links.bootstrap, links.tcp),
  ({ links }) => checkLinkAddresses('dht', Array.isArray(links.dht) ? links.dht : [], false),
  ({ links }) => {
    if (!links.dht || !links.host.includes(':') || links.host === '::') return undefined
    const message = `needs IPv4, but links.host is ${links.host}`
    return { path: ['links', 'dht'], message, fix: 'remove it, or set links.host to "::"' }
  },
  ({ links }) => {
    if (links.tcp || !links.host.includes(':')) return undefined
    const message = `${links.host} is an IPv6 address, but links over UDP use IPv4 only`
    return {
      path: ['links', 'host'],
      message,
      fix: 'set links.tcp to true, or use an IPv4 address, a host name, or 0.0.0.0',
    }
  },
  ({ cluster, node, join }) => {
    const hasTicket = join.ticket !== undefined || join.ticketFile !== undefined
    if (cluster.nodes.includes(node) || cluster.nodes.length === 0 || hasTicket) return undefined
    const message = `${node} is not in cluster.nodes`
    const fix = `use one of ${cluster.nodes.join(', ')}, or add the node with plasma invite and plasma join; to join with this config, set join.ticketFile`
    return { path: ['node'], message, fix }
  },
  ({ cluster, node, join: { role = 'voter' } }) => {
    if (role === 'voter' || !cluster.nodes.includes(node)) return undefined
    const message = `is ${role}, but the nodes in cluster.nodes are voters`
    return { path: ['join', 'role'], message, fix: 'remove it, or remove cluster.nodes' }
  },
  ({ client, http, links }) => {
    const listeners = [client, http, links].filter(({ port }) => port !== 0)
    const duplicate = listeners.find(
      ({ host, port }, i) => listeners.findIndex((p) => p.host === host && p.port === port) !== i,
    )
    if (duplicate === undefined) return undefined
    const message = `port ${duplicate.port} is used twice in this file`
    return {
      path: ['http', 'port'],
      message,
      fix: 'use different ports for client, http and links',
    }
  },
  (config) => {
    const { access, client, http, format } = config
    const isGuarded = format.services.some((service) => service.guardsClientPort?.(config))
    const exposed = (isGuarded ? [http] : [client, http]).find(({ host }) => !isLoopback(host))
    if (access !== 'open' || exposed === undefined) return undefined
    const message = `cannot be open while listening on ${exposed.host}, which other machines can reach`
    const hasEtcdUsers = exposed === client && format.schemaAt(['client', 'remoteEtcdUsers'])
    const forIam = format.schemaAt(['iam']) ? 'set it to iam, or ' : ''
    const forEtcd = hasEtcdUsers ? "; for etcd's users, set client.remoteEtcdUsers" : ''
    return { path: ['access'], message, fix: `${forIam}listen on 127.0.0.1${forEtcd}` }
  },
  ({ access, format }) => {
    if (access === 'open' || format.schemaAt([access]) !== undefined) return undefined
    const message = `is ${access}, but this program does not have that service`
    return { path: ['access'], message, fix: 'set it to open' }
  },
  (config) => {
    // The debug endpoints are unauthenticated.
    const key = (['faults', 'groups'] as const).find((each) => config.debug[each])
    return key && requireLoopback(config, ['debug', key])
  },
  ({ client, http }) => {
    const overlap = client.host !== http.host && [client.host, http.host].some(isWildcard)
    if (!overlap || client.port === 0 || client.port !== http.port) return undefined
    const message = `port ${http.port} is used twice: a wildcard host includes every other`
    return { path: ['http', 'port'], message, fix: 'use different ports for client and http' }
  },
  (config) => {
    const isTaken = (own: Listener) =>
      [config.client, config.http].some(
        ({ host, port }) =>
          port === own.port && (host === own.host || [host, own.host].some(isWildcard)),
      )
    const found = Object.entries(serviceListenersOf(config)).find(
      ([, own]) => own.port !== 0 && isTaken(own),
    )
    if (found === undefined) return undefined
    const [section, { port }] = found
    return {
      path: [section, 'port'],
      message: `port ${port} is used twice in this file`,
      fix: `use different ports for client, http and ${section}`,
    }
  },
  (config) => {
    const { client, http, links } = config
    const overlaps = (host: string) => host === links.host || [host, links.host].some(isWildcard)
    const isTaken = [client, http, ...Object.values(serviceListenersOf(config))].some(
      ({ host, port }) => port === links.port && overlaps(host),
    )
    if (!links.tcp || links.port === 0 || !isTaken) return undefined
    const message = `TCP port ${links.port} is used twice in this file`
    return {
      path: ['links', 'port'],
      message,
      fix: 'with links.tcp, links need a port of their own',
    }
  },
  ({ backup }) => {
    if (backup.directory === undefined || backup.s3 === undefined) return undefined
    const fix = 'remove one of them; another node can back up to the other place'
    return { path: ['backup', 's3'], message: 'cannot be used together with backup.directory', fix }
  },
  ({ backup: { s3 } }) => {
    if ((s3?.accessKeyId === undefined) === (s3?.secretAccessKeyFile === undefined))
      return undefined
    return {
      path: ['backup', 's3'],
      message: 'has only one of accessKeyId and secretAccessKeyFile',
      fix: 'set both, or neither',
    }
  },
  ({ tls }) => {
    if (tls === undefined || tls.ca !== undefined || clientAuthOf(tls) === 'none') return undefined
    const message = `is ${tls.clientAuth}, but tls.ca is not set`
    return {
      path: ['tls', 'clientAuth'],
      message,
      fix: 'set tls.ca, or set tls.clientAuth to none',
    }
  },
]

function checkLinkAddresses(
  key: string,
  entries: readonly string[],
  allowsIpv6: boolean,
): Violation | undefined {
  const invalid = entries.find((entry) => {
    const [, ipv6, port = 0] = /^(?:\[(.*)\]|[^:]+):(\d+)$/.exec(entry) ?? []
    return (
      (ipv6 !== undefined && !(allowsIpv6 && isIPv6(ipv6))) ||
      Number(port) < 1 ||
      Number(port) > 65_535
    )
  })
  if (invalid === undefined) return undefined
  const hint =
    key === 'bootstrap' && /:.*:/.test(invalid)
      ? '; an IPv6 address needs links.tcp and brackets, as in "[fd00::1]:24791"'
      : ''
  const fix = `use an IPv4 address or a host name, and a port from 1 to 65535${hint}`
  return { path: ['links', key], message: `${invalid} is not a link address`, fix }
}

export function findViolations(config: NodeConfig): Violation[] {
  const ofServices = config.format.services.flatMap((each) => [
    ...(each.violations?.(config) ?? []),
  ])
  return [...RULES.flatMap((rule) => rule(config) ?? []), ...ofServices]
}

/**
 * Checks a key that is only for tests, and must not be set on a node that other machines can reach.
 */
export function requireLoopback(
  config: NodeConfig,
  path: readonly string[],
): Violation | undefined {
  const listeners = [
    config.client,
    config.http,
    config.links,
    ...Object.values(serviceListenersOf(config)),
  ]
  if (listeners.every(({ host }) => isLoopback(host))) return undefined
  const message = 'requires all listeners to be on loopback'
  return { path, message, fix: 'listen on 127.0.0.1, or turn it off' }
}
