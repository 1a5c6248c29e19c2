/** `plasma.v1.Membership`, the service behind `plasma member`. */

import {
  type AddMemberRequest,
  type ClusterMember,
  type MemberChange,
  type MemberHealth,
  type MemberProgress,
  MembershipDefinition,
  type RemoveMemberRequest,
} from '../../../generated/proto/plasma/v1/membership.ts'
import { nodeName } from '../../base/ids.ts'
import { type Member, ROLES, type Roster } from '../../core/membership/roster.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { type ClusterHealth, clusterHealth } from './cluster-report.ts'
import type { MembershipDeps } from './deps.ts'
import { diagnosticsHandlers } from './diagnostics.ts'
import { inviteHandlers } from './invite-handlers.ts'
import { type AdminCall, changeMembers, clientUrlsOf, findMember } from './members.ts'
import { revocationHandlers } from './revocations.ts'
import { NO_QUORUM, type Progress, readProgress, refusal, statusOf } from './roster-client.ts'
import { upgradeHandlers } from './upgrade-handlers.ts'

const MAX_NAME_LENGTH = 64
/** Short, because the list is needed most when there is no quorum. */
const LIST_TIMEOUT_MS = 2_000

export const membershipService = (deps: MembershipDeps): readonly Method[] =>
  service(MembershipDefinition, {
    ...membershipHandlers(deps),
    ...upgradeHandlers(deps),
    ...revocationHandlers(deps),
    ...diagnosticsHandlers(deps),
  })

/** A program with a node of runtime actors calls these directly. */
export function membershipHandlers(deps: MembershipDeps) {
  async function change(
    call: AdminCall,
    plan: Parameters<typeof changeMembers>[2],
    waits = true,
  ): Promise<MemberChange | Status> {
    const outcome = await changeMembers(deps, call, plan, waits)
    if (!outcome.ok) return statusOf(outcome.problem)
    const { member, roster, warnings } = outcome.value
    return { member: wireMember(deps, member), version: BigInt(roster.version), warnings }
  }

  const changeOne = (type: 'promote' | 'remove', request: RemoveMemberRequest, call: AdminCall) => {
    const plan = (roster: Roster) => {
      const member = findMember(roster, request.member)
      return member.ok ? ({ ok: true, value: { type, id: member.value.id } } as const) : member
    }
    return change(call, plan, !request.noWait)
  }

  return {
    async listMembers() {
      const read = await readProgress({ ...deps, timeoutMs: LIST_TIMEOUT_MS })
      const roster = read.ok ? read.value.roster : deps.roster()
      if (roster === undefined) return statusOf(NO_QUORUM.problem)
      const health = await clusterHealth(roster.members, {
        ...deps,
        stores: read.ok ? deps.stores : undefined,
        groups: [deps.mainGroup],
      })
      const members = roster.members.map((member) => ({
        ...wireMember(deps, member),
        health: member.state === 'added' ? undefined : healthOf(deps, member, health),
        progress: read.ok ? progressOf(read.value, member) : undefined,
      }))
      const autoCompaction = deps.autoCompaction()
      return { members, version: BigInt(roster.version), stale: !read.ok, autoCompaction }
    },
    addMember: (request: AddMemberRequest, call: AdminCall) =>
      change(call, (roster) => planAdd(deps, roster, request)),
    promoteMember: (request: RemoveMemberRequest, call: AdminCall) =>
      changeOne('promote', request, call),
    removeMember: (request: RemoveMemberRequest, call: AdminCall) =>
      changeOne('remove', request, call),
    checkRemoval: async ({ id }: { readonly id: string }) => ({
      removed: deps.roster()?.removed.some((member) => member.id === id) ?? false,
    }),
    ...inviteHandlers(deps),
  }
}

function planAdd({ stores }: MembershipDeps, roster: Roster, request: AddMemberRequest) {
  const replaced = request.replaces === '' ? undefined : findMember(roster, request.replaces)
  if (replaced?.ok === false) return replaced
  const role = ROLES.find((each) => each === (request.role || (replaced?.value.role ?? 'voter')))
  if (role === undefined) return refusal('invalid', `the role must be one of ${ROLES.join(', ')}`)
  if (role === 'store' && stores === undefined)
    return refusal('invalid', 'a store hosts only FlareDB regions, but flare.enabled is false')
  if (request.name.length > MAX_NAME_LENGTH)
    return refusal('invalid', `a name has at most ${MAX_NAME_LENGTH} characters`)
  const name = nodeName(request.name)
  const value = { type: 'add', name, role, peerUrls: [], replaces: replaced?.value.id } as const
  return { ok: true, value } as const
}

function wireMember(deps: MembershipDeps, member: Member): ClusterMember {
  const { id, name, role, state, peerUrls, replaces = '' } = member
  const clientUrls = clientUrlsOf(deps, member)
  return {
    id,
    name,
    role,
    state,
    peerUrls,
    clientUrls,
    replaces,
    health: undefined,
    progress: undefined,
  }
}

function progressOf({ progress }: Progress, { id }: Member): MemberProgress | undefined {
  const found = progress.find((each) => each.id === id)
  return found && { phase: found.phase, done: BigInt(found.done), total: BigInt(found.total) }
}

function healthOf(deps: MembershipDeps, { name }: Member, health: ClusterHealth): MemberHealth {
  const views = health.members.flatMap(({ groups }) => groups)
  const own = health.members.find((member) => member.name === name)?.groups[0]
  const commitIndex = Math.max(0, ...views.map((view) => view.commitIndex))
  return {
    reachable: deps.external.isConnected(name),
    // A deposed leader may not know it yet.
    leader: own?.role === 'leader' && views.every(({ term }) => term <= own.term),
    lag: own && Math.min(commitIndex - own.appliedIndex, 2 ** 32 - 1),
    replicas: health.stores?.find((store) => store.name === name)?.load.peers,
  }
}
