/** Lets a command that runs in a cluster's directory find the cluster without flags. */

import { readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { deepCopy } from '../base/deep-copy.ts'
import { localAddress } from '../node/config/addresses.ts'
import { NodeError } from '../node/error.ts'
import { loadLogin } from './auth/login-file.ts'
import { programFormat } from './config-format.ts'
import type { ConnectionFlags } from './flags.ts'
import type { ConfiguredNode } from './node-configs.ts'
import { printNotice } from './output.ts'

/**
 * A new cluster writes its bootstrap credential within this time after a majority of its nodes have
 * met.
 */
const CREDENTIAL_WAIT_MS = 10_000

/** Returns the bootstrap credential of one of `nodes`, or undefined if none has it. */
type CredentialSource = (nodes: readonly ConfiguredNode[]) => Promise<string | undefined>

/**
 * Points `command` at the nodes whose config files are in the working directory, by setting its
 * endpoints and TLS flags. If those nodes use IAM and the user has no credential, it also sets
 * `--token` to their bootstrap credential. Does nothing if the user has given endpoints.
 */
export function useLocalNode(command: Command): Promise<void> {
  return pointAtLocalNodes(command, credentialAfterStart)
}

/**
 * Like `useLocalNode`, but for a command that cannot work without the bootstrap credential, and
 * therefore always waits for it.
 */
export function useLocalNodeToBootstrap(command: Command): Promise<void> {
  return pointAtLocalNodes(command, awaitedCredential)
}

/** Like `useLocalNode`, but for a command that must not act with the bootstrap credential. */
export function useLocalNodeAnonymously(command: Command): Promise<void> {
  return pointAtLocalNodes(command, async () => undefined)
}

async function pointAtLocalNodes(
  command: Command,
  bootstrapCredential: CredentialSource,
): Promise<void> {
  if (command.getOptionValueSource('endpoints') !== 'default') return
  // Loaded on demand, because the config's schema takes long to load.
  const { findNodeConfigs } = await import('./node-configs.ts')
  // Without the notice, the command would silently talk to whatever listens on the default port.
  const warn = ({ message }: Error) =>
    printNotice(
      `plasma: ignoring a config in this directory; correct it, or pass --endpoints\n${message}`,
    )
  const found = findNodeConfigs('.', await programFormat(), warn)
  const nodes = found.filter(({ config }) => config.client.port !== 0)
  if (found[0] !== undefined && found.every(({ config }) => config.client.isClosed))
    throw new NodeError(
      `${found[0].config.node} has no client port; add client.port to its config and restart it, or pass --endpoints`,
    )
  if (nodes[0] === undefined) return
  const { tls, access } = nodes[0].config
  const flags = { ...command.opts<ConnectionFlags>() }
  const local = nodes.map(({ config: { client } }) => localAddress(client.host, client.port))
  // A login is stored under its endpoints.
  const keepsDefault = local.includes(flags.endpoints) && loadLogin(flags.endpoints) !== undefined
  const endpoints = keepsDefault ? flags.endpoints : local.join(',')
  command.setOptionValue('endpoints', endpoints)
  if (tls?.ca !== undefined) {
    command.setOptionValue('cacert', flags.cacert ?? tls.ca)
    if (flags.cert === undefined)
      command.setOptionValue('cert', tls.cert).setOptionValue('key', tls.key)
  }
  const hasCredential =
    flags.token || flags.user || flags.cert !== undefined || loadLogin(endpoints) !== undefined
  if (access !== 'iam' || hasCredential) return
  const credential = await bootstrapCredential(nodes)
  if (credential === undefined) return
  command.setOptionValue('token', credential)
  printNotice(
    'using the bootstrap credential; it expires after a day, or once an administrator exists, whose key you then pass with --token',
  )
}

/**
 * Returns the TLS files in `flags` as pairs of flag name and absolute path, for use in a config
 * that may leave this machine.
 *
 * `useLocalNode` may have chosen a node's own certificate and private key. Those two files are left
 * out, and a notice is printed if the cluster requires a client certificate.
 */
export async function shareableTlsFiles(
  given: ConnectionFlags,
): Promise<[flag: string, path: string][]> {
  const flags = deepCopy(given)
  const { findNodeConfigs } = await import('./node-configs.ts')
  const { clientAuthOf } = await import('../node/config/tls-files.ts')
  const settings = findNodeConfigs('.', await programFormat()).flatMap(
    ({ config }) => config.tls ?? [],
  )
  // By content, because a file can be copied or linked.
  const secrets = settings.flatMap(({ key, issuerKey }) => [key, issuerKey].map(textOf))
  const isSecret = (path: string | undefined): boolean =>
    secrets.some((secret) => secret !== '' && textOf(path).includes(secret))
  const isNode = isSecret(flags.key) || isSecret(flags.cert)
  if (isNode && settings.some((tls) => clientAuthOf(tls) === 'required')) {
    printNotice(
      "plasma: the node's own certificate is left out, but the cluster requires one; add a client's cert and key, or repeat this with --cert and --key",
    )
  }
  return (['cacert', 'cert', 'key'] as const).flatMap((name) => {
    const path = flags[name]
    return path === undefined || (isNode && name !== 'cacert') ? [] : [[name, resolve(path)]]
  })
}

/** Empty if the file cannot be read. */
function textOf(path: string | undefined): string {
  try {
    return path === undefined ? '' : readFileSync(path, 'utf8').trim()
  } catch {
    return ''
  }
}

/**
 * Waits for the credential only if the nodes have just started, so that a user who has forgotten a
 * token gets the error at once.
 */
function credentialAfterStart(nodes: readonly ConfiguredNode[]): Promise<string | undefined> {
  const startedMs = nodes.map(
    ({ file, config }) => modifiedMs(join(config.data, 'ready.json')) || modifiedMs(file),
  )
  // A node that has joined lists no initial members, and its cluster is not new.
  const mayBeNew = nodes.some(({ config }) => config.cluster.nodes.length > 0)
  const sinceMs = Math.min(Date.now(), Math.max(...startedMs))
  return pollCredential(nodes, mayBeNew ? sinceMs + CREDENTIAL_WAIT_MS : 0)
}

/**
 * Waits for the credential however long ago the nodes started. A cluster may form long after its
 * first node has started, for example once the names of its pods resolve, and it reports that it is
 * ready before the file exists.
 */
async function awaitedCredential(nodes: readonly ConfiguredNode[]): Promise<string | undefined> {
  const existing = readCredential(nodes)
  if (existing !== undefined) return existing
  printNotice(`waiting up to ${CREDENTIAL_WAIT_MS / 1000} s for the bootstrap credential`)
  const credential = await pollCredential(nodes, Date.now() + CREDENTIAL_WAIT_MS)
  if (credential === undefined) {
    printNotice(
      'plasma: no node in this directory has a bootstrap credential that you can read. Only one member writes it, once a majority of the members are running, so try the other members.',
    )
  }
  return credential
}

/** `deadlineMs` is in Unix milliseconds. The files are read at least once. */
async function pollCredential(
  nodes: readonly ConfiguredNode[],
  deadlineMs: number,
): Promise<string | undefined> {
  for (; ; await pause(100)) {
    const credential = readCredential(nodes)
    if (credential !== undefined || Date.now() >= deadlineMs) return credential
  }
}

/** Returns the newest bootstrap credential in the nodes' data directories. */
function readCredential(nodes: readonly ConfiguredNode[]): string | undefined {
  const files = nodes.map(({ config }) => join(config.data, 'bootstrap-credential'))
  const [newest] = files.filter(modifiedMs).sort((a, b) => modifiedMs(b) - modifiedMs(a))
  return newest && readFileSync(newest, 'utf8').trim()
}

/** 0 if the file does not exist, or belongs to another user. */
function modifiedMs(path: string): number {
  try {
    return statSync(path).mtimeMs
  } catch {
    return 0
  }
}
