/** The `plasma` program: registers the commands, and maps errors to a message and an exit code. */

import { Argument, Command, Option } from 'commander'
import { NodeError } from '../node/error.ts'
import type { ServiceCommand, ServiceList } from '../node/service.ts'
import { APPS } from '../package/apps.ts'
import { versionOfPackage } from '../package/own-files.ts'
import { withCredentialFlags } from './auth/credentials.ts'
import type { Shell } from './completion.ts'
import { programFormat, useServices } from './config-format.ts'
import { reportError } from './error.ts'
import { collect, withTokenFlag } from './flags.ts'
import { groupCommands } from './help.ts'

/**
 * Runs the command in `process.argv`. The program has the commands of the base, those of its
 * services, and `more`, such as tools and applications.
 */
export async function runProgram(
  services: ServiceList,
  more: readonly ServiceCommand[] = [],
): Promise<void> {
  // Without a listener, a request to reload would end a node whose code is still loading. The
  // request can be ignored, because the node has yet to read its config.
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

  const program = await defineProgram(services, more, isInvoked)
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

/** Returns the commands. Only those that `isNeeded` selects have their options and subcommands. */
export async function defineProgram(
  services: ServiceList,
  more: readonly ServiceCommand[],
  isNeeded: (name: string) => boolean,
): Promise<Command> {
  useServices(services)
  const program = new Command('plasma')
    .description(
      'Plasma is an actor-model cluster runtime for TypeScript, with a deterministic simulator.',
    )
    .version(versionOfPackage())
    .showSuggestionAfterError()
    .exitOverride()
  const add: AddCommand = async (name, description, load) => {
    const command = program.command(name).description(description)
    if (isNeeded(name)) await (await load()).defineCommand(command, services)
  }
  await addNodeCommands(program, add, services)
  await addOperatorCommands(program, add)
  const added = [...services.all.flatMap(({ commands = [] }) => commands), ...more]
  for (const { name, description, load } of added) await add(name, description, load)
  addCompletionCommand(program)
  groupCommands(program, added)
  return program
}

/**
 * gRPC cannot close a socket whose handshake is unanswered, and that would keep the process alive.
 */
const LINGER_MS = 1000

function exitWhenWritten(): void {
  process.stdout.write('', () => process.stderr.write('', () => process.exit()))
}

/** Whether a command's module must be loaded. Completion needs all of them. */
function isInvoked(name: string): boolean {
  const [first, second] = process.argv.slice(2)
  return first === 'completion' || name === (first === 'help' ? second : first)
}

/** Adds a command whose module is imported only if the command is invoked. */
type AddCommand = (name: string, description: string, load: ServiceCommand['load']) => Promise<void>

async function addNodeCommands(
  program: Command,
  add: AddCommand,
  services: ServiceList,
): Promise<void> {
  await add(
    'new',
    'Create a project with an actor and its simulation test',
    () => import('./new/command.ts'),
  )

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
    .option('--set <key=value>', 'set a key in all configs (repeatable)', collect)
    .action(async (directory: string, options) => {
      const { initCluster, nextSteps } = await import('./init/command.ts')
      for (const file of await initCluster(services, directory, options))
        console.log(`wrote ${file}`)
      for (const step of nextSteps(directory, options)) console.log(step)
    })

  await add(
    'cert',
    'Issue, renew and revoke certificates, and replace the CA',
    () => import('./cert/command.ts'),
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
      await runNodeCommand(services, { config, set, rejoin, rejoinIfEmpty, updateSettings })
    })

  program
    .command('up')
    .description('Run all nodes configured in a directory as child processes')
    .argument('<directory>', 'directory with the config files')
    .option('--set <key=value>', 'override a config key on every node (repeatable)', collect)
    .action(async (directory: string, options) => {
      const { runUp } = await import('./up.ts')
      process.exitCode = await runUp(await programFormat(), directory, options.set ?? [])
    })

  await add(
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
      process.exitCode = await runJoin(await programFormat(), ticket, directory, options)
    })
}

async function addOperatorCommands(program: Command, add: AddCommand): Promise<void> {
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

  await add('ready', 'Check that nodes serve requests', () => import('./status/ready.ts'))

  await add(
    'bug-report',
    'Collect what a bug report needs from all nodes, without secrets or data',
    () => import('./membership/bug-report.ts'),
  )

  await add(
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
    process.exitCode = await runDoctor(await programFormat(), target, options)
  })

  await add(
    'backup',
    "Save a backup of the cluster's data, or verify one",
    () => import('./backup/command.ts'),
  )

  await add(
    'restore',
    'Create a new cluster from a backup (see docs/guides/backup.md)',
    () => import('./offline/restore.ts'),
  )
  await add(
    'recover',
    'Create a new cluster from a stopped node after the loss of a majority (see docs/guides/recovery.md)',
    () => import('./offline/recover.ts'),
  )
  await add(
    'skip-entry',
    'Skip a log entry that no member can apply, on a stopped node (see docs/guides/recovery.md)',
    () => import('./offline/skip-entry.ts'),
  )

  await add('config', 'Check config files, or print their format', () => import('./config.ts'))
  await add(
    'member',
    'List, add and remove the nodes of a cluster',
    () => import('./membership/command.ts'),
  )
  await add(
    'upgrade',
    'Show the versions of the members, and finalize an upgrade',
    () => import('./membership/upgrade.ts'),
  )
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
