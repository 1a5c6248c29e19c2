/** Quorum arithmetic for simple and joint configurations (4.3). Learners never count. */

import type { PeerId } from '../../base/ids.ts'
import type { Configuration } from './types.ts'

type VoteResult = 'won' | 'lost' | 'pending'

const majority = (voters: number): number => Math.floor(voters / 2) + 1

/**
 * The highest value, such as a match index, that a quorum has reached. An empty voter set yields
 * Infinity, so it does not constrain a joint quorum.
 */
export function quorumValue(
  configuration: Configuration,
  reached: (peer: PeerId) => number,
): number {
  const incoming = majorityValue(configuration.voters, reached)
  if (configuration.outgoing.length === 0) return incoming
  return Math.min(incoming, majorityValue(configuration.outgoing, reached))
}

function majorityValue(voters: readonly PeerId[], reached: (peer: PeerId) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY
  if (voters.length === 1) return reached(voters[0] as PeerId)
  const values = voters.map(reached).sort((a, b) => b - a)
  return values[majority(voters.length) - 1] as number
}

/** `voteOf` returns undefined for a voter that has not responded. */
export function tallyVotes(
  configuration: Configuration,
  voteOf: (peer: PeerId) => boolean | undefined,
): VoteResult {
  const incoming = tallyMajority(configuration.voters, voteOf)
  if (configuration.outgoing.length === 0) return incoming
  const outgoing = tallyMajority(configuration.outgoing, voteOf)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

function tallyMajority(
  voters: readonly PeerId[],
  voteOf: (peer: PeerId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return 'won'
  const needed = majority(voters.length)
  let granted = 0
  let missing = 0
  for (const voter of voters) {
    const vote = voteOf(voter)
    if (vote === undefined) missing++
    else if (vote) granted++
  }
  if (granted >= needed) return 'won'
  return granted + missing >= needed ? 'pending' : 'lost'
}

/** Whether the voters that satisfy `predicate` form a quorum. */
export function isQuorum(
  configuration: Configuration,
  predicate: (peer: PeerId) => boolean,
): boolean {
  return tallyVotes(configuration, predicate) === 'won'
}
