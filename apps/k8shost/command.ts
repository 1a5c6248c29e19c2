/** `plasma k8s`. */

import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import {
  type ClusterFlags,
  CommandError,
  checkName,
  connectOptionsOf,
  EXIT,
  openLog,
  parseDurationMs,
  printSetup,
  type Session,
  shareableTlsFiles,
  shutdownSignal,
  useLocalNode,
  withClusterFlags,
  withSession,
} from 'plasma-cluster/cli'
import { stringify } from 'yaml'
import { cluster, type Status } from './actors.ts'
import { kubeconfigOf } from './api-client.ts'
import { parseKey } from './names.ts'
import { issueToken, statusOf, summaryOf, waitForPhase } from './planes.ts'
import { loadServerConfig } from './server/config.ts'
import { runServer } from './server/server.ts'
import { type SetupFlags, setUp } from './setup.ts'

const EXEC_API = 'client.authentication.k8s.io/v1'
const NAME = [
  '<org/project/name>',
  'the control plane',
  (text: string) => checkName(text, 'ORG/PROJECT/NAME'),
] as const
const COLUMNS = ['name', 'phase', 'url', 'error']

interface WaitFlags extends ClusterFlags {
  readonly wait: boolean
  readonly timeout: string
}

export function defineCommand(k8s: Command): void {
  withClusterFlags(k8s).hook('preAction', async (_, action) => {
    if (action.name() !== 'server') await useLocalNode(k8s)
  })
  const command = (name: string, description: string): Command =>
    k8s.command(name).description(description)
  const waiting = (name: string, description: string): Command =>
    command(name, description)
      .argument(...NAME)
      .option('--no-wait', 'return once the request is stored')
      .option('--timeout <seconds>', 'how long to wait', '180')

  waiting('create', 'Create a control plane').action(withSession(create))
  command('list', 'List the control planes of a project')
    .argument('[org/project]', 'the project (default: all, for an administrator of the system)')
    .action(withSession(list))
  command('kubeconfig', 'Print a kubeconfig, which contains no secret')
    .argument(...NAME)
    .action(withSession(kubeconfig))
  command('token', 'Print a short-lived credential for one control plane; kubectl runs this')
    .argument(...NAME)
    .action(withSession(token))
  waiting('delete', 'Delete a control plane with all its objects').action(withSession(remove))
  command('setup', "Create the server's account and config, as an administrator")
    .argument('<directory>', 'where to write the config and the API key')
    .option('--advertise <host>', 'the address at which other machines reach the API servers')
    .action(withSession(setup))
  command('server', 'Run the control planes')
    .requiredOption('-c, --config <file>', 'the file that "plasma k8s setup" wrote')
    .action(({ config }: { config: string }) =>
      runServer(loadServerConfig(config), openLog('k8shost'), shutdownSignal()),
    )
}

const notFound = (key: string): CommandError =>
  new CommandError(`control plane ${key} does not exist`, EXIT.notFound)

const rowOf = (key: string, { ca: _ca, ...status }: Status) => ({ name: key, ...status })

async function create({ client, out }: Session, flags: WaitFlags, key: string): Promise<void> {
  const timeoutMs = parseDurationMs('--timeout', flags.timeout)
  if (parseKey(key) === undefined) {
    throw new CommandError(
      `each part of ${key} must have up to 63 lowercase letters, digits and inner dashes`,
    )
  }
  if (!(await client.actor(cluster, key).create())) {
    throw new CommandError(`control plane ${key} already exists`, EXIT.mismatch)
  }
  if (!flags.wait) return out.result({ name: key, phase: 'pending' }, `${key} is pending`)
  const status = await waitForPhase(client, key, ['ready', 'rejected', 'deleting'], { timeoutMs })
  if (status === undefined) throw notFound(key)
  if (status.phase !== 'ready') throw new CommandError(`${key} is ${summaryOf(status)}`)
  const next = `to use it: plasma k8s kubeconfig ${key} > kubeconfig`
  out.result(rowOf(key, status), `${key} is ready at ${status.url}\n${next}`)
}

async function remove({ client, out }: Session, flags: WaitFlags, key: string): Promise<void> {
  const timeoutMs = parseDurationMs('--timeout', flags.timeout)
  if (!(await client.actor(cluster, key).delete())) throw notFound(key)
  if (!flags.wait) return out.result({ name: key, phase: 'deleting' }, `${key} is deleting`)
  // Any other phase belongs to a new control plane with this name.
  await waitForPhase(client, key, ['pending', 'rejected', 'starting', 'ready'], { timeoutMs })
  out.result({ name: key, deleted: true }, `deleted ${key}`)
}

async function list({ client, out }: Session, _: ClusterFlags, project?: string): Promise<void> {
  const prefix = project === undefined ? '' : `${checkName(project, 'ORG/PROJECT')}/`
  const planes = []
  for await (const key of client.actors.list(cluster, { prefix })) {
    const status = await statusOf(client, key)
    if (status !== undefined) planes.push(rowOf(key, status))
  }
  out.list(planes, COLUMNS, ({ name, phase, url, error }) => [name, phase, url, error])
}

async function kubeconfig({ client }: Session, flags: ClusterFlags, key: string): Promise<void> {
  const status = await statusOf(client, key)
  if (status === undefined) throw notFound(key)
  if (status.url === undefined || status.ca === undefined) {
    throw new CommandError(`${key} has no address yet; it is ${summaryOf(status)}`)
  }
  const launcher = new URL('bin/plasma.js', import.meta.resolve('plasma-cluster/package.json'))
  const tls = (await shareableTlsFiles(flags)).map(([name, path]) => `--${name}=${path}`)
  const exec = {
    apiVersion: EXEC_API,
    command: process.execPath,
    args: [fileURLToPath(launcher), 'k8s', 'token', key, `--endpoints=${flags.endpoints}`, ...tls],
    interactiveMode: 'Never',
  }
  const config = kubeconfigOf(key, status.url, status.ca, { exec })
  console.log(flags.json ? JSON.stringify(config) : stringify(config, { lineWidth: 0 }).trimEnd())
}

async function token({ client, out }: Session, flags: ClusterFlags, key: string): Promise<void> {
  const source = (await connectOptionsOf(flags)).token
  const credential = typeof source === 'function' ? await source() : source
  if (!credential) throw new CommandError('set PLASMA_TOKEN, or run "plasma iam login"')
  const { accessToken, expiresInSeconds } = await issueToken(client, key, credential)
  // A tenth early, so that a request does not arrive with a token that has just expired.
  const lifetimeMs = expiresInSeconds * 1000
  const expirationTimestamp = new Date(Date.now() + 0.9 * lifetimeMs).toISOString()
  const status = { token: accessToken, expirationTimestamp }
  out.line({ apiVersion: EXEC_API, kind: 'ExecCredential', status })
}

async function setup({ client, out }: Session, flags: SetupFlags, directory: string) {
  printSetup(out, await setUp(client, flags, directory), 'plasma k8s server')
}
