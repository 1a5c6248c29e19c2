/** The operator's commands for hosts. */

import type { Command } from 'commander'
import {
  type ClusterFlags,
  CommandError,
  confirm,
  EXIT,
  retryFor,
  type Session,
} from 'plasma-cluster/cli'
import type { PlasmaClient } from 'plasma-cluster/client'
import { host } from '../actors/host.ts'
import { SCHEDULER_KEY } from '../actors/protocol.ts'
import { type Host, scheduler } from '../actors/scheduler.ts'
import { withVmSession } from './session.ts'

const RELEASE_TIMEOUT_MS = 30_000
const COLUMNS = ['name', 'state', 'VMs', 'cpus', 'memory', 'shared disks']

type FenceSession = Session<ClusterFlags & { readonly yes?: true }>

export function addHostCommands(parent: Command): void {
  const hosts = parent.command('host').description('List, fence and remove hosts')
  hosts.command('list').description('List hosts and their capacity').action(withVmSession(list))

  const fencing = (name: string, description: string): Command =>
    hosts
      .command(name)
      .description(description)
      .argument('<host>', "the host's name")
      .option('--yes', 'confirm that the host is powered off')
  fencing('fence', 'Confirm that a host is powered off, so that its VMs can move').action(
    withVmSession(async (session: FenceSession, name) => {
      const released = await fence(session, name, false)
      session.out.result({ host: name, released }, `fenced ${name}; VMs released: ${released}`)
    }),
  )
  fencing('remove', 'Fence a host and forget it, along with its local disks').action(
    withVmSession(remove),
  )
}

const readHosts = async (client: PlasmaClient): Promise<readonly Host[]> =>
  (await client.actors.inspect(scheduler, SCHEDULER_KEY))?.state.hosts ?? []

async function list({ client, out }: Session): Promise<void> {
  const hosts = (await readHosts(client)).map(({ downSinceMs, ...host }) => ({
    ...host,
    state: downSinceMs === null ? 'up' : 'down',
  }))
  out.list(hosts, COLUMNS, ({ name, state, runs, used, capacity, sharedDisks }) => [
    ...[name, state, runs, `${used.cpus} of ${capacity.cpus}`],
    ...[`${used.memoryMiB} of ${capacity.memoryMiB} MiB`, sharedDisks ? 'yes' : 'no'],
  ])
}

const isUp = (name: string): CommandError =>
  new CommandError(
    `host ${name} is up; power it off, and wait until plasma vm host list shows it down`,
  )

/** Returns the number of runs that have ended. */
async function fence({ client, flags }: FenceSession, name: string, all: boolean): Promise<number> {
  const found = await client.actors.inspect(host, name)
  if (!found?.stateVersion) throw new CommandError(`there is no host ${name}`, EXIT.notFound)
  if (found.state.up) throw isUp(name)
  if (!flags.yes) {
    await confirm(
      `Is ${name} powered off, and will it stay off until this command returns? If not, its VMs can run twice and corrupt their disks.`,
    )
  }
  const runIds = await client.actor(host, name).beginFence({ all })
  if (runIds === null) throw isUp(name)
  await client.actor(host, name).confirmFence({ runIds })
  return runIds.length
}

async function remove(session: FenceSession, name: string): Promise<void> {
  const { client, out } = session
  const released = await fence(session, name, true)
  if (!(await client.actor(host, name).detach())) throw isUp(name)
  // The scheduler learns of the ended runs from their VMs.
  await retryFor(RELEASE_TIMEOUT_MS, async () => {
    if (!(await client.actor(scheduler, SCHEDULER_KEY).forget(name))) throw isUp(name)
  })
  out.result({ host: name, released }, `removed ${name}; VMs released: ${released}`)
}
