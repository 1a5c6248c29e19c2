/** `plasma member`: lists, adds, promotes, removes and replaces the nodes of a cluster. */

import { type Command, Option } from 'commander'
import colors from 'picocolors'
import { connect } from '../../client/connect.ts'
import { CallFailed } from '../../client/failure.ts'
import type { MemberChange, NewMember } from '../../client/membership/members.ts'
import { secondsOption } from '../flags.ts'
import { addressOption, printTicket } from '../join/invite.ts'
import { useLocalNode } from '../local-node.ts'
import { EXIT, printNotice } from '../output.ts'
import {
  type ClusterFlags,
  connectOptionsOf,
  type Session,
  withAdminSession,
  withClusterFlags,
} from '../session.ts'
import { membersTable, nameOf } from './format.ts'
import { waitForChange } from './wait.ts'

interface ChangeFlags extends ClusterFlags {
  readonly role?: NewMember['role']
  readonly address?: readonly string[]
  readonly wait?: boolean
  /** In milliseconds. */
  readonly timeout: number
}

/** The command waits by itself, to show warnings and progress, and to outlast its endpoint. */
const RECORD_ONLY = { wait: false }

/** The command finds a local node by itself, and prints JSON to a pipe. */
export function withMemberFlags(command: Command): void {
  withClusterFlags(command).configureHelp({ showGlobalOptions: true })
  command.hook('preAction', useLocalNode).hook('preAction', () => {
    if (!process.stdout.isTTY) command.setOptionValue('json', true)
  })
}

export function defineCommand(member: Command): void {
  withMemberFlags(member)
  member
    .command('list')
    .alias('ls')
    .description('List all members with their role, state and health')
    .action(withAdminSession(list))
  changeCommand(member, 'add')
    .description('Reserve a place for a new node, and print its ticket')
    .addOption(addressOption())
    .argument('[name]', 'name of the new node')
    .addOption(
      new Option('--role <role>', 'role of the new node')
        .choices(['voter', 'learner', 'store'])
        .default('voter'),
    )
    .action(
      withAdminSession<ChangeFlags>((session, flags, name) =>
        reserve(session, flags, { name, role: flags.role }),
      ),
    )
  changeCommand(member, 'promote')
    .description('Make a learner a voter')
    .argument('<member>', 'name or ID')
    .action(withAdminSession(promote))
  changeCommand(member, 'remove')
    .description('Remove a member, after moving its vote and its regions to others')
    .argument('<member>', 'name or ID')
    .action(withAdminSession(remove))
  changeCommand(member, 'replace')
    .description('Print a ticket for a new node that takes the place of a member')
    .addOption(addressOption())
    .argument('<member>', 'name or ID')
    .argument('[name]', 'name of the new node')
    .action(
      withAdminSession<ChangeFlags>((session, flags, replaces, name) =>
        reserve(session, flags, { name, replaces }),
      ),
    )
}

const changeCommand = (parent: Command, name: string): Command =>
  parent
    .command(name)
    .option('--wait', 'wait until the change is complete')
    .option('--no-wait', 'return once the change is recorded')
    .addOption(secondsOption('--timeout', 'how long to wait', 3600))

async function list({ client, out }: Session): Promise<void> {
  const response = await client.members.list()
  if (response.stale) warn('no leader confirmed this list, so it may be out of date')
  out.result(response, membersTable(response.members))
}

async function reserve(session: Session, flags: ChangeFlags, place: NewMember): Promise<void> {
  const { client, out } = session
  // A script has to pass the ticket on before the node can join.
  const waits = flags.wait ?? process.stdout.isTTY
  const fallbacks = waits && place.replaces !== undefined ? await clientUrlsOf(session) : []
  const change = await client.members.add(place)
  const { member } = change
  for (const warning of change.warnings) warn(warning)
  const invite = await client.invites
    .create({ member: member.id, addresses: flags.address })
    .catch((error: unknown) => {
      warn(
        `place ${member.id} is reserved, but has no ticket; run plasma invite --member ${member.id}`,
      )
      throw error
    })
  printTicket(out, invite, {
    ...invite,
    ...change,
    warnings: [...change.warnings, ...invite.warnings],
  })
  if (waits && (await complete(flags, change, fallbacks)))
    out.print(`${nameOf(member)} is a ${member.role}`)
}

async function promote(session: Session, flags: ChangeFlags, name: string): Promise<void> {
  const change = await session.client.members.promote(name, RECORD_ONLY)
  await finish(session, flags, change, [], { done: 'is a voter', begun: 'is being promoted' })
}

async function remove(session: Session, flags: ChangeFlags, name: string): Promise<void> {
  const fallbacks = flags.wait === false ? [] : await clientUrlsOf(session)
  const { member, ...rest } = await session.client.members.remove(name, RECORD_ONLY)
  const change = { ...rest, member: { ...member, state: 'leaving' } }
  await finish(session, flags, change, fallbacks, {
    done: 'was removed',
    begun: 'is being removed',
  })
}

async function finish(
  session: Session,
  flags: ChangeFlags,
  change: MemberChange,
  fallbacks: readonly string[],
  texts: { readonly done: string; readonly begun: string },
): Promise<void> {
  const { member, warnings } = change
  for (const warning of warnings) warn(warning)
  const isComplete = flags.wait !== false && (await complete(flags, change, fallbacks))
  const { id, name, role } = member
  session.out.result(
    { id, name, role, warnings, complete: isComplete },
    `${nameOf(member)} ${isComplete ? texts.done : texts.begun}`,
  )
}

/** Read before a removal, which may stop the only endpoint that was given. */
function clientUrlsOf({ client }: Session): Promise<readonly string[]> {
  return client.members.list().then(
    ({ members }) => members.flatMap(({ clientUrls }) => clientUrls),
    (error: unknown) => {
      if (error instanceof CallFailed && error.outcome === 'refused') return []
      throw error
    },
  )
}

/** Returns false, and says why, if the end of the change was not seen. */
async function complete(
  flags: ChangeFlags,
  change: MemberChange,
  fallbacks: readonly string[],
): Promise<boolean> {
  const options = await connectOptionsOf(flags)
  const observer = connect({ ...options, endpoints: [...options.endpoints, ...fallbacks] })
  const problem = await waitForChange(observer.members, change, flags.timeout).finally(() =>
    observer.close(),
  )
  if (problem === undefined) return true
  printNotice(`plasma: the change is recorded, but ${problem}; see "plasma member list"`)
  process.exitCode = EXIT.unavailable
  return false
}

const warn = (text: string): void => console.error(colors.yellow(`plasma: warning: ${text}`))
