/** The `plasma` program: registers the commands, and maps errors to a message and an exit code. */

import { Argument, Command, Option } from 'commander'
import { APPS, type App } from '../node/config/apps.ts'
import { NodeError } from '../node/error.ts'
import { preferSources, versionOfPackage } from '../package/own-files.ts'
import { withCredentialFlags } from './auth/credentials.ts'
import type { Shell } from './completion.ts'
import { reportError } from './error.ts'
import { collect, withTokenFlag } from './flags.ts'
import { groupCommands } from './help.ts'
import { addRecoverCommand } from './offline/recover.ts'
import { addRestoreCommand } from './offline/restore.ts'
import { addSkipEntryCommand } from './offline/skip-entry.ts'
import type { AppSmoke } from './smoke/check.ts'

/** Imports the module that adds a command's options and subcommands. */
type CommandLoader = () => Promise<{ defineCommand(command: Command): void }>

/** A command that is implemented outside the command line. */
interface Tool {
  readonly command: string
  readonly description: string
  readonly loadCommands: CommandLoader
}

/** What an application adds to the program. */
interface Application extends Tool {
  loadSmoke(): Promise<AppSmoke>
}

type Applications = Readonly<Record<App, Application>>

/** Runs the command in `process.argv`. */
export async function runProgram(apps: Applications, tools: readonly Tool[]): Promise<void> {
  // Without a listener, a request to reload would end a node whose code is still loading. The request can be
  // ignored, because the node has yet to read its config.
  if (['node', 'up'].includes(process.argv[2] ?? '') && !process.stdout.isTTY)
    process.on('SIGHUP', () => {})
  // Deprecation warnings from dependencies (grpc-js uses IP addresses for SNI) are of no use to
  // users.
  process.noDeprecation = true
  // EPIPE means that the reader, such as `head` or a pager, has exited.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error
    process.exit()
  })

  const program = new Command('plasma')
    .description(
      'Plasma is an actor-model cluster runtime for TypeScript, with a deterministic simulator.',
    )
    .version(versionOfPackage())
    .showSuggestionAfterError()
    .exitOverride()
  await addNodeCommands(program)
  await addOperatorCommands(program)
  for (const command of CLIENT_COMMANDS) await addOnDemand(program, ...command)
  await addApplicationCommands(program, apps)
  addCompletionCommand(program)
  for (const { command, description, loadCommands } of tools) {
    await addOnDemand(program, command, description, loadCommands)
  }
  groupCommands(program)

  try {
    // Node has already replaced the bytes of an argument that are not UTF-8.
    const invalidIndex = process.argv.slice(2).findIndex((argument) => argument.includes('\ufffd'))
    if (invalidIndex >= 0) {
      const fix = 'use --hex for binary keys and values'
      throw new NodeError(
        `argument ${invalidIndex + 1} is not valid UTF-8, or contains U+FFFD; ${fix}`,
      )
    }
    await program.parseAsync()
    if (!isInvoked('node')) setTimeout(exitWhenWritten, LINGER_MS).unref()
  } catch (error) {
    // Exit now, because worker threads that already started would keep the process alive.
    process.exit(reportError(error))
  }
}

/** gRPC cannot close a socket whose handshake is unanswered, and that would keep the process alive. */
const LINGER_MS = 1000

function exitWhenWritten(): void {
  process.stdout.write('', () => process.stderr.write('', () => process.exit()))
}

/** Whether a command's module must be loaded. Completion needs all of them. */
const isInvoked = (name: string): boolean => [name, 'completion'].includes(process.argv[2] ?? '')

async function addOnDemand(
  program: Command,
  name: string,
  description: string,
  load: CommandLoader,
): Promise<void> {
  const command = program.command(name).description(description)
  if (isInvoked(name)) (await load()).defineCommand(command)
}

async function addNodeCommands(program: Command): Promise<void> {
  program
    .command('new')
    .description('Create a project with an actor, a simulation test and a local cluster')
    .argument('<directory>', 'a new or empty directory')
    .action(async (directory: string) => (await import('./init/new.ts')).runNew(directory))

  program
    .command('dev')
    .description('Run one node, and deploy a file of actors to it after every change')
    .argument('[file]', 'the file that exports the actors', 'actors.ts')
    .option('--port <port>', 'client port, from which the others are derived', '2379')
    .option(
      '--worker <file>',
      'the program that serves the queues (default: worker.ts beside the file)',
    )
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
    .action(async (file: string, options) => {
      process.exitCode = await (await import('./dev/command.ts')).runDev(file, options)
    })

  program
    .command('init')
    .description('Generate the config files of a new cluster')
    .argument('[directory]', 'output directory', '.')
    .option(
      '--nodes <names>',
      'comma-separated node names; for several machines, each as NAME=ADDRESS',
      'n1,n2,n3',
    )
    .option('--zones <names>', 'the zone of each node, comma-separated')
    .option('--dht <nodes>', "for machines behind NAT: a DHT's bootstrap nodes, or public")
    .option('--tcp', 'link the nodes over TCP where possible; IPv6 addresses need it')
    .option('--name <name>', 'cluster name', 'plasma')
    .option(
      '--host <host>',
      'address that all nodes listen on (default: 127.0.0.1, but 0.0.0.0 for several machines and for the links of a single node)',
    )
    .option('--advertise <host>', 'host to advertise to clients, if different from --host')
    .option('--port <port>', 'client port of the first node; each further node adds 100', '2379')
    .addOption(
      new Option('--access <mode>', 'access control: iam enforces a policy, open allows everything')
        .choices(['iam', 'open'])
        .default('iam'),
    )
    .option('--apps <names>', `comma-separated applications to load: ${APPS.join(', ')}`)
    .option('--tls', 'generate a CA, node certificates and a client certificate')
    .option(
      '--ca-key <file>',
      "save the CA's key, to issue more client certificates (default: certs/ca.key for several machines, and otherwise discard it)",
    )
    .action(async (directory: string, options) => {
      const { initCluster, nextSteps } = await import('./init/command.ts')
      for (const file of await initCluster(directory, options)) console.log(`wrote ${file}`)
      for (const step of nextSteps(directory, options)) console.log(step)
    })

  await addOnDemand(
    program,
    'cert',
    'Issue and renew the certificates of nodes and clients',
    () => import('./init/cert-command.ts'),
  )

  program
    .command('node')
    .description('Run a node')
    .requiredOption('-c, --config <file>', 'config file')
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
    .option('--rejoin', 'rejoin as a new member after the data directory was lost')
    .option('--rejoin-if-empty <node>', 'rejoin if this is that node, and it has no data')
    .option('--update-settings', 'accept a change of access, flare.enabled or iam.issuer')
    .action(async (options) => {
      const { runNodeCommand } = await import('./node.ts')
      const { config, set = [], rejoin = false, rejoinIfEmpty, updateSettings = false } = options
      await runNodeCommand({ config, set, rejoin, rejoinIfEmpty, updateSettings })
    })

  program
    .command('up')
    .description('Run all nodes configured in a directory as child processes')
    .argument('<directory>', 'directory with the config files')
    .option('--set <key=value>', 'override a config key on every node (repeatable)', collect)
    .action(async (directory: string, options) => {
      const { runUp } = await import('./up.ts')
      process.exitCode = await runUp(directory, options.set ?? [])
    })

  await addOnDemand(
    program,
    'invite',
    'Create a ticket with which a node can join',
    () => import('./join/invite.ts'),
  )

  program
    .command('join')
    .description("Join a cluster with a ticket: write this node's config, and run the node")
    .argument('<ticket>', 'the output of plasma invite')
    .argument('[directory]', 'directory for the config file and the data', '.')
    .option('--name <name>', "node name (default: this machine's host name)")
    .option('--host <host>', 'address to listen on (default: as on the inviting node)')
    .option('--port <port>', 'client port, from which the others are derived (default: a free one)')
    .option('--cert <file>', "the node's TLS certificate, if the cluster cannot issue one")
    .option('--key <file>', "that certificate's key")
    .option('--set <key=value>', 'write a key to the config (repeatable)', collect)
    .option('--timeout <seconds>', 'how long to try to reach the cluster', '30')
    .option('--no-start', 'do not run the node')
    .action(async (ticket: string, directory: string, options) => {
      const { runJoin } = await import('./join/command.ts')
      process.exitCode = await runJoin(ticket, directory, options)
    })
}

async function addOperatorCommands(program: Command): Promise<void> {
  const status = program
    .command('status')
    .description('Show the status of nodes, shards and Raft groups')
    .argument(
      '[target]',
      'config directory, config file, or HTTP address ([https://]host:port)',
      '.',
    )
    .option('--json', 'print JSON instead of tables')

  withCredentialFlags(withTokenFlag(status)).action(async (target: string, options) => {
    const { runStatus } = await import('./status/command.ts')
    process.exitCode = await runStatus(target, { ...options, json: options.json === true })
  })

  await addOnDemand(
    program,
    'ok-to-stop',
    'Check that the cluster stays available without some nodes',
    () => import('./status/ok-to-stop.ts'),
  )

  const doctor = program
    .command('doctor')
    .description('Explain why a node does not start or cannot reach its peers')
    .argument('[target]', 'config directory or config file', '.')
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
    .option('--json', 'print JSON, which is the default for a pipe')

  withCredentialFlags(doctor).action(async (target: string, options) => {
    const { runDoctor } = await import('./status/doctor.ts')
    process.exitCode = await runDoctor(target, options)
  })

  await addOnDemand(
    program,
    'backup',
    'Save a backup of Chainfire, FlareDB and IAM, or verify one',
    () => import('./backup/command.ts'),
  )

  addRestoreCommand(program)
  addRecoverCommand(program)
  addSkipEntryCommand(program)

  await addOnDemand(
    program,
    'config',
    'Check config files, or print their format',
    () => import('./config.ts'),
  )
}

/** Loaded on demand, because they import the gRPC client. */
const CLIENT_COMMANDS: readonly [name: string, description: string, load: CommandLoader][] = [
  [
    'member',
    'List, add and remove the nodes of a cluster',
    () => import('./membership/command.ts'),
  ],
  [
    'upgrade',
    'Show the versions of the members, and finalize an upgrade',
    () => import('./membership/upgrade.ts'),
  ],
  [
    'import',
    'Copy the keys and leases of a live etcd, and follow it until the cutover',
    () => import('./import/command.ts'),
  ],
  ['deploy', 'Deploy actors to a running cluster', () => import('./deploy/command.ts')],
  ['actor', 'Call, inspect and repair actors', () => import('./actors/command.ts')],
  ['workflow', 'Start, signal and follow workflows', () => import('./actors/workflow.ts')],
  [
    'bulk',
    'Cancel, retry or delete all runs that match a search',
    () => import('./actors/bulk.ts'),
  ],
  ['effect', 'Pause and resume effects', () => import('./actors/effect.ts')],
  [
    'queue',
    'Show the task queues from which your workers take effects',
    () => import('./actors/queue.ts'),
  ],
  [
    'flare',
    'Use and manage FlareDB: keys, namespaces, regions and stores',
    () => import('./flaredb/command.ts'),
  ],
  ['iam', 'Manage identities, policies and the audit log', () => import('./iam/command.ts')],
]

async function addApplicationCommands(program: Command, apps: Applications): Promise<void> {
  // The applications import this package by its name.
  if (['smoke', ...APPS.map((app) => apps[app].command)].some(isInvoked)) preferSources()
  for (const { command, description, loadCommands } of Object.values(apps)) {
    await addOnDemand(program, command, description, loadCommands)
  }
  const smoke = program
    .command('smoke')
    .description('Run smoke tests on a temporary or an existing cluster')
  if (!isInvoked('smoke')) return
  const { defineSmoke } = await import('./smoke/command.ts')
  defineSmoke(smoke, (app) => apps[app].loadSmoke())
}

function addCompletionCommand(program: Command): void {
  program
    .command('completion')
    .description('Print a shell completion script: source <(plasma completion bash)')
    .addArgument(new Argument('<shell>', 'shell type').choices(['bash', 'zsh', 'fish']))
    .action(async (shell: Shell) => {
      const { completionFor } = await import('./completion.ts')
      console.log(completionFor(shell, program))
    })
}
