/** The tenant's commands that change and list VMs. */

import { type Command, Option } from 'commander'
import type { Calls } from 'plasma-cluster/actors'
import {
  type ClusterFlags,
  CommandError,
  checkName,
  parseCount,
  parseDurationMs,
  parseSize,
  type Session,
  waitFor,
} from 'plasma-cluster/cli'
import {
  DISK_KINDS,
  MAX_CPUS,
  MAX_MEMORY_MIB,
  MIN_MEMORY_MIB,
  type Spec,
} from '../actors/protocol.ts'
import { vm } from '../actors/vm.ts'
import type { VmStatus } from '../status.ts'
import { checkKey, readStatus, withVmSession } from './session.ts'

interface WaitFlags extends ClusterFlags {
  readonly wait: boolean
  readonly timeout: string
}

interface CreateFlags extends WaitFlags, Pick<Spec, 'image' | 'disk'> {
  readonly cpus: string
  readonly memory: string
}

export function addLifecycleCommands(parent: Command): void {
  const change = (name: string, description: string): Command =>
    parent
      .command(name)
      .description(description)
      .argument('<vm>', 'ORG/PROJECT/NAME', checkKey)
      .option('--no-wait', 'return once the request is stored')
      .option('--timeout <seconds>', 'how long to wait', '120')

  change('create', 'Create a VM and start it')
    .requiredOption('--image <name>', "an image in the hosts' image directory, without extension")
    .option('--cpus <count>', 'virtual CPUs', '1')
    .option('--memory <size>', 'memory, such as 512MiB or 4GiB', '512MiB')
    .addOption(
      new Option('--disk <kind>', 'kept on one host, in shared storage, or only while it runs')
        .choices(DISK_KINDS)
        .default('local'),
    )
    .action(changing<CreateFlags>('running', (vm, flags) => vm.create(specOf(flags))))

  change('start', 'Start a VM').action(changing('running', (vm) => vm.start()))

  change('stop', 'Shut a VM down')
    .option('--force', 'power it off at once')
    .action(
      changing<WaitFlags & { force?: true }>('stopped', (vm, { force = false }) =>
        vm.stop({ force }),
      ),
    )

  change('delete', 'Power a VM off and erase its disk').action(
    changing('deleted', (vm) => vm.delete()),
  )

  parent
    .command('list')
    .description('List VMs with their desired and observed states')
    .argument('[project]', 'ORG/PROJECT (default: all, which needs a system role)')
    .action(withVmSession(list))
}

function specOf({ image, cpus, memory, disk }: CreateFlags): Spec {
  const memoryMiB = Number(parseSize('--memory', memory)) / 2 ** 20
  if (!Number.isInteger(memoryMiB) || memoryMiB < MIN_MEMORY_MIB || memoryMiB > MAX_MEMORY_MIB) {
    const range = `${MIN_MEMORY_MIB}MiB to ${MAX_MEMORY_MIB / 2 ** 20}TiB`
    throw new CommandError(`--memory ${memory} must be a whole number of MiB from ${range}`)
  }
  return { image, cpus: parseCount('--cpus', cpus, MAX_CPUS), memoryMiB, disk }
}

type Goal = VmStatus['desired']

/** Makes a call, and waits until the VM has reached `goal` or has an error. */
function changing<Flags extends WaitFlags>(
  goal: Goal,
  call: (actor: Calls<typeof vm>, flags: Flags) => Promise<unknown>,
) {
  return withVmSession<Flags>(async (session, key) => {
    const { client, out, flags } = session
    const timeoutMs = parseDurationMs('--timeout', flags.timeout)
    await call(client.actor(vm, key), flags)
    if (!flags.wait) return out.result({ name: key, desired: goal }, `${key} will be ${goal}`)
    const status = await waitForGoal(session, key, goal, timeoutMs)
    const where = goal === 'running' ? ` on ${status?.host}` : ''
    out.result({ name: key, desired: goal, ...status }, `${key} is ${goal}${where}`)
  })
}

function waitForGoal({ client }: Session, key: string, goal: Goal, timeoutMs: number) {
  const advice = `The request stays in effect; see plasma vm list ${key.replace(/\/[^/]*$/, '')}`
  const pending = (status: VmStatus | undefined) => {
    const { desired = 'deleted', observed = 'deleted', error = null } = status ?? {}
    if (observed === goal) return undefined
    if (desired !== goal) {
      throw new CommandError(
        `${key} is ${observed}: the guest or another user has changed its state`,
      )
    }
    if (error !== null) throw new CommandError(`${key}: ${error}\n${advice}`)
    return observed
  }
  const read = () => readStatus(client, key)
  return waitFor({ name: key, read, pending, timeoutMs, advice, quiet: !process.stderr.isTTY })
}

const COLUMNS = ['name', 'desired', 'observed', 'host', 'cpus', 'memory', 'disk', 'image', 'error']

async function list({ client, out }: Session, project?: string): Promise<void> {
  const vms: (VmStatus & { name: string })[] = []
  const prefix = project === undefined ? '' : `${checkName(project, 'ORG/PROJECT')}/`
  for await (const name of client.actors.list(vm, { prefix })) {
    const status = await readStatus(client, name)
    if (status !== undefined) vms.push({ name, ...status })
  }
  out.list(
    vms,
    COLUMNS,
    ({ name, desired, observed, host, cpus, memoryMiB, disk, image, error }) => [
      ...[name, desired, observed, host ?? '', cpus],
      ...[`${memoryMiB} MiB`, disk, image, out.format(Buffer.from(error ?? ''))],
    ],
  )
}
