/** The command line: names the commands, and turns what they throw into one line and an exit code. */

import { Argument, Command, CommanderError, Option } from 'commander'
import { ConfigError } from '../config/problem.ts'
import { configJsonSchema } from '../config/schema.ts'
import { NodeRefused } from '../node/refused.ts'
import { collect } from './collect.ts'
import type { Shell } from './completion.ts'
import { withCredentialFlags } from './credentials.ts'
import { initCluster } from './init.ts'
import { addSkipEntryCommand } from './skip-entry.ts'
import { versionOfPackage } from './version.ts'
import { withWhoFlag } from './who-flags.ts'

// What packages will have to change (grpc-js names an address in TLS) is no news for who runs a command.
process.noDeprecation = true
// Whoever reads has seen enough: `head`, or a pager that was left.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error
  process.exit()
})

/** Completion tells of all commands. */
const isAsked = (name: string): boolean => [name, 'completion'].includes(process.argv[2] ?? '')

const program = new Command('plasma')
  .description('A cluster in one program: an etcd-compatible store on Raft')
  .version(versionOfPackage())
  .showSuggestionAfterError()
  .exitOverride()

program
  .command('init')
  .description('write the config files of a new cluster, with a random secret')
  .argument('[directory]', 'where to write them', '.')
  .option('--nodes <names>', 'names of the nodes, with commas between', 'n1,n2,n3')
  .option('--name <name>', 'name of the cluster', 'plasma')
  .option('--host <host>', 'address that all nodes listen on', '127.0.0.1')
  .option('--advertise <host>', 'host that clients are told to dial, if it differs')
  .option('--port <port>', 'client port of the first node; the next have 100 more each', '2379')
  .addOption(
    new Option('--access <who>', 'who may do what: iam by a policy, open everybody everything')
      .choices(['iam', 'open'])
      .default('iam'),
  )
  .option('--tls', 'make a certificate authority, and certificates for the nodes and a client')
  .action(async (directory: string, options) => {
    for (const file of await initCluster(directory, options)) console.log(`wrote ${file}`)
    console.log(`start them all: plasma up ${directory}`)
    if (options.access === 'open') return
    console.log('make the first administrator: plasma iam bootstrap NAME --token CREDENTIAL')
    console.log('CREDENTIAL: one node writes it to bootstrap-credential in its data directory')
  })

program
  .command('node')
  .description('run one node')
  .requiredOption('-c, --config <file>', 'its config file')
  .option('--set <key=value>', 'override one key of the config; may be repeated', collect)
  .option('--rejoin', 'come back as a new member after the data directory was lost')
  .option('--update-settings', 'accept a change of access, flare.enabled or iam.issuer')
  .action(async (options) => {
    const { runNodeCommand } = await import('./node.ts')
    const { config, set = [], rejoin = false, updateSettings = false } = options
    await runNodeCommand({ config, set, rejoin, updateSettings })
  })

program
  .command('up')
  .description('run every node of a directory, one process each; they end with this one')
  .argument('<directory>', 'where the config files are')
  .option('--set <key=value>', 'override one key of every config; may be repeated', collect)
  .action(async (directory: string, options) => {
    const { runUp } = await import('./up.ts')
    process.exitCode = await runUp(directory, options.set ?? [])
  })

const status = program
  .command('status')
  .description('show the nodes, their roles, shards and groups')
  .argument(
    '[place]',
    'a directory of config files, one config file, or host:port of HTTP, https:// before it for TLS',
    '.',
  )
  .option('--json', 'print JSON instead of tables')

withCredentialFlags(withWhoFlag(status)).action(async (place: string, options) => {
  const { runStatus } = await import('./status.ts')
  process.exitCode = await runStatus(place, { ...options, json: options.json === true })
})

addSkipEntryCommand(program)

program
  .command('config')
  .description('about config files')
  .command('schema')
  .description('print the JSON Schema of a config file, for editors')
  .action(() => console.log(JSON.stringify(configJsonSchema(), null, 2)))

const flare = program
  .command('flare')
  .description('use and look after FlareDB: keys, namespaces, regions, stores')
// They bring the client along, which no other command needs.
if (isAsked('flare')) (await import('./flare/command.ts')).addFlareCommands(flare)

const iam = program.command('iam').description('what a policy decides, why, and for whom')
if (isAsked('iam')) (await import('./iam/command.ts')).addIamCommands(iam)

const smoke = program
  .command('smoke')
  .description('try what a cluster is for: on three nodes of its own, or on one that runs')
if (isAsked('smoke')) (await import('./smoke/command.ts')).defineSmoke(smoke)

program
  .command('completion')
  .description('print what makes a shell complete these commands: source <(plasma completion bash)')
  .addArgument(new Argument('<shell>', 'which one').choices(['bash', 'zsh', 'fish']))
  .action(async (shell: Shell) => {
    const { completionFor } = await import('./completion.ts')
    console.log(completionFor(shell, program))
  })

program
  .command('sim')
  .description('run the simulator')
  .helpOption(false)
  .allowUnknownOption()
  .argument('[args...]')
  .action(async (args: string[]) => {
    const { main } = await import('../../sim/main.ts')
    process.exitCode = await main(args)
  })

program
  .command('bench')
  .description('measure, alone or against etcd')
  .helpOption(false)
  .allowUnknownOption()
  .argument('[args...]')
  .action(async (args: string[]) => {
    const { main } = await import('../../bench/main.ts')
    process.exitCode = await main(args)
  })

try {
  // Node has already replaced the bytes of an argument that are not UTF-8.
  const damaged = process.argv.slice(2).findIndex((argument) => argument.includes('\ufffd'))
  if (damaged >= 0) {
    const fix = 'give such keys and values with --hex'
    throw new NodeRefused(`argument ${damaged + 1} is not valid UTF-8, or contains U+FFFD; ${fix}`)
  }
  await program.parseAsync()
} catch (error) {
  // At once: what had started before it failed, threads above all, would keep the process.
  process.exit(explain(error))
}

/** Prints what users can mend as it is; anything else is a fault of ours and keeps its stack. */
function explain(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode
  if (error instanceof ConfigError || error instanceof NodeRefused) {
    console.error(error.message.replace(/^/gm, 'plasma: '))
    return 1
  }
  console.error(error)
  return 70
}
