/**
 * Lets a program list and change the members of its cluster. It calls the handlers behind
 * `plasma invite` and `plasma member`, without a port in between.
 */

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { AdminCall } from '../../api/membership/members.ts'
import { membershipHandlers } from '../../api/membership/service.ts'
import { NodeError } from '../../node/error.ts'
import type { RunningNode } from '../../node/start.ts'
import { SERVER_CLOCK } from '../../rpc/clock.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { withOwnAdvice } from './advice.ts'
import type { EmbeddedNode } from './embedded.ts'
import { checkOptions } from './options.ts'
import type { InviteOptions, Member, RuntimeNode, WatchOptions } from './types.ts'

/** How long a change waits for the cluster to have a leader. */
const LEADER_WAIT_MS = 10_000
const RETRY_MS = 100
const NO_LEADER = 'membership: unavailable: '

const LOCAL_CALL: AdminCall = {
  fields: {},
  clock: SERVER_CLOCK,
  caller: undefined,
  peer: { address: '' },
}

type Handlers = ReturnType<typeof membershipHandlers>

/** Throws `NodeError` if the node is not running. */
export function runningOf({ running, ending }: EmbeddedNode): RunningNode {
  if (running !== undefined) return running
  throw new NodeError(
    ending.signal.aborted ? 'the node has stopped' : 'the node is rejoining its cluster; try again',
  )
}

/** Returns the members that this node knows, sorted by name. */
export function membersOf({ running, latest }: EmbeddedNode): Member[] {
  const { roster, config, admission } = latest.membership
  const initial = config.cluster.nodes.map(
    (name) => ({ name, role: 'voter', state: 'joining' }) as const,
  )
  return (roster?.members ?? initial)
    .flatMap(({ name, role, state }): Member[] => {
      if (state === 'added' || role === 'store') return []
      const isConnected = running?.shards.external.isConnected(name as never) ?? false
      // The roster still has the old member, but the process with its name has none of its data.
      return [{ name, role, state: admission.isRejoining(name) ? 'joining' : state, isConnected }]
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

type MemberFunctions = Pick<
  RuntimeNode,
  'members' | 'watchMembers' | 'invite' | 'promoteMember' | 'removeMember'
>

export const memberFunctions = (embedded: EmbeddedNode): MemberFunctions => ({
  members: () => membersOf(embedded),
  watchMembers(options) {
    checkOptions('watchMembers', options)
    return watchMembers(embedded, options)
  },
  invite: (options = {}) => invite(embedded, options),
  async promoteMember(name) {
    await call(embedded, (handlers) =>
      handlers.promoteMember({ member: String(name), noWait: false }, LOCAL_CALL),
    )
  },
  async removeMember(name) {
    await call(embedded, (handlers) =>
      handlers.removeMember({ member: String(name), noWait: false }, LOCAL_CALL),
    )
  },
})

async function* watchMembers(
  embedded: EmbeddedNode,
  options: WatchOptions = {},
): AsyncGenerator<Member[]> {
  const signal = AbortSignal.any([embedded.ending.signal, options.signal ?? []].flat())
  for (let last = ''; !signal.aborted; ) {
    const members = membersOf(embedded)
    if (JSON.stringify(members) === last) await once(embedded, 'change', { signal }).catch(() => {})
    else {
      last = JSON.stringify(members)
      yield members
    }
  }
}

async function invite(embedded: EmbeddedNode, options: InviteOptions): Promise<string> {
  checkOptions('invite', options)
  const { role = '', lifetimeMs, replaces } = options
  const addresses = [...(options.addresses ?? [])]
  // The ticket's handler checks the addresses too, but by then a place would be reserved.
  const { membership, membershipDeps } = runningOf(embedded)
  const contacts = membership.roster && membershipDeps.ticketContacts(membership.roster, addresses)
  if (typeof contacts === 'string')
    throw new TypeError(`the option addresses of invite is invalid: ${contacts}`)
  const member = replaces === undefined ? '' : await reservePlace(embedded, replaces, role)
  const lifetimeSeconds = Math.ceil((lifetimeMs ?? 0) / 1000)
  const request = { role, member, lifetimeSeconds, addresses }
  const { ticket, warnings } = await call(embedded, (handlers) =>
    handlers.createInvite(request, LOCAL_CALL),
  )
  for (const warning of warnings) embedded.latest.log.info({}, warning)
  return ticket
}

/** Returns the ID of the place that replaces a member. An earlier ticket may have reserved it. */
async function reservePlace(embedded: EmbeddedNode, name: string, role: string): Promise<string> {
  const { members = [] } = embedded.latest.membership.roster ?? {}
  const old = members.find((member) => member.name === name && member.state !== 'added')
  const reserved =
    old && members.find(({ replaces, state }) => replaces === old.id && state === 'added')
  if (reserved !== undefined) return reserved.id
  if (old !== undefined && role !== '' && role !== old.role)
    throw new NodeError(`${name} is a ${old.role}, so its successor is one too; leave out role`)
  const request = { name: '', role: '', replaces: String(name) }
  const { member } = await call(embedded, (handlers) => handlers.addMember(request, LOCAL_CALL))
  return member?.id ?? ''
}

/** Repeats a call while it certainly has no effect for lack of a leader. Throws `NodeError`. */
async function call<T>(
  embedded: EmbeddedNode,
  run: (handlers: Handlers) => Promise<T | Status>,
): Promise<T> {
  for (const endMs = performance.now() + LEADER_WAIT_MS; ; await sleep(RETRY_MS)) {
    const stopped = Promise.withResolvers<Status>()
    const giveUp = () =>
      stopped.reject(new NodeError('the node has stopped, so the outcome is unknown'))
    const handlers = membershipHandlers(runningOf(embedded).membershipDeps)
    embedded.unanswered.add(giveUp)
    const result = await Promise.race([run(handlers), stopped.promise]).finally(() =>
      embedded.unanswered.delete(giveUp),
    )
    if (!(result instanceof Status)) return result
    if (!result.message.startsWith(NO_LEADER) || performance.now() >= endMs)
      throw new NodeError(withOwnAdvice(result.message.replace(/^membership: [\w-]+: /, '')))
  }
}
