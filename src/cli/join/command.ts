/**
 * `plasma join`: redeems a ticket, writes the node's config and data directory, and runs the node.
 * After an interruption at any point, the same command continues with the same key.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import colors from 'picocolors'
import { must } from '../../base/assert.ts'
import { isWildcard } from '../../base/ip.ts'
import { findFreePorts, parseFirstPort, portsOf } from '../../local/ports.ts'
import { canonicalHost } from '../../node/config/addresses.ts'
import { type ConfigFormat, type NodeConfig, serviceListenersOf } from '../../node/config/format.ts'
import { readTlsFiles } from '../../node/config/tls-files.ts'
import { checkJoinable, createJoinedDirectory } from '../../node/disk/data-directory.ts'
import { createPrivateFiles } from '../../node/disk/permissions.ts'
import { NodeError } from '../../node/error.ts'
import { checkLinkPort } from '../../node/join/link-port.ts'
import { machineNames } from '../../node/join/names.ts'
import { type JoinRecord, PendingJoin } from '../../node/join/pending-join.ts'
import {
  idOfTicket,
  readTicket,
  redeemTicket,
  type Ticket,
  UselessTicket,
} from '../../node/join/redeem.ts'
import { checkNoForeignOwner } from '../../node/os/owners.ts'
import { claimPort, resolveListenHost } from '../../node/os/ports.ts'
import { parseDurationMs } from '../flags.ts'
import { findNodeConfigs } from '../node-configs.ts'
import { runUp } from '../up.ts'
import {
  configPath,
  draftConfig,
  joinedFiles,
  type LocalSettings,
  writeJoinedFiles,
} from './files.ts'
import { showCatchUp } from './progress.ts'

export interface JoinFlags {
  readonly name?: string
  readonly host?: string
  readonly port?: string
  readonly cert?: string
  readonly key?: string
  readonly set?: readonly string[]
  /** In seconds. */
  readonly timeout: string
  /** Whether to run the node. */
  readonly start: boolean
}

/** Resolves with an exit code when the node has exited. Throws `NodeError` or `ConfigError`. */
export async function runJoin(
  format: ConfigFormat,
  text: string,
  directory: string,
  flags: JoinFlags,
): Promise<number> {
  // A node that this command runs itself has the same user, and can open the files.
  if (!flags.start) checkNoForeignOwner(directory)
  const ticket = readTicket(text)
  createPrivateFiles()
  const pending = new PendingJoin(join(directory, 'data'), idOfTicket(ticket))
  const record = pending.open()
  const { name, dataBytes } =
    record.identity === undefined
      ? { name: record.name, dataBytes: 0 }
      : await setUpNode({ format, ticket, directory, flags, pending }, record)
  const file = configPath(directory, name)
  if (!existsSync(file)) {
    throw new NodeError(
      `the ticket was already used by node ${name}, but ${file} is missing; restore it, or run "plasma member replace ${name}" on a member`,
    )
  }
  console.error(`${flags.start ? 'from now on, ' : ''}start the node with: plasma node -c ${file}`)
  if (!flags.start) return 0
  return runUp(format, file, [], (node, running) =>
    showCatchUp({ ...running, config: node.config, dataBytes }),
  )
}

interface Attempt {
  readonly format: ConfigFormat
  readonly ticket: Ticket
  readonly directory: string
  readonly flags: JoinFlags
  readonly pending: PendingJoin
}

async function setUpNode(
  { format, ticket, directory, flags, pending }: Attempt,
  { identity, name: admittedAs }: Extract<JoinRecord, { identity: object }>,
): Promise<{ readonly name: string; readonly dataBytes: number }> {
  const local = await localSettings(format, directory, flags)
  const names = admittedAs === undefined ? namesFor(directory, flags.name) : [admittedAs]
  const draft = draftConfig(local, names[0] as string)
  // Whatever can be checked is checked before the cluster starts to wait for this node.
  if (admittedAs === undefined) checkJoinable(draft.data)
  await checkListeners(draft)
  let lastReason = ''
  const redeemed = await redeemTicket({
    ticket,
    identity,
    names,
    acceptsOtherName: flags.name === undefined,
    links: draft.links,
    ipv6Host: local.host?.includes(':') && isWildcard(draft.links.host) ? local.host : undefined,
    hasCertificate: local.certificate !== undefined,
    timeoutMs: parseDurationMs('--timeout', flags.timeout),
    onRetry(reason) {
      if (reason !== lastReason) console.error(colors.dim(`still trying: ${reason}`))
      lastReason = reason
    },
  }).catch((error: unknown) => {
    if (error instanceof UselessTicket) pending.discard()
    throw error
  })
  const { cluster, warnings, dataBytes } = redeemed.welcome
  const self = cluster.roster.members.find(({ key }) => key === identity.publicKey)
  const { name, role } = must(self, 'the roster lists the joiner')
  // A reserved place may have its own name.
  if (admittedAs === undefined) checkUnused(directory, name)
  pending.save({ identity, name })
  const files = await joinedFiles(local, { ...redeemed, name, addresses: ticket.addresses })
  createJoinedDirectory({ path: files.config.data, node: name, identity, cluster, peers: [] })
  writeJoinedFiles(directory, files)
  pending.save({ name })
  console.error(`cluster ${cluster.name} has admitted this node as ${name}, in the role ${role}`)
  for (const warning of warnings) console.error(colors.yellow(`warning: ${warning}`))
  return { name, dataBytes }
}

async function localSettings(
  format: ConfigFormat,
  directory: string,
  flags: JoinFlags,
): Promise<LocalSettings> {
  const { port, set: sets = [] } = flags
  const host = flags.host === undefined ? undefined : canonicalHost(flags.host)
  if (flags.host !== undefined && host === undefined) {
    throw new NodeError(`--host ${flags.host} is not an IP address or a host name`)
  }
  if (sets.some((set) => /^(node|cluster\.\w+)=/.test(set))) {
    throw new NodeError('--set cannot change node or cluster.*; to name the node, use --name')
  }
  const reserved = findNodeConfigs(directory, format).flatMap(({ config }) =>
    [config.client, config.http, config.links, ...Object.values(serviceListenersOf(config))].map(
      (each) => each.port,
    ),
  )
  const ports =
    port === undefined ? await findFreePorts(reserved) : portsOf(parseFirstPort(port, 1), 0)
  return { format, directory, ports, host, certificate: certificateOf(flags), sets }
}

function certificateOf({ cert, key }: JoinFlags): LocalSettings['certificate'] {
  if (cert === undefined && key === undefined) return undefined
  if (cert === undefined || key === undefined) {
    throw new NodeError('--cert and --key must be used together')
  }
  const certificate = { cert: resolve(cert), key: resolve(key) }
  const [problem] = readTlsFiles(certificate).problems
  if (problem !== undefined)
    throw new NodeError(`--${problem.path.at(-1)?.toString()}: ${problem.message}`)
  return certificate
}

/** The given name, or else the machine's name and numbered variants of it. */
function namesFor(directory: string, given: string | undefined): readonly string[] {
  if (given !== undefined) {
    checkUnused(directory, given)
    return [given]
  }
  const unused = machineNames().filter((name) => existingPath(directory, name) === undefined)
  if (unused.length === 0)
    throw new NodeError('the default names are in use; choose one with --name')
  return unused
}

function existingPath(directory: string, name: string): string | undefined {
  const paths = [configPath(directory, name), join(directory, 'data', name, 'FORMAT')]
  return paths.find((path) => existsSync(path))
}

function checkUnused(directory: string, name: string): void {
  if (existingPath(directory, name) === undefined) return
  throw new NodeError(
    `${directory} already has a node named ${name}; move ${name}.yaml and data/${name} away, and run the command again`,
  )
}

async function checkListeners(config: NodeConfig): Promise<void> {
  const { client, http, links } = config
  const listeners = { client, http, ...serviceListenersOf(config) }
  for (const [purpose, { host, port }] of Object.entries(listeners)) {
    await claimPort(purpose, await resolveListenHost(purpose, host), port)
  }
  await checkLinkPort(links)
}
