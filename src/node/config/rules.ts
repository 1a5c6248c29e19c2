/** Validation rules that involve several config keys. */

import { isIPv6 } from 'node:net'
import { isWildcard } from '../../base/ip.ts'
import { canonicalHost, isLoopback } from './addresses.ts'
import type { Violation } from './problem.ts'
import { type NodeConfig, usersListenerOf } from './schema.ts'
import { clientAuthOf } from './tls-files.ts'

type Rule<Config = NodeConfig> = (config: Config) => Violation | undefined

/** The rules for `cluster` and `links` that Plasma's nodes share with nodes of runtime actors (`standalone.ts`). */
export const LINK_RULES: readonly Rule<Pick<NodeConfig, 'cluster' | 'node' | 'links'>>[] = [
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
]

const RULES: readonly Rule[] = [
  ...LINK_RULES,
  ({ cluster, node }) => {
    if (cluster.nodes.includes(node) || cluster.nodes.length === 0) return undefined
    const message = `${node} is not in cluster.nodes`
    const fix = `use one of ${cluster.nodes.join(', ')}, or add the node with plasma invite and plasma join; to join with this config, remove cluster.nodes and set join.ticketFile`
    return { path: ['node'], message, fix }
  },
  ({ cluster, join: { role = 'voter' } }) => {
    if (role === 'voter' || cluster.nodes.length === 0) return undefined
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
  ({ access, client, http }) => {
    const listeners = client.remoteEtcdUsers ? [http] : [client, http]
    const exposed = listeners.find(({ host }) => !isLoopback(host))
    if (access !== 'open' || exposed === undefined) return undefined
    const message = `cannot be open while listening on ${exposed.host}, which other machines can reach`
    const forEtcd = exposed === client ? "; for etcd's users, set client.remoteEtcdUsers" : ''
    return { path: ['access'], message, fix: `set it to iam, or listen on 127.0.0.1${forEtcd}` }
  },
  (config) => {
    const { client, http, links, debug } = config
    const listeners = [client, http, links, usersListenerOf(config) ?? []].flat()
    // The debug endpoints are unauthenticated, and a short retention breaks guarantees.
    const debugKey = (['faults', 'groups', 'retentionSeconds'] as const).find((key) => debug[key])
    if (debugKey === undefined || listeners.every(({ host }) => isLoopback(host))) return undefined
    const message = 'requires all listeners to be on loopback'
    return { path: ['debug', debugKey], message, fix: 'listen on 127.0.0.1, or turn it off' }
  },
  ({ client, http }) => {
    const overlap = client.host !== http.host && [client.host, http.host].some(isWildcard)
    if (!overlap || client.port === 0 || client.port !== http.port) return undefined
    const message = `port ${http.port} is used twice: a wildcard host includes every other`
    return { path: ['http', 'port'], message, fix: 'use different ports for client and http' }
  },
  (config) => {
    const users = usersListenerOf(config)
    if (users === undefined || users.port === 0) return undefined
    const overlaps = (host: string) => host === users.host || [host, users.host].some(isWildcard)
    const others = [config.client, config.http]
    if (!others.some(({ host, port }) => port === users.port && overlaps(host))) return undefined
    const message = `port ${users.port} is used twice in this file`
    return {
      path: ['users', 'port'],
      message,
      fix: 'use different ports for client, http and users',
    }
  },
  (config) => {
    const { client, http, links } = config
    const overlaps = (host: string) => host === links.host || [host, links.host].some(isWildcard)
    const isTaken = [client, http, usersListenerOf(config) ?? []]
      .flat()
      .some(({ host, port }) => port === links.port && overlaps(host))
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
  ({ cluster, flare }) => {
    if (cluster.leaderZone === undefined || flare.enabled) return undefined
    const message = "needs FlareDB's placement driver, which knows the zones and moves the leaders"
    return {
      path: ['cluster', 'leaderZone'],
      message,
      fix: 'remove it, or set flare.enabled to true',
    }
  },
  ({ iam }) => {
    const host = iam.issuer && canonicalHost(new URL(iam.issuer).hostname)
    if (!host || !isWildcard(host)) return undefined
    const message = `names the wildcard ${host}, which clients cannot dial`
    return {
      path: ['iam', 'issuer'],
      message,
      fix: 'use the URL at which they reach the HTTP ports',
    }
  },
  ({ users }) => {
    const url = users && URL.parse(users.jwks ?? users.issuer)
    const isLocal = /^http:\/\/(127\.0\.0\.1|localhost|\[::1\])(:|$)/.test(url?.origin ?? '')
    if (users === undefined || url?.protocol === 'https:' || isLocal) return undefined
    return {
      path: ['users', users.jwks === undefined ? 'issuer' : 'jwks'],
      message: 'is not a URL from which the keys can be fetched safely',
      fix: 'begin users.issuer with https://, or set users.jwks to an https URL or to an http URL of 127.0.0.1',
    }
  },
  ({ users, iam }) => {
    if (users === undefined || users.issuer !== iam.issuer) return undefined
    const fix = "name your application's identity provider"
    return { path: ['users', 'issuer'], message: 'is the same as iam.issuer', fix }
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
  return RULES.flatMap((rule) => rule(config) ?? [])
}
