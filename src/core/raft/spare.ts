/**
 * Followers that nobody waits for: they have no clients of their own, and others make the quorum sooner. Advice only: what
 * is sent to whom, and what counts as committed, does not depend on it.
 */

import type { PeerId } from '../../base/ids.ts'
import type { Core } from './core.ts'
import type { Progress } from './progress.ts'
import { isQuorum } from './quorum.ts'

/** Where a client has read or written within so many entries, one will again. */
export const CLIENT_ENTRIES = 1024

export function isSpare(core: Core, peer: PeerId): boolean {
  const { leadership, commit } = core
  const follower = leadership?.progress.get(peer)
  if (!leadership || leadership.transferee !== undefined) return false
  if (follower?.state !== 'replicate' || hasClients(core, follower)) return false
  return isQuorum(core.configuration, (voter) => {
    if (voter === core.self) return core.durability.persisted >= commit
    const other = leadership.progress.get(voter)
    if (other?.state !== 'replicate' || other.match < commit) return false
    return hasClients(core, other) || (other.prompt && !follower.prompt)
  })
}

const hasClients = (core: Core, { askedAt }: Progress): boolean =>
  askedAt !== undefined && core.log.lastIndex - askedAt < CLIENT_ENTRIES
