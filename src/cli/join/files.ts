/** Writes the config file and the certificates of a node that has redeemed a ticket. */

import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { isWildcard } from '../../base/ip.ts'
import type { NodePorts } from '../../local/ports.ts'
import {
  isLoopback,
  loopbackFor,
  parseAdvertised,
  withoutZone,
} from '../../node/config/addresses.ts'
import type { ConfigFormat, NodeConfig } from '../../node/config/format.ts'
import { checkConfig, formatConfig } from '../../node/config/load.ts'
import { withDirectoryErrors, writeAtomically } from '../../node/disk/data-directory.ts'
import { syncDirectory } from '../../node/disk/start-history.ts'
import type { Redeemed } from '../../node/join/redeem.ts'
import { inheritedBackup } from '../../node/join/shared-backup.ts'
import { PLACEHOLDER, sharedKeys } from '../../node/join/shared-config.ts'
import { makeDirectory } from '../../node/os/directories.ts'

/** What the operator decides about the node. */
export interface LocalSettings {
  readonly format: ConfigFormat
  readonly directory: string
  readonly ports: NodePorts
  /** The address to listen on. Undefined to follow the member that admits the node. */
  readonly host: string | undefined
  /** Absolute paths of a certificate from an outside CA. */
  readonly certificate: { readonly cert: string; readonly key: string } | undefined
  /** `key=value`, as given after `--set`. */
  readonly sets: readonly string[]
}

const ANY_HOST = '0.0.0.0'
const CERTIFICATES = 'certs'

export const configPath = (directory: string, name: string): string =>
  join(directory, `${name}.yaml`)

/** The config as far as it is known before the ticket is redeemed. Throws `ConfigError`. */
export function draftConfig(local: LocalSettings, name: string): NodeConfig {
  const { format, directory, ports, host, certificate, sets } = local
  const listener = (port: number) => ({ host: host ?? loopbackFor('::'), port })
  const hasTls = certificate !== undefined || sets.some((set) => set.startsWith('tls.'))
  const values = {
    ...PLACEHOLDER,
    ...(format.schemaAt(['iam']) === undefined && { access: 'open' }),
    node: name,
    data: `./data/${name}`,
    client: listener(ports.client),
    http: listener(ports.http),
    links: { host: linksHostOf(host, false) ?? ANY_HOST, port: ports.links },
    ...(hasTls && {
      tls: { ca: 'unknown', ...(certificate ?? { cert: 'unknown', key: 'unknown' }) },
    }),
  }
  const text = formatConfig(format, '', values, [])
  return checkConfig({ format, file: configPath(directory, name), text, environment: {}, sets })
}

/** Links can use IPv6 only over TCP. */
const linksHostOf = (host: string | undefined, allowsIpv6: boolean): string | undefined =>
  host?.includes(':') && !allowsIpv6 ? ANY_HOST : host

export interface JoinedNode extends Redeemed {
  readonly name: string
  /** The addresses in the ticket. */
  readonly addresses: readonly string[]
}

/**
 * The text of the node's config, and the files that it names, by their relative paths. Throws
 * `ConfigError`.
 */
export async function joinedFiles(local: LocalSettings, node: JoinedNode) {
  const { directory, ports, host, sets } = local
  const { name, welcome, address, addresses, observedHost } = node
  const usesIpv6 = observedHost.includes(':')
  const anyHost = usesIpv6 ? '::' : ANY_HOST
  const listener = (port: number, exposed: boolean) => ({
    host: host ?? (exposed ? anyHost : loopbackFor(anyHost)),
    port,
  })
  const files = new Map<string, string>()
  /**
   * Nodes in one directory share the cluster's files, but a different file of that name is kept.
   */
  const addFile: AddFile = (path, text) => {
    const existing = join(directory, path)
    const isTaken = existsSync(existing) && readFileSync(existing, 'utf8') !== text
    const free = isTaken ? join(dirname(path), `${name}.${basename(path)}`) : path
    files.set(free, text)
    return `./${free}`
  }
  const tls = await tlsOf(local, node, addFile)
  const values = {
    cluster: {},
    node: name,
    data: `./data/${name}`,
    client: listener(ports.client, welcome.exposed.client),
    http: listener(ports.http, welcome.exposed.http),
    links: {
      host: linksHostOf(host, usesIpv6) ?? (isLoopback(observedHost) ? observedHost : anyHost),
      port: ports.links,
      bootstrap: [...new Set([address ?? [], addresses].flat())],
    },
    ...(tls && { tls }),
  }
  // A newer version of Plasma may share keys that this one lacks.
  const { format } = local
  const known = sharedKeys(format)
  const shared = welcome.config.flatMap(([key, value]) =>
    known.includes(key) ? `${key}=${value}` : [],
  )
  const hasDirectory = sets.some((set) => set.startsWith('backup.directory='))
  const isWanted = (key: string) =>
    format.schemaAt(key.split('.')) !== undefined && !(hasDirectory && key.startsWith('backup.s3.'))
  const backup = inheritedBackup(welcome.config, isWanted, addFile)
  const comment = `Node ${name} of the cluster ${welcome.cluster.name}. \`plasma config schema\` describes every key.`
  const text = formatConfig(format, comment, values, [...shared, ...backup, ...sets])
  const config = checkConfig({
    format,
    file: configPath(directory, name),
    text,
    environment: {},
    sets: [],
  })
  return { config, text, files }
}

/**
 * Plans a file at a path relative to the config, and returns the path that the config must name.
 */
type AddFile = (path: string, text: string) => string

/** Returns the config's section `tls`. */
async function tlsOf(local: LocalSettings, node: JoinedNode, addFile: AddFile) {
  const { name, welcome, observedHost } = node
  const { certificate } = local
  if (welcome.tls === undefined) return certificate
  const add = (file: string, text: string): string => addFile(`${CERTIFICATES}/${file}`, text)
  const { ca, issuer } = welcome.tls
  const { hostsOfThisMachine, issueNodeCertificate, NODE_AUTHORITY } = await import(
    '../init/certificates.ts'
  )
  const hosts = [
    ...hostsOfThisMachine(ANY_HOST),
    observedHost,
    ...clientHosts(draftConfig(local, name)),
  ].filter(Boolean)
  const own = issuer && !certificate ? await issueNodeCertificate(issuer, name, hosts) : undefined
  // `ca.crt` is the CA's. No node name has an underscore.
  const stem = name === 'ca' ? 'ca_node' : name
  return {
    ...(own
      ? { cert: add(`${stem}.crt`, own.cert), key: add(`${stem}.key`, own.key) }
      : certificate),
    ...(ca !== undefined && { ca: add('ca.crt', ca) }),
    ...(issuer && {
      issuerCert: add(`${NODE_AUTHORITY}.crt`, issuer.cert),
      issuerKey: add(`${NODE_AUTHORITY}.key`, issuer.key),
    }),
  }
}

/** The hosts by which the operator has said that clients reach the node. */
function clientHosts({ client, http }: NodeConfig): string[] {
  return [client, http]
    .flatMap(({ host, advertise }) => [
      host,
      (advertise && parseAdvertised(advertise)?.host) || host,
    ])
    .filter((host) => !isWildcard(host))
    .map(withoutZone)
}

/** Writes the files durably, the config last. Throws `NodeError`. */
export function writeJoinedFiles(
  directory: string,
  { config, text, files }: Awaited<ReturnType<typeof joinedFiles>>,
): void {
  withDirectoryErrors(directory, () => {
    for (const [file, contents] of files) {
      const path = join(directory, file)
      makeDirectory(dirname(path))
      writeAtomically(path, contents)
      syncDirectory(dirname(path))
    }
    writeAtomically(configPath(directory, config.node), text)
    syncDirectory(directory)
  })
}
