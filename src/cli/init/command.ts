/**
 * `plasma init`: writes a config file for each node of a new cluster, with a random shared secret
 * and optional TLS certificates.
 */

import { randomBytes } from 'node:crypto'
import { join, resolve } from 'node:path'
import type { ConfigFormat } from '../../node/config/format.ts'
import { checkConfig, withSets } from '../../node/config/load.ts'
import { ConfigError } from '../../node/config/problem.ts'
import { NodeError } from '../../node/error.ts'
import { loadConfigFormat, type ServiceList } from '../../node/service.ts'
import { APPS, appActors } from '../../package/apps.ts'
import type { NewFile } from './certificates.ts'
import { type Layout, type LayoutOptions, layoutOf, type NewNode, splitList } from './layout.ts'
import { writeNewFiles } from './write-files.ts'

export interface InitOptions extends LayoutOptions {
  readonly name: string
  /** Whether to generate a CA, node certificates and a client certificate. */
  readonly tls?: boolean
  /**
   * Where to write the CA's key. Default: beside the client's certificate if the nodes run
   * elsewhere, and otherwise nowhere.
   */
  readonly caKey?: string
  /** Comma-separated applications whose actors the nodes load. */
  readonly apps?: string
  /** `key=value` pairs that all configs get. */
  readonly set?: readonly string[]
}

/** The certificate directory, relative to the config files. */
const CERTIFICATES = 'certs'

/** Returns the paths written. Fails without writing anything if one of them exists. */
export async function initCluster(
  services: ServiceList,
  directory: string,
  options: InitOptions,
): Promise<string[]> {
  const { tls, caKey } = options
  if (caKey !== undefined && !tls) throw new NodeError('--ca-key needs --tls')
  const layout = layoutOf(options)
  const secret = randomBytes(24).toString('base64url')
  const format = await loadConfigFormat(services)
  const configs = layout.nodes.map((node) => ({
    path: join(directory, node.folder, `${node.name}.yaml`),
    text: withSets(format, configText(node, layout, options, secret), options.set ?? []),
    secret: true,
  }))
  for (const { text } of configs) validateConfig(format, text)
  const files = [...configs, ...(tls ? await certificatesOf(directory, layout, options) : [])]
  if (new Set(files.map(({ path }) => resolve(path))).size < files.length) {
    throw new NodeError(`--ca-key ${caKey} is another file of the cluster; choose another path`)
  }
  return writeNewFiles(files)
}

/** Tells the operator what to do with the new files. */
export function nextSteps(directory: string, options: InitOptions): string[] {
  const { isSpread, nodes } = layoutOf(options)
  const { tls, access } = options
  return [
    isSpread
      ? `copy each node's folder, such as ${join(directory, `${nodes[0]?.folder}`)}, to its machine, and run there: plasma up FOLDER`
      : `start the cluster: plasma up ${directory}`,
    nodes.length === 1 && 'add a node: plasma invite, in that directory',
    tls &&
      !isSpread &&
      access === 'open' &&
      "certs/client.key can add nodes, so keep it off the nodes' machines",
    access === 'iam' &&
      'then, in that directory, create an administrator: plasma iam bootstrap NAME',
    tls &&
      isSpread &&
      `${join(directory, CERTIFICATES)} has the keys for clients, so keep it off the nodes' machines`,
  ].filter((step) => typeof step === 'string')
}

async function certificatesOf(
  directory: string,
  layout: Layout,
  options: InitOptions,
): Promise<NewFile[]> {
  const { hostsOfThisMachine, newCertificates } = await import('./certificates.ts')
  const { isSpread, host } = layout
  const nodes = layout.nodes.map(({ name, folder, advertise }) => {
    if (['ca', 'client'].includes(name))
      throw new NodeError(`--tls writes its own ${name}.crt; give node ${name} another name`)
    if (folder === CERTIFICATES)
      throw new NodeError(`--tls writes its own folder ${folder}; give node ${name} another name`)
    const hosts = [...(isSpread ? [] : hostsOfThisMachine(host)), advertise ?? name]
    return { name, hosts, directory: join(directory, folder, CERTIFICATES) }
  })
  const own = join(directory, CERTIFICATES)
  const caKey = options.caKey ?? (isSpread ? join(own, 'ca.key') : undefined)
  return newCertificates(own, { nodes, cluster: options.name, caKey })
}

const quotedList = (items: readonly string[]): string =>
  `[${items.map((item) => JSON.stringify(item)).join(', ')}]`

function configText(
  { name, ports, advertise, zone }: NewNode,
  layout: Layout,
  options: InitOptions,
  secret: string,
): string {
  const { nodes, host, linksHost, bootstrap } = layout
  const { name: cluster, access, tls, dht } = options
  const advertised = advertise === undefined ? '' : `, advertise: "${advertise}"`
  const dhtText =
    dht === undefined ? '' : `\n  dht: ${dht === 'public' ? dht : quotedList(splitList(dht))}`
  const zoneText = zone === undefined ? '' : `flare:\n  labels: ${quotedList([`zone=${zone}`])}\n`
  const actors = actorsText(options)
  return `# Node ${name} of the cluster ${cluster}. \`plasma config schema\` describes every key.
cluster:
  name: ${cluster}
  secret: ${secret}
  nodes: [${nodes.map((node) => node.name).join(', ')}]
node: ${name}
data: ./data/${name}
client: { host: "${host}", port: ${ports.client}${advertised} }
http: { host: "${host}", port: ${ports.http}${advertised} }
links:
  host: "${linksHost}"
  port: ${ports.links}
  bootstrap: ${quotedList(bootstrap)}${dhtText}${options.tcp ? '\n  tcp: true' : ''}
access: ${access}
shards: auto
${zoneText}${tls ? tlsText(name) : ''}${actors}${actors.includes(K8SHOST_COMPACTION) ? '' : COMPACTION}`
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
  return `actors: [${[...entries].join(', ')}]\n${apps.includes('k8shost') ? K8SHOST_COMPACTION : ''}`
}

const COMPACTION = `# Chainfire keeps old values for an hour, or less if there are very many. Without these keys, its
# history would grow until the quota stops all writes.
limits:
  keepSeconds: 3600
  keepRevisions: 500000
`

const K8SHOST_COMPACTION = `# The nodes compact Chainfire's history for the hosted control planes. Their idle watches must keep up.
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

function validateConfig(format: ConfigFormat, text: string): void {
  try {
    checkConfig({ format, file: 'config', text, environment: {}, sets: [] })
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
