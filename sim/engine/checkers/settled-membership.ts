/**
 * The liveness conditions of membership, after all faults are healed: every change in the roster is
 * complete, every member has the latest roster, the groups have exactly the roster's voters and
 * learners, and removed nodes have exited.
 */

import type { GroupId, PeerId } from '../../../src/base/ids.ts'
import type { Role, Roster } from '../../../src/core/membership/roster.ts'
import type { SimNode } from '../world/node.ts'
import type { World } from '../world/world.ts'
import { isListed } from './rosters.ts'

/** Describes the conditions that are unmet. */
export function unsettledMembership(world: World): string[] {
  const roster = world.rosters.latest
  if (roster === undefined) return ['the cluster was not bootstrapped']
  const { members, nodes } = world
  return [
    ...roster.members
      .filter(({ state }) => state !== 'active')
      .map(({ name, role, state }) => `the ${role} ${name} is still ${state}`),
    ...members
      .filter(({ up, files }) => !up || files.roster?.version !== roster.version)
      .map(
        ({ name, up, files }) =>
          `${name} ${up ? 'runs' : 'is down'} with version ${files.roster?.version} of ${roster.version} of the roster`,
      ),
    ...nodes
      .filter((node) => node.up && !isListed(roster, node) && canLearn(world, node, roster))
      .map(({ name }) => `${name} runs with a key that is not in the roster`),
    ...world.replicatedGroups.flatMap((group) => checkGroup(world, roster, group)),
  ]
}

/** A node believes only the members that it knows. */
const canLearn = (world: World, { files }: SimNode, roster: Roster): boolean =>
  files.roster?.members.some(
    (member) => isListed(roster, member) && world.node(member.name).spreadsRoster,
  ) ?? true

function checkGroup(world: World, roster: Roster, group: GroupId): string[] {
  const leader = world.leader(group)
  const configuration = leader && world.member(leader, group)?.raft.core.configuration
  if (configuration === undefined) return [`the ${group} group has no leader`]
  if (configuration.outgoing.length > 0) return [`the ${group} group is still joint`]
  const check = (role: Role, peers: readonly PeerId[]): string[] => {
    const expected = roster.members
      .filter((member) => member.role === role && member.state !== 'added')
      .map(({ name }) => ({ name, peer: world.member(world.node(name), group)?.raft.core.self }))
    const isEqual =
      expected.length === peers.length && expected.every(({ peer }) => peer && peers.includes(peer))
    if (isEqual) return []
    const names = expected.map(({ name, peer }) => `${name} as ${peer}`).join(', ')
    return [`the ${role}s of the ${group} group are [${peers}], but the roster has [${names}]`]
  }
  const misreporting = roster.members
    .filter(({ role, state }) => role !== 'store' && state === 'active')
    .filter(
      ({ name, role }) =>
        (world.member(world.node(name), group)?.role === 'learner') !== (role === 'learner'),
    )
    .map(({ name, role }) => `${name} does not report that it is a ${role} of the ${group} group`)
  return [
    ...misreporting,
    ...check('voter', configuration.voters),
    ...check('learner', configuration.learners),
  ]
}
