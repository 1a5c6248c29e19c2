import { must } from '../../../base/assert.ts'
import type { PeerId } from '../../../base/ids.ts'
import type { Configuration } from '../../raft/types.ts'
import { epochAfterConfChange } from './epoch.ts'
import { MAX_ANNOUNCED_PEERS } from './limits.ts'
import type { RegionDescriptor, RegionPeer } from './types.ts'

/**
 * A descriptor's peers always mirror the Raft configuration. That holds only peer ids, so a peer's
 * store and incarnation are announced in an earlier entry.
 */
export interface Membership {
  readonly descriptor: RegionDescriptor
  readonly announced: readonly RegionPeer[]
}

/** Keeps only the latest announcements, so that unused ones are eventually dropped. */
export const announce = (
  announced: readonly RegionPeer[],
  peer: RegionPeer,
): readonly RegionPeer[] =>
  [...announced.filter((other) => other.peer !== peer.peer), peer].slice(-MAX_ANNOUNCED_PEERS)

/** Applies a Raft configuration. Returns `before` itself if the peers are unchanged. */
export function applyConfiguration(before: Membership, configuration: Configuration): Membership {
  const { descriptor, announced } = before
  const known = [...descriptor.peers, ...announced]
  const peers = membersOf(configuration).map(({ peer, role }): RegionPeer => {
    const found = known.find((other) => other.peer === peer)
    return { ...must(found, `peer ${peer} must be announced before it is added`), role }
  })
  if (samePeers(peers, descriptor.peers)) return before
  return {
    descriptor: { ...descriptor, peers, epoch: epochAfterConfChange(descriptor.epoch) },
    announced: announced.filter((other) => !peers.some(({ peer }) => peer === other.peer)),
  }
}

/** Returns the non-joint configuration of these peers. */
export const configurationOf = (peers: readonly RegionPeer[]): Configuration => ({
  voters: idsOf(peers, 'voter'),
  outgoing: [],
  learners: idsOf(peers, 'learner'),
  autoLeave: false,
})

const idsOf = (peers: readonly RegionPeer[], role: RegionPeer['role']): PeerId[] =>
  peers
    .filter((other) => other.role === role)
    .map(({ peer }) => peer)
    .sort((a, b) => a - b)

/** Sorted by id. A voter in either half of a joint configuration counts as a voter. */
function membersOf({
  voters,
  outgoing,
  learners,
}: Configuration): Pick<RegionPeer, 'peer' | 'role'>[] {
  const voting = new Set([...voters, ...outgoing])
  return [...new Set([...voting, ...learners])]
    .sort((a, b) => a - b)
    .map((peer) => ({ peer, role: voting.has(peer) ? 'voter' : 'learner' }))
}

const samePeers = (a: readonly RegionPeer[], b: readonly RegionPeer[]): boolean =>
  a.length === b.length &&
  a.every(({ peer, role }, i) => b[i]?.peer === peer && b[i]?.role === role)
