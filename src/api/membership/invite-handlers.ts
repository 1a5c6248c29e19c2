/** The methods of the membership service that create, list and revoke invites. */

import type * as wire from '../../../generated/proto/plasma/v1/membership.ts'
import { failure, type Outcome, type Problem, success } from '../../core/access/outcome.ts'
import {
  addInvite,
  DEFAULT_LIFETIME_SECONDS,
  type Invite,
  inviteId,
  MAX_LIFETIME_SECONDS,
  MAX_OPEN_INVITES,
  stateOf,
  withRemovals,
} from '../../core/membership/invites.ts'
import { ROLES, type Roster } from '../../core/membership/roster.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { auditInfoOf } from '../records/audit-info.ts'
import type { MembershipDeps } from './deps.ts'
import { type InviteChange, replacing } from './invite-store.ts'
import { type AdminCall, audited, findMember } from './members.ts'
import {
  type MembershipError,
  type MembershipOutcome,
  readRoster,
  refusal,
  statusOf,
} from './roster-client.ts'
import { formatTicket, inviteHash, SECRET_BYTES, ticketSigner } from './ticket.ts'

export function inviteHandlers(deps: MembershipDeps) {
  return {
    async createInvite(
      request: wire.CreateInviteRequest,
      call: AdminCall,
    ): Promise<wire.CreateInviteResponse | Status> {
      const roster = await currentRoster(deps)
      return roster instanceof Status ? roster : create(deps, roster, request, call)
    },

    async listInvites(_: unknown, call: AdminCall): Promise<wire.ListInvitesResponse | Status> {
      const roster = await currentRoster(deps)
      if (roster instanceof Status) return roster
      const listed = await audited(deps, call, 'cluster:invite:list', {}, async () => {
        const invites = await deps.invites.list(roster.clusterId)
        return invites.ok ? invites : { ok: false, problem: errorOf(invites.problem) }
      })
      if (!listed.ok) return statusOf(listed.problem)
      const nowMs = deps.wallMs()
      const invites = withRemovals(listed.value, roster, nowMs)
      return { invites: invites.map((invite) => wireInvite(invite, nowMs)) }
    },

    async revokeInvite(
      { id }: wire.RevokeInviteRequest,
      call: AdminCall,
    ): Promise<wire.RevokeInviteResponse | Status> {
      const roster = await currentRoster(deps)
      if (roster instanceof Status) return roster
      const audit = auditInfoOf('cluster:invite:revoke', '', call)
      const revoked = await deps.invites.change(roster.clusterId, audit, (invites) =>
        planRevoke(invites, id, roster),
      )
      return revoked.ok
        ? { invite: wireInvite(revoked.value, deps.wallMs()) }
        : statusOf(errorOf(revoked.problem))
    },
  }
}

async function currentRoster(deps: MembershipDeps): Promise<Roster | Status> {
  const roster = await readRoster(deps)
  return roster.ok ? roster.value : statusOf(roster.problem)
}

async function create(
  deps: MembershipDeps,
  roster: Roster,
  request: wire.CreateInviteRequest,
  call: AdminCall,
): Promise<wire.CreateInviteResponse | Status> {
  const place = placeOf(deps, roster, request)
  if (!place.ok) return statusOf(place.problem)
  const seconds = request.lifetimeSeconds || DEFAULT_LIFETIME_SECONDS
  if (seconds > MAX_LIFETIME_SECONDS) {
    const message = `a ticket is valid for at most ${MAX_LIFETIME_SECONDS / 86_400} days`
    return statusOf({ code: 'invalid', message })
  }
  const contacts = deps.ticketContacts(roster, request.addresses)
  if (typeof contacts === 'string') return statusOf({ code: 'invalid', message: contacts })
  const { keys, addresses, dht, warnings } = contacts
  const named = keys.map((key) => Buffer.from(key).toString('hex'))
  const secret = deps.randomBytes(SECRET_BYTES)
  const audit = auditInfoOf('cluster:invite:create', '', call)
  const expiresMs = audit.atMs + 1000 * seconds
  const invite: Invite = {
    ...place.value,
    hash: inviteHash(ticketSigner(secret).publicKey),
    contacts: roster.members.filter(({ key }) => named.includes(key)).map(({ id }) => id),
    createdBy: audit.actor,
    createdMs: audit.atMs,
    expiresMs,
    revoked: false,
    claim: undefined,
  }
  const stored = await deps.invites.change(roster.clusterId, audit, (before) => {
    const invites = addInvite(before, invite)
    return invites === undefined
      ? TOO_MANY
      : success({ value: invite, write: { invites, changed: invite } })
  })
  if (!stored.ok) return statusOf(errorOf(stored.problem))
  const clusterId = Buffer.from(roster.clusterId, 'hex')
  const ticket = formatTicket({ clusterId, secret, expiresMs, keys, addresses, dht })
  return { ticket, invite: wireInvite(invite, deps.wallMs()), addresses, warnings }
}

const TOO_MANY = failure(
  'invalid',
  `${MAX_OPEN_INVITES} invites are open; revoke one with "plasma invite revoke", or wait until one expires`,
)

function placeOf(
  { stores }: MembershipDeps,
  roster: Roster,
  request: wire.CreateInviteRequest,
): MembershipOutcome<Pick<Invite, 'role' | 'member'>> {
  const found = request.member === '' ? undefined : findMember(roster, request.member)
  if (found?.ok === false) return found
  const place = found?.value
  const role = ROLES.find((each) => each === (request.role || (place?.role ?? 'voter')))
  if (role === undefined) return refusal('invalid', `the role must be one of ${ROLES.join(', ')}`)
  if (place !== undefined && place.state !== 'added') {
    const fix = `to give its place to another node, run "plasma member replace ${place.name}"`
    return refusal('invalid', `member ${place.name} has already joined; ${fix}`)
  }
  if (place !== undefined && place.role !== role) {
    return refusal('invalid', `member ${place.id} was added as a ${place.role}; omit the role`)
  }
  if (role === 'store' && stores === undefined) {
    return refusal('invalid', 'a store hosts only FlareDB regions, but flare.enabled is false')
  }
  return { ok: true, value: { role, member: place?.id } }
}

export function planRevoke(
  invites: readonly Invite[],
  id: string,
  { members }: Roster,
): Outcome<InviteChange<Invite>> {
  const invite = invites.find((each) => inviteId(each) === id)
  if (invite === undefined) {
    return failure('not-found', 'no invite has this ID; see "plasma invite list"')
  }
  if (invite.revoked) return success({ value: invite })
  const joined = members.find(({ key }) => key === invite.claim?.key)
  if (joined !== undefined) {
    const fix = `to remove it, run "plasma member remove ${joined.name}"`
    return failure('invalid', `node ${joined.name} has already joined with this ticket; ${fix}`)
  }
  const revoked = { ...invite, revoked: true }
  return success({ value: revoked, write: replacing(invites, revoked) })
}

export function errorOf({ reason, text }: Problem): MembershipError {
  if (reason === 'invalid' || reason === 'not-found') return { code: reason, message: text }
  return { code: reason === 'undetermined' ? 'timeout' : 'no-leader', message: text }
}

function wireInvite(invite: Invite, nowMs: number): wire.Invite {
  const { role, member = '', createdBy, createdMs, expiresMs, claim } = invite
  return {
    id: inviteId(invite),
    role,
    member,
    state: stateOf(invite, nowMs),
    createdBy,
    createdMs: BigInt(createdMs),
    expiresMs: BigInt(expiresMs),
    usedBy: claim?.name ?? '',
  }
}
