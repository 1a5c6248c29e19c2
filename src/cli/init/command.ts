/**
 * `plasma init`: writes a config file for each node of a new cluster, with a random shared secret
 * and optional TLS certificates.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseFirstPort, portsOf } from '../../local/ports.ts'
import {
  canonicalHost,
  isWildcard,
  localAddress,
  parseAdvertised,
} from '../../node/config/addresses.ts'
import { APPS, appActors } from '../../node/config/apps.ts'
import { checkConfig } from '../../node/config/load.ts'
import { ConfigError } from '../../node/config/problem.ts'
import type { NodeConfig } from '../../node/config/schema.ts'
import { NodeError } from '../../node/error.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import type { NewFile } from './certificates.ts'

export interface InitOptions {
  /** Comma-separated node names. */
  readonly nodes: string
  readonly name: string
  /** Default: loopback, except for the links of a single node, which others will join. */
  readonly host?: string
  /** The host to advertise to clients. */
  readonly advertise?: string
  /** Client port of the first node. */
  readonly port: string
  readonly access: NodeConfig['access']
  /** Whether to generate a CA, node certificates and a client certificate. */
  readonly tls?: boolean
  /** Where to write the CA's key. Default: it is discarded. */
  readonly caKey?: string
  /** Comma-separated applications whose actors the nodes load. */
  readonly apps?: string
}

interface NewCluster {
  readonly names: readonly string[]
  readonly cluster: string
  readonly host: string
  readonly linksHost: string
  /** A single node with the default host. It has nobody to dial. */
  readonly awaitsJoiners: boolean
  readonly advertise: string | undefined
  readonly firstPort: number
  readonly secret: string
  readonly access: NodeConfig['access']
  readonly tls: boolean
  readonly caKey: string | undefined
}

/** The certificate directory, relative to the config files. */
const CERTIFICATES = 'certs'

/** Returns the paths written. Fails without writing anything if one of them exists. */
export async function initCluster(directory: string, options: InitOptions): Promise<string[]> {
  const cluster = newCluster(options)
  const configs = cluster.names.map((name, i) => ({
    path: join(directory, `${name}.yaml`),
    text: configText(i, cluster) + actorsText(options),
    secret: true,
  }))
  validateConfig(configs[0]?.text as string)
  const files = [...configs, ...(cluster.tls ? await certificatesOf(directory, cluster) : [])]
  const existing = files.find(({ path }) => existsSync(path))
  if (existing !== undefined) {
    throw new NodeError(`${existing.path} already exists; remove it or choose another directory`)
  }
  if (new Set(files.map(({ path }) => resolve(path))).size < files.length) {
    throw new NodeError(
      `--ca-key ${cluster.caKey} is another file of the cluster; choose another path`,
    )
  }
  for (const { path, text, secret } of files) {
    try {
      makeDirectory(dirname(path))
      writeFileSync(path, text, { mode: secret ? 0o600 : 0o644 })
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw new NodeError(`cannot write ${path} (${code}); choose another directory`)
    }
  }
  return files.map(({ path }) => path)
}

function newCluster(options: InitOptions): NewCluster {
  const { nodes, name, port, access, tls = false, caKey } = options
  if (caKey !== undefined && !tls) throw new NodeError('--ca-key needs --tls')
  const host = canonicalHost(options.host ?? '127.0.0.1')
  if (host === undefined) {
    throw new NodeError(`--host ${options.host} is not an IP address or a host name`)
  }
  const given = options.advertise === undefined ? undefined : parseAdvertised(options.advertise)
  if (options.advertise !== undefined && (given === undefined || given.port !== undefined)) {
    throw new NodeError(
      `--advertise ${options.advertise} must be a host that clients can dial, without a port`,
    )
  }
  const names = nodes.split(',').map((each) => each.trim())
  const reserved = names.find((each) => tls && ['ca', 'client'].includes(each))
  if (reserved !== undefined) {
    throw new NodeError(`--tls writes its own ${reserved}.crt; give node ${reserved} another name`)
  }
  const firstPort = parseFirstPort(port, names.length)
  const awaitsJoiners = options.host === undefined && names.length === 1
  // Links use IPv4 only. The nodes share one host, so loopback connects them.
  const ipv4Host = host.includes(':') ? '127.0.0.1' : host
  const linksHost = awaitsJoiners || isWildcard(host) ? '0.0.0.0' : ipv4Host
  const secret = randomBytes(24).toString('base64url')
  return {
    names,
    cluster: name,
    host,
    linksHost,
    awaitsJoiners,
    advertise: given?.host,
    firstPort,
    secret,
    access,
    tls,
    caKey,
  }
}

async function certificatesOf(directory: string, cluster: NewCluster): Promise<NewFile[]> {
  const { newCertificates } = await import('./certificates.ts')
  return newCertificates(join(directory, CERTIFICATES), cluster)
}

function configText(i: number, options: NewCluster): string {
  const { names, cluster, host, linksHost, advertise, firstPort, secret, access, tls } = options
  const ports = portsOf(firstPort, i)
  const links = (options.awaitsJoiners ? [] : names).map(
    (_, other) => `"${localAddress(linksHost, portsOf(firstPort, other).links)}"`,
  )
  const advertised = advertise === undefined ? '' : `, advertise: "${advertise}"`
  return `# Node ${names[i]} of the cluster ${cluster}. \`plasma config schema\` describes every key.
cluster:
  name: ${cluster}
  secret: ${secret}
  nodes: [${names.join(', ')}]
node: ${names[i]}
data: ./data/${names[i]}
client: { host: "${host}", port: ${ports.client}${advertised} }
http: { host: "${host}", port: ${ports.http}${advertised} }
links:
  host: "${linksHost}"
  port: ${ports.links}
  bootstrap: [${links.join(', ')}]
access: ${access}
shards: auto
${tls ? tlsText(names[i] as string) : ''}`
}

/** The sections of a config that load actors. Throws `NodeError`. */
export function actorsText({ apps: names }: Pick<InitOptions, 'apps'>): string {
  const apps = (names ? names.split(',') : []).map((name) => {
    const app = APPS.find((each) => each === name.trim())
    if (app !== undefined) return app
    throw new NodeError(`unknown application ${name} in --apps; expected one of ${APPS.join(', ')}`)
  })
  const entries = new Set(apps.map(appActors))
  if (entries.size === 0) return ''
  return `actors: [${[...entries].join(', ')}]\n${apps.includes('k8shost') ? COMPACTION : ''}`
}

const COMPACTION = `# The nodes compact Chainfire's history for the hosted control planes. Their idle watches must keep up.
limits:
  keepSeconds: 600
  watchProgressMs: 30000
`

const tlsText = (name: string): string => `tls:
  cert: ./${CERTIFICATES}/${name}.crt
  key: ./${CERTIFICATES}/${name}.key
  ca: ./${CERTIFICATES}/ca.crt
  clientAuth: required
  issuerCert: ./${CERTIFICATES}/node_ca.crt
  issuerKey: ./${CERTIFICATES}/node_ca.key
`

/** Validates one config. The others differ only in node name and ports. */
function validateConfig(text: string): void {
  try {
    checkConfig({ file: 'config', text, environment: {}, sets: [] })
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    const problems = error.problems.map(({ path, message, fix }) =>
      [path === '' ? message : `${path}: ${message}`, ...(fix === undefined ? [] : [fix])].join(
        ', ',
      ),
    )
    throw new NodeError(`nothing was written: ${problems.join('; ')}`)
  }
}
