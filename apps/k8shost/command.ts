/** `plasma k8s`. */

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import {
  type ClusterFlags,
  CommandError,
  connectOptionsOf,
  EXIT,
  openLog,
  parseDurationMs,
  type Session,
  shutdownSignal,
  useLocalNode,
  withClusterFlags,
  withSession,
} from 'plasma/cli'
import { stringify } from 'yaml'
import { cluster, type Status } from './actors.ts'
import { kubeconfigOf } from './kubeconfig.ts'
import { parseKey } from './names.ts'
import { issueToken, statusOf, summaryOf, type WaitOptions, waitFor } from './planes.ts'
import { loadServerConfig } from './server/config.ts'
import { runServer } from './server/server.ts'
import { type SetupFlags, setUp } from './setup.ts'

const EXEC_API = 'client.authentication.k8s.io/v1'
const NAME = ['<org/project/name>', 'the control plane'] as const
const COLUMNS = [
  ['name', 'left'],
  ['phase', 'left'],
  ['url', 'left'],
  ['error', 'left'],
] as const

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

function checkKey(key: string): void {
  if (parseKey(key) !== undefined) return
  throw new CommandError(
    `${key} is not ORG/PROJECT/NAME; each part has up to 63 lowercase letters, digits and inner dashes`,
  )
}

const notFound = (key: string): CommandError =>
  new CommandError(`control plane ${key} does not exist`, EXIT.notFound)

const waitOptionsOf = ({ timeout }: WaitFlags, key: string): WaitOptions => ({
  timeoutMs: parseDurationMs('--timeout', timeout),
  onProgress: (summary) => console.error(`${key} is ${summary}`),
})

const rowOf = (key: string, { ca: _ca, ...status }: Status) => ({ name: key, ...status })

async function create({ client, out }: Session, flags: WaitFlags, key: string): Promise<void> {
  checkKey(key)
  const options = waitOptionsOf(flags, key)
  if (!(await client.actor(cluster, key).create())) {
    throw new CommandError(`control plane ${key} already exists`, EXIT.mismatch)
  }
  if (!flags.wait) return out.result({ name: key, phase: 'pending' }, `${key} is pending`)
  const status = await waitFor(client, key, ['ready', 'rejected', 'deleting'], options)
  if (status === undefined) throw notFound(key)
  if (status.phase !== 'ready') throw new CommandError(`${key} is ${summaryOf(status)}`)
  const next = `to use it: plasma k8s kubeconfig ${key} > kubeconfig`
  out.result(rowOf(key, status), `${key} is ready at ${status.url}\n${next}`)
}

async function remove({ client, out }: Session, flags: WaitFlags, key: string): Promise<void> {
  checkKey(key)
  const options = waitOptionsOf(flags, key)
  if (!(await client.actor(cluster, key).delete())) throw notFound(key)
  if (!flags.wait) return out.result({ name: key, phase: 'deleting' }, `${key} is deleting`)
  // Any other phase belongs to a new control plane with this name.
  await waitFor(client, key, ['pending', 'rejected', 'starting', 'ready'], options)
  out.result({ name: key, deleted: true }, `deleted ${key}`)
}

async function list({ client, out }: Session, _: ClusterFlags, project?: string): Promise<void> {
  const prefix = project === undefined ? '' : `${project}/`
  if (prefix !== '' && parseKey(`${prefix}a`) === undefined)
    throw new CommandError(`${project} is not ORG/PROJECT`)
  const planes = []
  for await (const key of client.actors.list(cluster, { prefix })) {
    const status = await statusOf(client, key)
    if (status !== undefined) planes.push(rowOf(key, status))
  }
  const rows = planes.map(({ name, phase, url = '', error }) => [name, phase, url, error])
  if (out.json) for (const plane of planes) out.line(plane)
  else out.table(COLUMNS, rows)
}

async function kubeconfig({ client }: Session, flags: ClusterFlags, key: string): Promise<void> {
  checkKey(key)
  const status = await statusOf(client, key)
  if (status === undefined) throw notFound(key)
  if (status.url === undefined || status.ca === undefined) {
    throw new CommandError(`${key} has no address yet; it is ${summaryOf(status)}`)
  }
  const launcher = new URL('bin/plasma.js', import.meta.resolve('plasma/package.json'))
  const tls = (['cacert', 'cert', 'key'] as const).flatMap((name) => {
    const path = flags[name]
    return path === undefined ? [] : [`--${name}=${resolve(path)}`]
  })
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
  checkKey(key)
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
  const files = await setUp(client, flags, directory)
  const next = `start the server: plasma k8s server -c ${files[0]}`
  out.result({ files }, [...files.map((file) => `wrote ${file}`), next].join('\n'))
}
